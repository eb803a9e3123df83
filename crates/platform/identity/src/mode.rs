//! The cluster-wide auth mode.

use std::fmt;
use std::str::FromStr;

/// Whether requests are authenticated and authorized.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum AuthMode {
    /// Callers are not authenticated. For local development.
    #[default]
    Open,
    /// All requests are allowed, and those that `enforce` would reject are counted and logged. For migrating a cluster
    /// to `enforce`.
    Report,
    /// Requests without a valid key or without permission are rejected.
    Enforce,
}

impl AuthMode {
    /// All modes, from the least to the most strict.
    pub const ALL: [Self; 3] = [Self::Open, Self::Report, Self::Enforce];

    /// The mode's name.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Report => "report",
            Self::Enforce => "enforce",
        }
    }
}

impl fmt::Display for AuthMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The node's settings that determine the mode of a cluster without a stored one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ModeSetting {
    /// The configured mode.
    pub configured: Option<AuthMode>,
    /// Whether other machines can reach the node. A cluster defaults to `open` only if they cannot.
    pub is_reachable: bool,
}

/// A node's configured mode is stricter than the one that its cluster has stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "auth is set to {configured}, but the cluster's stored auth mode is {stored}, and a node does not start with less protection than it is configured for. Run `levada auth mode {configured}` on a running node; if there is none, first start without the auth setting (LEVADA_AUTH). To retain the stored mode, remove that setting"
)]
pub struct ModeConflict {
    configured: AuthMode,
    stored: AuthMode,
}

impl ModeSetting {
    pub(crate) fn conflict_with(self, stored: AuthMode) -> Option<ModeConflict> {
        let configured = self.configured.filter(|configured| *configured > stored)?;
        Some(ModeConflict { configured, stored })
    }

    /// The mode that applies to operators until the cluster's mode is known, because a node without a majority must
    /// remain operable.
    pub fn assumed(self) -> AuthMode {
        match (self.configured, self.is_reachable) {
            (Some(configured), _) => configured,
            (None, true) => AuthMode::Enforce,
            (None, false) => AuthMode::Open,
        }
    }
}

impl FromStr for AuthMode {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let text = text.trim();
        let is_match = |mode: &Self| mode.as_str().eq_ignore_ascii_case(text);
        Self::ALL.into_iter().find(is_match).ok_or(())
    }
}
