//! The cluster's stored auth mode, and the default if none was set.

use std::time::Duration;

use levada_engine::proto::ValueWrite;
use levada_types::{AccountId, boxed};
use serde::{Deserialize, Serialize};

use crate::error::IdentityError;
use crate::identity::Identity;
use crate::mode::{AuthMode, ModeConflict, ModeSetting};
use crate::rows::Row;
use crate::transaction::Transaction;

/// The delay before retrying when the catalog is unavailable.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// The catalog row of the auth mode.
#[derive(Serialize, Deserialize)]
pub(crate) struct Mode {
    /// The mode's name, or [`UNSET`].
    mode: String,
    /// When it was set, in milliseconds since the epoch.
    #[serde(default)]
    since_ms: u64,
}

impl Row for Mode {
    const KIND: &'static str = "auth";
    const IS_GLOBAL: bool = true;
}

impl Mode {
    /// Reads the stored mode. A row that cannot be decoded counts as `enforce`.
    pub(crate) fn load(transaction: &Transaction<'_>) -> Option<Self> {
        let exists = transaction.values().get(Self::KIND, MODE).is_some();
        transaction.find(MODE).or_else(|| {
            exists.then(|| Self {
                mode: AuthMode::Enforce.to_string(),
                since_ms: 0,
            })
        })
    }

    /// The explicitly set mode. An unknown mode from a later version counts as `enforce`.
    pub(crate) fn explicit(&self) -> Option<AuthMode> {
        (self.mode != UNSET).then(|| self.mode.parse().unwrap_or(AuthMode::Enforce))
    }

    /// Since when callers have been authenticated. `None` in `open` mode.
    pub(crate) fn authenticating_since(&self) -> Option<u64> {
        let mode = self.explicit().unwrap_or_default();
        (mode != AuthMode::Open).then_some(self.since_ms)
    }
}

const MODE: &str = "mode";
/// The stored value of a new cluster whose mode was not set. A cluster that predates auth modes has no row at all: its
/// callers have no keys, and must not be locked out.
const UNSET: &str = "ungiven";

/// Returns the effective mode, and the value to store in the catalog if it must change.
fn resolve_mode(
    stored: Option<&Mode>,
    setting: ModeSetting,
    is_catalog_empty: bool,
    previous: Option<AuthMode>,
) -> (AuthMode, Option<&'static str>) {
    if let Some(explicit) = stored.and_then(Mode::explicit) {
        return (explicit, None);
    }
    let mode = match (setting.configured, setting.is_reachable) {
        (Some(configured), _) => configured,
        (None, false) => {
            let is_new = stored.is_none() && is_catalog_empty;
            return (AuthMode::Open, is_new.then_some(UNSET));
        }
        (None, true) => match previous {
            // A cluster retains the mode that it used during its upgrade.
            Some(previous) => previous,
            None if stored.is_some() || is_catalog_empty => AuthMode::Enforce,
            None => AuthMode::Report,
        },
    };
    (mode, Some(mode.as_str()))
}

impl ModeSetting {
    /// The catalog values that give a new cluster its auth mode.
    pub fn initial_values(self) -> Vec<ValueWrite> {
        let (_, mode_name) = resolve_mode(None, self, true, None);
        let row = Mode {
            mode: mode_name.unwrap_or(UNSET).to_owned(),
            since_ms: 0,
        };
        vec![ValueWrite {
            kind: Mode::KIND.to_owned(),
            name: MODE.to_owned(),
            value: Some(serde_json::to_vec(&row).unwrap_or_default().into()),
            if_version: Some(0),
        }]
    }
}

impl Identity {
    /// Determines the auth mode from the current catalog, and stores it if necessary. No request is admitted before that,
    /// because the local catalog may be stale. Returns false if the catalog cannot store the mode yet.
    ///
    /// # Errors
    /// A starting node is configured with a stricter mode than the cluster's. It then never admits a request.
    #[boxed]
    pub async fn settle(&self, now_ms: u64) -> Result<bool, ModeConflict> {
        self.broker.catalog().wait_cluster_created().await;
        let (mode, is_stored) = loop {
            match self.store_mode(now_ms).await {
                Ok(mode) => break (mode, true),
                // The catalog is current, but full. A failed write does not affect the choice.
                Err(IdentityError::Rejected { .. }) => {
                    let (mode, _) =
                        self.read_local(AccountId::DEFAULT, now_ms, |t| self.choose_mode(t));
                    break (mode, false);
                }
                // The cluster has no majority yet.
                Err(IdentityError::Route(_)) => tokio::time::sleep(RETRY_DELAY).await,
            }
        };
        if let Some(conflict) = self
            .setting
            .conflict_with(mode)
            .filter(|_| !self.is_settled())
        {
            return Err(conflict);
        }
        let _ = self.settled.set(mode);
        Ok(is_stored)
    }

