//! The mode that the whole cluster has, and what it is where nobody has given one.

use std::time::Duration;

use levada_types::{AccountId, boxed};
use serde::{Deserialize, Serialize};

use crate::error::IdentityError;
use crate::identity::Identity;
use crate::mode::{AuthMode, ModeSetting};
use crate::rows::Row;

/// How long a node waits before it asks a cluster again that did not answer.
const ASK_AGAIN: Duration = Duration::from_millis(10);

/// What the catalog has of it.
#[derive(Serialize, Deserialize)]
pub(crate) struct Mode {
    /// A mode's word, or [`UNGIVEN`].
    mode: String,
    /// When it was given, in milliseconds since 1970.
    #[serde(default)]
    since_ms: u64,
}

impl Row for Mode {
    const KIND: &'static str = "auth";
    const IS_GLOBAL: bool = true;
}

impl Mode {
    /// The mode that somebody gave the cluster. A word of a later version opens nothing.
    pub(crate) fn given(&self) -> Option<AuthMode> {
        (self.mode != UNGIVEN).then(|| self.mode.parse().unwrap_or(AuthMode::Enforce))
    }

    /// Since when callers have been told apart, if they are.
    pub(crate) fn closed_since(&self) -> Option<u64> {
        let mode = self.given().unwrap_or_default();
        (mode != AuthMode::Open).then_some(self.since_ms)
    }
}

pub(crate) const MODE: &str = "mode";
/// The word of a cluster that nobody has given a mode. One from before there were modes has no word at all: its callers have no keys,
/// and must not be locked out.
const UNGIVEN: &str = "ungiven";

/// The mode that holds, and the word that the catalog is to have, if another one than now.
fn judge(
    kept: Option<&Mode>,
    setting: ModeSetting,
    is_blank: bool,
    held: Option<AuthMode>,
) -> (AuthMode, Option<&'static str>) {
    if let Some(given) = kept.and_then(Mode::given) {
        return (given, None);
    }
    let mode = match (setting.said, setting.is_reachable) {
        (Some(said), _) => said,
        (None, false) => {
            let is_new = kept.is_none() && is_blank;
            return (AuthMode::Open, is_new.then_some(UNGIVEN));
        }
        (None, true) => match held {
            // What a cluster did while it was upgraded it goes on with.
            Some(held) => held,
            None if kept.is_some() || is_blank => AuthMode::Enforce,
            None => AuthMode::Report,
        },
    };
    (mode, Some(mode.as_str()))
}

impl Identity {
    /// Finds out which mode holds, and has the cluster keep it. Nobody is let in before: this node's copy of the catalog may be from
    /// a time when more were. Answers whether the cluster keeps it; while it is being upgraded it cannot.
    #[boxed]
    pub async fn settle(&self, now_ms: u64) -> bool {
        loop {
            match self.try_settle(now_ms).await {
                Ok(()) => return true,
                // It is being upgraded, or has no more room.
                Err(IdentityError::Refused { .. }) => {
                    let (mode, _) = judge(None, self.setting, false, None);
                    let _ = self.settled.set(mode);
                    return false;
                }
                // The cluster has no majority yet.
                Err(IdentityError::Route(_)) => tokio::time::sleep(ASK_AGAIN).await,
            }
        }
    }

    #[boxed]
    async fn try_settle(&self, now_ms: u64) -> Result<(), IdentityError> {
        let held = self.settled.get().copied();
        let mode = self.change(AccountId::DEFAULT, now_ms, |transaction| {
            transaction.secret();
            let kept = transaction.find::<Mode>(MODE);
            let is_blank = self.broker.is_blank();
            let (mode, word) = judge(kept.as_ref(), self.setting, is_blank, held);
            if let Some(word) = word {
                let mode = word.to_owned();
                let since_ms = now_ms;
                transaction.put(MODE, &Mode { mode, since_ms });
            }
            Ok::<_, IdentityError>(mode)
        });
        let _ = self.settled.set(mode.await?);
        Ok(())
    }

    /// Whether it is known which mode holds.
    #[inline]
    pub fn is_settled(&self) -> bool {
        self.settled.get().is_some()
    }

    /// Waits until it is known which mode holds.
    #[boxed]
    pub async fn settled(&self) {
        self.settled.wait().await;
    }

    /// Whether callers must prove who they are.
    pub fn mode(&self) -> AuthMode {
        let held = || self.settled.get().copied();
        let given = self.mode_of_cluster().or_else(held);
        given.unwrap_or_else(|| self.setting.assumed())
    }

    /// The mode that somebody gave the cluster.
    pub fn mode_of_cluster(&self) -> Option<AuthMode> {
        self.kept().mode
    }

    /// Sets whether callers must prove who they are, for the whole cluster.
    ///
    /// # Errors
    /// The change cannot be made.
    #[boxed]
    pub async fn set_mode(&self, mode: AuthMode, now_ms: u64) -> Result<(), IdentityError> {
        self.change(AccountId::DEFAULT, now_ms, |transaction| {
            transaction.find::<Mode>(MODE);
            let mode = mode.to_string();
            let since_ms = now_ms;
            transaction.put(MODE, &Mode { mode, since_ms });
            Ok(())
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use AuthMode::{Enforce, Open, Report};

    fn judged(
        word: Option<&str>,
        said: Option<AuthMode>,
        is_reachable: bool,
        is_blank: bool,
    ) -> (AuthMode, Option<&'static str>) {
        let kept = word.map(|word| Mode {
            mode: word.to_owned(),
            since_ms: 0,
        });
        judge(
            kept.as_ref(),
            ModeSetting { said, is_reachable },
            is_blank,
            None,
        )
    }

    #[test]
    fn a_new_cluster_is_open_to_its_own_machine_alone() {
        assert_eq!(judged(None, None, false, true), (Open, Some("ungiven")));
        assert_eq!(judged(None, None, true, true), (Enforce, Some("enforce")));
        // It began on a laptop, and is reached from elsewhere since.
        assert_eq!(judged(Some("ungiven"), None, false, false), (Open, None));
        assert_eq!(
            judged(Some("ungiven"), None, true, false),
            (Enforce, Some("enforce"))
        );
        assert_eq!(judged(None, Some(Open), true, true), (Open, Some("open")));
    }

    #[test]
    fn one_from_before_there_were_modes_locks_nobody_out() {
        assert_eq!(judged(None, None, false, false), (Open, None));
        assert_eq!(judged(None, None, true, false), (Report, Some("report")));
        let reachable = ModeSetting {
            said: None,
            is_reachable: true,
        };
        assert_eq!(
            judge(None, reachable, true, Some(Report)),
            (Report, Some("report"))
        );
    }

    #[test]
    fn what_the_cluster_was_given_no_configuration_changes() {
        for (word, mode) in [
            ("open", Open),
            ("report", Report),
            ("enforce", Enforce),
            ("stricter", Enforce),
        ] {
            for said in [None, Some(Open), Some(Enforce)] {
                for is_reachable in [false, true] {
                    assert_eq!(judged(Some(word), said, is_reachable, false), (mode, None));
                }
            }
        }
    }
}
