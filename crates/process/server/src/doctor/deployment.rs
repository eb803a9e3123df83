//! Collects the facts about this node that `levada doctor --production` checks.

use std::path::Path;
use std::sync::Arc;

use levada_admin_model::report::Deployment;
use levada_gateway::AuthMode;
use levada_host::Host;
use levada_node::Node;

use crate::auth::ROOT_KEY_FILE;
use crate::config::Config;
use crate::peer_tls::TlsTransport;

/// The values of `f_type` for tmpfs, ramfs and overlayfs, whose files end with the machine or the container. Source:
/// statfs(2).
const TEMPORARY_FILE_SYSTEMS: [i128; 3] = [0x0102_1994, 0x8584_58f6, 0x794c_7630];
/// Containers on one machine have the same value.
const BOOT_ID_FILE: &str = "/proc/sys/kernel/random/boot_id";

/// Adds the facts to this node's part of the cluster report.
pub(crate) fn add_to_reports(
    node: &Node,
    host: &Arc<Host>,
    config: &Config,
    peer_tls: Option<TlsTransport>,
) {
    let stores = levada_cluster::DataDir::store_dirs(&config.data_dir);
    let fixed = Deployment {
        boot_id: std::fs::read_to_string(BOOT_ID_FILE)
            .ok()
            .map(|id| id.trim().to_owned()),
        operator_account: config.account.to_string(),
        public_url: config.public_url.clone(),
        is_release_build: !cfg!(debug_assertions),
        has_supported_file_system: stores.iter().all(|dir| is_on_supported_file_system(dir)),
        built_in_buckets: config.s3.built_in,
        has_client_tls: config.tls.is_some(),
        encrypts_data: config.is_encrypted_at_rest(),
        isolates_functions: !config.run_functions && !config.dev.is_enabled(),
        has_audit_log: config.audit_file.is_some() || config.audit_stream.is_some(),
        ..Deployment::default()
    };
    let has_peers = config.peers.is_some();
    let root_key_file = config.data_dir.join(ROOT_KEY_FILE);
    // A strong reference would form a cycle through the host's broker.
    let host = Arc::downgrade(host);
    node.report_deployment(move |sync_latency| {
        let mode = host.upgrade().map(|host| host.identity().mode());
        let deployment = Deployment {
            sync_latency_us: u64::try_from(sync_latency.as_micros()).unwrap_or(u64::MAX),
            enforces_auth: mode == Some(AuthMode::Enforce),
            authenticates_peers: !has_peers
                || peer_tls.as_ref().is_some_and(|tls| !tls.allows_plaintext()),
            lacks_root_key_file: matches!(root_key_file.try_exists(), Ok(false)),
            ..fixed.clone()
        };
        serde_json::to_vec(&deployment).unwrap_or_default()
    });
}

fn is_on_supported_file_system(dir: &Path) -> bool {
    rustix::fs::statfs(dir)
        .is_ok_and(|found| !TEMPORARY_FILE_SYSTEMS.contains(&found.f_type.into()))
}
