//! Logging to standard error: one line for each event that an operator should know about, and nothing during normal
//! operation.

use std::io::IsTerminal as _;

use tracing_subscriber::EnvFilter;

use crate::config::{self, ConfigError, Log, LogFormat};

/// A filter that is only one of these levels applies to Levada's own crates.
const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

/// Starts logging. Called once, before anything else.
pub fn start_logs(log: &Log) -> Result<(), ConfigError> {
    let directives = directives(&log.filter);
    let filter = EnvFilter::try_new(&directives).map_err(|e| {
        let expected = "a level (error, warn, info, debug, trace) or directives such as levada=debug,openraft=info";
        ConfigError::Inconsistent(format!("log.level or LEVADA_LOG is {:?}: expected {expected} ({e})", log.filter))
    })?;
    let lines = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr);
    let started = match log.format {
        LogFormat::Text => lines
            .with_ansi(std::io::stderr().is_terminal())
            .with_target(false)
            .try_init(),
        LogFormat::Json => lines.json().flatten_event(true).try_init(),
    };
    started.map_err(|e| ConfigError::Inconsistent(format!("failed to initialize logging: {e}")))?;
    if is_module(&log.filter) {
        let levels = LEVELS.join(", ");
        tracing::warn!(
            level = log.filter,
            "log.level is not one of {levels}; treating it as a module name"
        );
    }
    Ok(())
}

/// Warns about `LEVADA_*` variables that are not settings.
pub fn warn_of_unknown_variables() {
    if let Some(message) = config::unknown_variables(config::variables()) {
        tracing::warn!("{message}");
    }
}

/// Builds the filter directives. Dependencies log much that is useless to an operator: openraft, for example, logs a
/// replica's shutdown as an error. Levada's crates log the events that matter.
fn directives(filter: &str) -> String {
    const DEPENDENCY_FILTER: &str = "error,openraft=off";
    let filter = filter.trim().to_ascii_lowercase();
    match filter.as_str() {
        // The spelling of Python and syslog.
        "warning" => format!("{DEPENDENCY_FILTER},levada=warn"),
        level if LEVELS.contains(&level) => format!("{DEPENDENCY_FILTER},levada={level}"),
        // A misspelt level must not silence the rest.
        module if is_module(module) => format!("{DEPENDENCY_FILTER},levada=info,{module}=trace"),
        _ => filter,
    }
}

/// Whether a filter is a single word that is not a level.
fn is_module(filter: &str) -> bool {
    let filter = filter.trim().to_ascii_lowercase();
    let is_of_name = |c: char| c.is_ascii_alphanumeric() || "_:-".contains(c);
    !filter.is_empty()
        && filter.chars().all(is_of_name)
        && filter != "warning"
        && !LEVELS.contains(&filter.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bare_level_applies_only_to_levada_crates() {
        assert_eq!(directives(" Debug "), "error,openraft=off,levada=debug");
        assert_eq!(directives("Warning"), "error,openraft=off,levada=warn");
        assert_eq!(directives("openraft=info"), "openraft=info");
        let module = directives("verbose");
        assert_eq!(module, "error,openraft=off,levada=info,verbose=trace");
        assert!(EnvFilter::try_new(module).is_ok() && is_module("hyper") && !is_module("info"));
        assert!(EnvFilter::try_new(directives("info")).is_ok());
    }
}
