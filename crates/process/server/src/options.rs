//! Converts the configuration to the options of the node and of the gateway.

use std::time::Duration;

use levada_gateway::{GatewayOptions, ModeSetting};
use levada_host::Options;
use levada_node::NodeOptions;

use crate::config::Config;

/// How long a call waits for a node that is starting: as long as it would wait for a partition without a leader.
const START_WAIT_MAX: Duration = Duration::from_secs(10);

pub(crate) fn node_options(config: &Config) -> NodeOptions {
    let peers = config.peers.clone();
    NodeOptions {
        data_dir: config.data_dir.clone(),
        peers_listen: peers.as_ref().map(|peers| peers.listen),
        members: peers
            .as_ref()
            .map(|peers| peers.members.clone())
            .unwrap_or_default(),
        zone: peers
            .as_ref()
            .map(|peers| peers.zone.clone())
            .unwrap_or_default(),
        repair: peers.as_ref().map(|peers| peers.repair).unwrap_or_default(),
        peers_address: peers.map(|peers| peers.address).unwrap_or_default(),
        http_address: config
            .public_url
            .clone()
            .unwrap_or_else(|| config.http_listen.to_string()),
        scrub: config.scrub,
        upgrade: config.upgrade,
        partitions: config.partitions,
        initial_values: mode_setting(config).initial_values(),
        on_demand_window: Duration::from_secs(u64::from(config.on_demand_window_secs)),
    }
}

fn mode_setting(config: &Config) -> ModeSetting {
    ModeSetting {
        configured: config.auth,
        is_reachable: config.is_reachable,
    }
}

pub(crate) fn gateway_options(config: &Config) -> GatewayOptions {
    GatewayOptions {
        shared: Options {
            default_account: config.account,
            default_region: config.region.clone(),
            public_url: config.public_url.clone(),
            deleted_name_wait_ms: u64::from(config.deleted_name_wait_secs) * 1_000,
            store_token: config.store_token.clone(),
            buckets: config.s3.buckets.clone(),
            audit_stream: config.audit_stream.clone(),
            kinesis_limits: config.kinesis_limits,
            has_master_key: config.encryption.is_some(),
            has_encrypted_disk: config.has_encrypted_disk,
            exposure: config.exposure(),
            start_wait_max: START_WAIT_MAX,
            trace_rate: config.trace.rate,
            remotes: config.remotes.clone(),
            sso: config.sso.clone(),
            kubernetes_api: config.kubernetes_api.clone(),
            time_zones: Default::default(),
            is_dev: config.dev.is_enabled(),
            runs_functions: config.run_functions && !config.pause_workers,
        },
        cors_origins: config.cors_origins.clone(),
        auth: mode_setting(config),
        admin_callers: config.admin_callers,
        backup_token: config.backup_token.clone(),
        metrics_token: config.metrics_token.clone(),
        audit_file: config.audit_file.clone(),
    }
}
