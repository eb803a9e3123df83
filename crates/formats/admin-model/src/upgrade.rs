//! The cluster's data format, and when it will change.

use serde::{Deserialize, Serialize};

/// `upgrade/status`, `upgrade/hold` and `upgrade/finalize`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Upgrade {
    pub state: State,
    /// The cluster's data format.
    pub format: u32,
    /// The newest format that any member supports.
    pub newest_format: u32,
    /// Whether `levada upgrade hold` holds the format.
    pub held_by_command: bool,
    /// The seconds until the automatic switch, unless the format is held. They count down once all members are upgraded.
    pub rollback_window_left_secs: u64,
    pub members: Vec<Member>,
}

/// The stage of an upgrade.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// No member supports a newer format.
    #[default]
    Final,
    /// Some members support a newer format, and others do not or have not responded.
    InProgress,
    /// All members support a newer format, and the cluster switches to it automatically.
    RollbackWindow,
    /// All members support a newer format, and the cluster waits for the operator.
    Held,
}

/// A member. `version` and `format` are absent if it did not respond.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Member {
    pub node: String,
    pub version: Option<String>,
    /// The newest format that it supports.
    pub format: Option<u32>,
    /// Whether it has the setting `upgrade.hold`.
    pub holds: bool,
}

impl Upgrade {
    /// Whether the format changes only when an operator finalizes.
    pub fn is_held(&self) -> bool {
        self.held_by_command || self.members.iter().any(|member| member.holds)
    }

    /// The state and the operator's next step.
    pub fn summary(&self) -> String {
        let (format, newest) = (self.format, self.newest_format);
        let end = if self.is_held() {
            "only by `levada upgrade finalize`"
        } else {
            "automatically, unless you run `levada upgrade hold`"
        };
        match self.state {
            State::Final => {
                format!("data format {format} is final; the next upgrade will be finalized {end}")
            }
            State::InProgress => format!(
                "an upgrade from data format {format} to {newest} is in progress, and can be rolled back; once every node runs the new version, it will be finalized {end}"
            ),
            State::RollbackWindow => format!(
                "the upgrade from data format {format} to {newest} can be rolled back for {} more minutes, and is then finalized {end}",
                self.rollback_window_left_secs / 60
            ),
            State::Held => format!(
                "the upgrade is held at data format {format}, and can be rolled back; features that need format {newest} are unavailable until you run `levada upgrade finalize`"
            ),
        }
    }
}
