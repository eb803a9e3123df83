//! The settings of `levada serve --dev`.

use std::path::PathBuf;

use super::ConfigError;
use super::file::File;

/// Starts the name of a default directory, which is in the system's temporary directory.
pub(crate) const TEMPORARY_PREFIX: &str = "levada-dev-";

/// `[dev]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Table {
    #[serde(deserialize_with = "super::fields::path")]
    pub(super) init_dir: Option<PathBuf>,
    pub(super) allow_remote_code: Option<bool>,
}

/// Development mode.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Dev {
    /// The disposable directory that contains the data directory. `None` without `--dev`.
    pub directory: Option<PathBuf>,
    /// Scripts to run before the node reports ready.
    pub init_dir: Option<PathBuf>,
    /// Whether functions run even if other machines can deploy them without authentication.
    pub allow_remote_code: bool,
}

impl Dev {
    /// Whether the node runs with `--dev`.
    pub const fn is_enabled(&self) -> bool {
        self.directory.is_some()
    }
}

impl From<Table> for Dev {
    fn from(table: Table) -> Self {
        Self {
            directory: None,
            init_dir: table.init_dir,
            allow_remote_code: table.allow_remote_code.unwrap_or(false),
        }
    }
}

/// Completes the configuration with the defaults and restrictions of `--dev`.
pub(super) fn complete(
    mut file: File,
    variable: &impl Fn(&str) -> Option<String>,
) -> Result<super::Config, ConfigError> {
    // A reset retains the process ID, and thus the directory.
    file.data_dir.get_or_insert_with(|| {
        std::env::temp_dir().join(format!("{TEMPORARY_PREFIX}{}", std::process::id()))
    });
    file.partitions.get_or_insert(1);
    let run_functions = file.run_functions;
    let mut config = super::complete(file, variable)?;
    if config.peers.is_some() || config.tiering.is_some() {
        return Err(ConfigError::Inconsistent("--dev runs a single node with disposable data; remove the peers and tiering settings, or omit --dev".to_owned()));
    }
    config.dev.directory = Some(config.data_dir.clone());
    config.data_dir.push("node");
    config.run_functions = run_functions.unwrap_or_else(|| config.exposure().is_none());
    config.check_engine_socket(variable)?;
    Ok(config)
}
