//! Template files: checks them, and deploys the one that the configuration specifies.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use levada_cloudformation::{CloudFormation, TEMPLATE_BYTES_MAX, check_template};
use levada_host::stacks::Findings;
use levada_host::{Caller, Host};
use tracing::{info, warn};

use crate::config::Config;
use crate::pages::Pages;
use crate::resource_types::resource_types;

/// Allows for UTF-16.
const FILE_BYTES_MAX: u64 = 2 * TEMPLATE_BYTES_MAX as u64;
const READY_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Lists the unsupported and ignored parts of a template file.
///
/// # Errors
/// The file cannot be read as text.
pub fn check_template_file(
    path: &Path,
    parameters: &BTreeMap<String, String>,
) -> Result<Findings, String> {
    Ok(check_template(&read(path)?, parameters, &resource_types()))
}

fn read(path: &Path) -> Result<String, String> {
    File::open(path)
        .and_then(|file| levada_types::read_text_from(file, FILE_BYTES_MAX))
        .map_err(|error| format!("cannot read the template {}: {error}", path.display()))
}

/// The file's name up to its first dot, adjusted to be a valid stack name.
fn stack_name(path: &Path) -> String {
    let stem = path.file_prefix().unwrap_or_default().to_string_lossy();
    let prefix = if stem.starts_with(|c: char| c.is_ascii_alphabetic()) {
        ""
    } else {
        "stack-"
    };
    format!(
        "{prefix}{}",
        stem.replace(|c: char| !c.is_ascii_alphanumeric(), "-")
    )
}

/// Deploys the configured template, if any.
pub(crate) async fn deploy(
    stacks: &CloudFormation,
    host: &Host,
    pages: &Pages,
    config: &Config,
    mut http: SocketAddr,
) -> Result<(), String> {
    let Some(path) = &config.template else {
        return Ok(());
    };
    if config.pause_workers {
        warn!("the template is not deployed, because workers are paused");
        return Ok(());
    }
    let (text, stack) = (read(path)?, stack_name(path));
    while pages.can_serve().is_err() {
        tokio::time::sleep(READY_POLL_INTERVAL).await;
    }
    if http.ip().is_unspecified() {
        http.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    let url = config
        .public_url
        .clone()
        .unwrap_or_else(|| format!("http://{http}"));
    let caller =
        Caller::internal(config.account, config.region.clone()).with_urls(url.clone(), url);
    info!(stack, template = %path.display(), "deploying the template");
    let result = stacks.deploy(host, &caller, &stack, &text).await;
    if let Some(warning) = result.map_err(|error| {
        format!(
            "failed to deploy {} as the stack {stack}. {error}",
            path.display()
        )
    })? {
        warn!(stack, "{warning}");
    }
    Ok(())
}
