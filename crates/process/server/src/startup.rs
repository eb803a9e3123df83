//! Checks the stored buckets and creates the configured resources before the node reports ready.

use std::io::Write as _;
use std::net::SocketAddr;
use std::time::Duration;

use levada_cloudformation::CloudFormation;
use levada_host::Host;

use crate::config::Config;
use crate::dev::init_scripts;
use crate::function_host::connect_address;
use crate::pages::Pages;
use crate::{hidden_buckets, templates};

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The reason for not being ready until [`run`] has finished.
pub(crate) fn pending_step(config: &Config) -> Option<&'static str> {
    match config.template {
        _ if config.dev.is_enabled() => Some("creating the configured resources"),
        Some(_) => Some("deploying the startup template"),
        None => hidden_buckets::inferred_source(config).map(|_| "checking for built-in buckets"),
    }
}

pub(crate) async fn run(
    stacks: &CloudFormation,
    host: &Host,
    pages: &Pages,
    config: &Config,
    http: SocketAddr,
) -> Result<(), String> {
    if let Some(source) = hidden_buckets::inferred_source(config) {
        while host.broker().catch_up_catalog().await.is_err() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        hidden_buckets::check(source, host.broker())?;
    }
    templates::deploy(stacks, host, pages, config, http).await?;
    if config.dev.is_enabled() || !config.queues.is_empty() {
        // This depends on the cluster, but not on the startup steps of any node.
        while pages.can_serve().is_err() || host.broker().catch_up_catalog().await.is_err() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    if !config.queues.is_empty() {
        config.queues.create(host).await?;
    }
    if config.dev.is_enabled() {
        init_scripts::run(config, &format!("http://{}", connect_address(http))).await?;
    }
    pages.finish_startup();
    if config.dev.is_enabled() {
        // Testcontainers waits for this line. A closed output does not stop the node.
        let _ = writeln!(std::io::stdout(), "Ready.");
    }
    Ok(())
}