    /// Set if the cluster's mode has been lowered below this node's setting, so that the node could not restart.
    pub fn mode_conflict(&self) -> Option<ModeConflict> {
        self.setting.conflict_with(self.mode())
    }

    fn choose_mode(&self, transaction: &Transaction<'_>) -> (AuthMode, Option<&'static str>) {
        let previous = self.settled.get().copied();
        resolve_mode(
            Mode::load(transaction).as_ref(),
            self.setting,
            self.broker.catalog().is_empty(),
            previous,
        )
    }

    #[boxed]
    async fn store_mode(&self, now_ms: u64) -> Result<AuthMode, IdentityError> {
        self.change(AccountId::DEFAULT, now_ms, |transaction| {
            transaction.secret();
            let (mode, mode_name) = self.choose_mode(transaction);
            if let Some(mode_name) = mode_name {
                let mode = mode_name.to_owned();
                let since_ms = now_ms;
                transaction.put(MODE, &Mode { mode, since_ms });
            }
            Ok(mode)
        })
        .await
    }

    /// Whether the auth mode has been determined.
    #[inline]
    pub fn is_settled(&self) -> bool {
        self.settled.get().is_some()
    }

    /// Waits until the auth mode has been determined.
    #[boxed]
    pub async fn settled(&self) {
        self.settled.wait().await;
    }

    /// The effective auth mode.
    pub fn mode(&self) -> AuthMode {
        let previous = || self.settled.get().copied();
        let explicit = self.stored_mode().or_else(previous);
        explicit.unwrap_or_else(|| self.setting.assumed())
    }

    /// The mode that is stored in the catalog, if one was set.
    pub fn stored_mode(&self) -> Option<AuthMode> {
        self.cache().mode
    }

    /// Sets the auth mode of the whole cluster.
    ///
    /// # Errors
    /// The catalog cannot be updated.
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

    fn resolve(
        mode_name: Option<&str>,
        configured: Option<AuthMode>,
        is_reachable: bool,
        is_catalog_empty: bool,
    ) -> (AuthMode, Option<&'static str>) {
        let stored = mode_name.map(|mode_name| Mode {
            mode: mode_name.to_owned(),
            since_ms: 0,
        });
        resolve_mode(
            stored.as_ref(),
            ModeSetting {
                configured,
                is_reachable,
            },
            is_catalog_empty,
            None,
        )
    }

    #[test]
    fn undecodable_mode_counts_as_enforce() {
        struct Corrupt;
        impl crate::transaction::Values for Corrupt {
            fn get(&self, _: &str, _: &str) -> Option<(bytes::Bytes, u64)> {
                Some(("{".into(), 1))
            }
            fn page(
                &self,
                _: &str,
                _: &str,
                _: Option<&str>,
                _: usize,
            ) -> Vec<(String, bytes::Bytes)> {
                Vec::new()
            }
        }
        let mode = Mode::load(&Transaction::new(&Corrupt, AccountId::DEFAULT, 0));
        assert_eq!(mode.unwrap().explicit(), Some(Enforce));
    }

    #[test]
    fn new_cluster_defaults_to_open_only_if_unreachable_from_other_machines() {
        assert_eq!(resolve(None, None, false, true), (Open, Some("ungiven")));
        assert_eq!(resolve(None, None, true, true), (Enforce, Some("enforce")));
        // The cluster started on loopback only, and later becomes reachable from other machines.
        assert_eq!(resolve(Some("ungiven"), None, false, false), (Open, None));
        assert_eq!(
            resolve(Some("ungiven"), None, true, false),
            (Enforce, Some("enforce"))
        );
        assert_eq!(resolve(None, Some(Open), true, true), (Open, Some("open")));
    }

    #[test]
    fn cluster_that_predates_auth_modes_does_not_default_to_enforce() {
        assert_eq!(resolve(None, None, false, false), (Open, None));
        assert_eq!(resolve(None, None, true, false), (Report, Some("report")));
        let reachable = ModeSetting {
            configured: None,
            is_reachable: true,
        };
        assert_eq!(
            resolve_mode(None, reachable, true, Some(Report)),
            (Report, Some("report"))
        );
    }

    #[test]
    fn stored_mode_overrides_configured_mode() {
        for (mode_name, mode) in [
            ("open", Open),
            ("report", Report),
            ("enforce", Enforce),
            ("stricter", Enforce),
        ] {
            for configured in [None, Some(Open), Some(Enforce)] {
                for is_reachable in [false, true] {
                    assert_eq!(
                        resolve(Some(mode_name), configured, is_reachable, false),
                        (mode, None)
                    );
                }
            }
        }
    }
}
