//! The banner that a node prints to a terminal once it is ready: its address, its data directory, and commands to try.
//! The log has the same information.

use std::io::{IsTerminal as _, Write as _};
use std::net::SocketAddr;

use levada_gateway::AuthMode;

use crate::auth::ROOT_KEY_FILE;
use crate::config::{Config, LogFormat};
use crate::function_host::connect_address;

/// Prints the banner if the log format is text and standard error is a terminal.
pub(crate) fn greet(config: &Config, http: SocketAddr, auth: AuthMode) {
    let mut out = std::io::stderr();
    if config.log.format == LogFormat::Text && out.is_terminal() {
        // The write fails only if the terminal was closed.
        let _ = out.write_all(greeting(config, http, auth).as_bytes());
    }
}

fn greeting(config: &Config, http: SocketAddr, auth: AuthMode) -> String {
    let own = format!("http://{}", connect_address(http));
    let endpoint = config.public_url.as_ref().unwrap_or(&own);
    let data = std::path::absolute(&config.data_dir);
    let data = data.as_ref().unwrap_or(&config.data_dir).display();
    let region = &config.region;
    let keys = match (auth, &config.root_key) {
        (AuthMode::Enforce, None) => {
            format!("AWS_SHARED_CREDENTIALS_FILE=\"{data}/{ROOT_KEY_FILE}\"")
        }
        (AuthMode::Enforce, Some(root)) => {
            format!(
                "AWS_ACCESS_KEY_ID={} AWS_SECRET_ACCESS_KEY=...",
                root.access_key
            )
        }
        _ => "AWS_ACCESS_KEY_ID=any AWS_SECRET_ACCESS_KEY=any".to_owned(),
    };
    // Levada's commands use the default port unless an option specifies another.
    let endpoint_option = if own == "http://127.0.0.1:4566" {
        String::new()
    } else {
        format!(" --endpoint {own}")
    };
    let console = if config.console.enabled && !config.console.changes {
        format!("  Console  {own}/console (read-only; add --console-changes to enable its forms)\n")
    } else if config.console.enabled {
        format!("  Console  {own}/console\n")
    } else {
        String::new()
    };
    format!(
        "
Levada {version} is ready: SQS, SNS and Kinesis at {endpoint}
  Data     {data}
  Try it   export {keys} AWS_DEFAULT_REGION={region}
           aws --endpoint-url {endpoint} sqs create-queue --queue-name orders
  Inspect  levada queues list{endpoint_option}
{console}  Stop     Ctrl-C

",
        version = env!("CARGO_PKG_VERSION"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn greeting_contains_ready_to_run_commands() {
        let config = Config::load(None, |_| None).unwrap();
        let message = greeting(&config, "127.0.0.1:4566".parse().unwrap(), AuthMode::Open);
        assert!(
            message.contains("--endpoint-url http://127.0.0.1:4566 sqs"),
            "{message}"
        );
        assert!(message.contains("  Console  http://127.0.0.1:4566/console (read-only;"));
        assert!(
            message.contains("/levada-data\n") && message.contains("Inspect  levada queues list\n"),
            "{message}"
        );
        let message = greeting(&config, "0.0.0.0:80".parse().unwrap(), AuthMode::Enforce);
        assert!(
            message.contains("queues list --endpoint http://127.0.0.1:80\n"),
            "{message}"
        );
        assert!(
            message.contains("_FILE=\"") && message.contains("/levada-data/root-key\" AWS_DEFAULT"),
            "{message}"
        );
    }
}
