//! The file that stores a person's sign-in to one endpoint. Only its owner can read it.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::PathBuf;

use levada_admin_model::auth::SsoSettings;
use levada_client::Endpoint;
use levada_client::oidc::Tokens;
use serde::{Deserialize, Serialize};

use crate::connection::variable;
use crate::error::Error;

/// The contents of the file.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Login {
    pub(super) settings: SsoSettings,
    pub(super) tokens: Tokens,
    /// An SDK that runs `levada credentials` does not pass on its profile's `ca_bundle`.
    pub(super) ca_bundle: Option<PathBuf>,
    /// The `--role` of `levada login`.
    pub(super) default_role: Option<String>,
    /// By the role's name or ARN as it was specified, or by an empty key if it was not.
    pub(super) credentials: BTreeMap<String, ProcessOutput>,
    /// After a failed refresh: until when valid credentials are used without another attempt, in milliseconds since the epoch.
    pub(super) retry_at_ms: i64,
}

/// The output of a `credential_process`.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct ProcessOutput {
    pub(super) version: u32,
    pub(super) access_key_id: String,
    pub(super) secret_access_key: String,
    pub(super) session_token: Option<String>,
    pub(super) expiration: String,
}

/// Exclusive access to the file. Providers revoke a refresh token that is used twice, so processes must not refresh at
/// the same time.
pub(super) struct Cache {
    path: PathBuf,
    _lock: File,
}

impl Cache {
    /// Waits for other processes that use the file.
    pub(super) fn lock(endpoint: &Endpoint) -> Result<Self, Error> {
        let base = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")? + "/.cache"));
        let base = base.ok_or_else(|| {
            Error::Message(
                "set HOME or XDG_CACHE_HOME, so that the sign-in can be stored".to_owned(),
            )
        })?;
        let directory = PathBuf::from(base).join("levada/login");
        let name = endpoint.url().replace('%', "%25").replace('/', "%2F");
        let path = directory.join(name + ".json");
        let lock = || {
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(&directory)?;
            let lock = private().open(path.with_extension("lock"))?;
            lock.lock().map(|()| lock)
        };
        let _lock = lock().map_err(|error| {
            Error::Message(format!("failed to lock {}: {error}", path.display()))
        })?;
        Ok(Self { path, _lock })
    }

    /// `None` if the file is missing or damaged. A new sign-in replaces it.
    pub(super) fn read(&self) -> Option<Login> {
        serde_json::from_slice(&std::fs::read(&self.path).ok()?).ok()
    }

    pub(super) fn write(&self, login: &Login) -> io::Result<()> {
        let temporary = self.path.with_extension("tmp");
        private()
            .open(&temporary)?
            .write_all(&serde_json::to_vec(login)?)?;
        std::fs::rename(temporary, &self.path)
    }

    /// Returns whether the file existed.
    pub(super) fn delete(&self) -> io::Result<bool> {
        match std::fs::remove_file(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            deleted => deleted.map(|()| true),
        }
    }
}

fn private() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    options
}
