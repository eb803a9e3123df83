//! The gateway's settings.

use std::path::PathBuf;

use levada_host::{Options, Token};
use levada_identity::ModeSetting;

use crate::browsers::Origin;

/// The gateway's settings.
#[derive(Clone, Debug, Default)]
pub struct GatewayOptions {
    /// The settings that services read too.
    pub shared: Options,
    /// The origins from which browsers may send requests.
    pub cors_origins: Vec<Origin>,
    /// The auth mode, unless the cluster has stored its own.
    pub auth: ModeSetting,
    /// The addresses from which admin operations are allowed.
    pub admin_callers: AdminCallers,
    /// The token that permits backups from other machines.
    pub backup_token: Option<Token>,
    /// The token that permits reading metrics from other machines while authentication is enforced.
    pub metrics_token: Option<Token>,
    /// The path of the audit log.
    pub audit_file: Option<PathBuf>,
}

/// The addresses from which admin operations are allowed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AdminCallers {
    /// Callers on this machine.
    #[default]
    Loopback,
    /// Any caller that can reach the port.
    All,
}
