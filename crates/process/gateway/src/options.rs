//! The settings of the front.

use std::path::PathBuf;

use levada_host::{Options, Token};
use levada_identity::ModeSetting;

use crate::browsers::Origin;

/// Settings of the front.
#[derive(Clone, Debug, Default)]
pub struct GatewayOptions {
    /// The settings that services read too.
    pub shared: Options,
    /// Sites whose pages may call.
    pub cors_origins: Vec<Origin>,
    /// Whether callers must prove who they are, unless the cluster has a mode of its own.
    pub auth: ModeSetting,
    /// Who may operate the cluster.
    pub admin_callers: AdminCallers,
    /// What lets callers from elsewhere make backups.
    pub backup_token: Option<Token>,
    /// What lets callers from elsewhere read metrics, where callers must prove who they are.
    pub metrics_token: Option<Token>,
    /// Where it is written who changed what.
    pub audit_file: Option<PathBuf>,
}

/// Who may operate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AdminCallers {
    /// Callers on this machine.
    #[default]
    Loopback,
    /// Whoever reaches the port.
    All,
}
