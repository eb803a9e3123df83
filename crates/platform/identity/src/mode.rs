//! Whether callers must prove who they are: one word for the whole cluster.

use std::fmt;
use std::str::FromStr;

/// Whether callers must prove who they are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum AuthMode {
    /// Everybody is who they say they are. For laptops.
    #[default]
    Open,
    /// Everybody is let in, and who would be refused is counted and logged. For a cluster that is being switched over.
    Report,
    /// Who has no key, or no permission, is refused.
    Enforce,
}

impl AuthMode {
    /// All of them, from the weakest on.
    pub const ALL: [Self; 3] = [Self::Open, Self::Report, Self::Enforce];

    /// Its word.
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

/// What a node's configuration says of the mode of a cluster that has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ModeSetting {
    /// The mode that it names.
    pub said: Option<AuthMode>,
    /// Whether other machines can reach the node. Only where they cannot does a cluster begin open without a word.
    pub is_reachable: bool,
}

impl ModeSetting {
    /// What holds for operators as long as the cluster has not been asked: a node without a majority needs them.
    pub fn assumed(self) -> AuthMode {
        match (self.said, self.is_reachable) {
            (Some(said), _) => said,
            (None, true) => AuthMode::Enforce,
            (None, false) => AuthMode::Open,
        }
    }
}

impl FromStr for AuthMode {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let text = text.trim();
        let is_it = |mode: &Self| mode.as_str().eq_ignore_ascii_case(text);
        Self::ALL.into_iter().find(is_it).ok_or(())
    }
}
