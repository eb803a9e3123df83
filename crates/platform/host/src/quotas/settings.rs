//! The configured quotas, stored as catalog values.
//!
//! There is one value for the default and one for each account with overrides. Every change also rewrites a revision value, so
//! a node detects changes with one lookup.

use std::collections::BTreeMap;

use levada_admin_model::quotas::{Limits, PerQuota, Quota};
use levada_broker::{Broker, Document, RouteError};
use levada_engine::proto::{CatalogError, ValueWrite};
use levada_types::AccountId;
use serde::{Deserialize, Serialize};

use crate::admin::ViewError;

const REVISION_KIND: &str = "quota-revision";
const DEFAULT_NAME: &str = "default";
/// Accounts with overrides. Every node parses all overrides after a change.
const OVERRIDES_MAX: usize = 10_000;
/// Attempts of a change that conflicts with other changes.
const ATTEMPTS_MAX: usize = 64;

/// A configured limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Limit {
    /// Exempts an account from the default.
    Unlimited,
    /// A positive limit.
    Max(u64),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Row(pub(super) PerQuota<Option<Limit>>);

impl Document for Row {
    const KIND: &'static str = "quota";
}

#[derive(Debug, Default)]
pub(super) struct Settings {
    pub(super) default: Row,
    pub(super) overrides: BTreeMap<AccountId, Row>,
}

impl Settings {
    pub(super) fn load(broker: &Broker) -> Self {
        let rows = broker.catalog().documents::<Row>("").into_iter();
        Self {
            default: broker.catalog().document(DEFAULT_NAME).unwrap_or_default(),
            overrides: rows
                .filter_map(|(name, row)| Some((name.parse().ok()?, row)))
                .collect(),
        }
    }

    /// The effective limits of an account, or the default limits.
    pub(super) fn limits(&self, account: Option<AccountId>) -> Limits {
        Limits::from_fn(|quota| match self.configured(account, quota)? {
            Limit::Unlimited => None,
            Limit::Max(limit) => Some(limit),
        })
    }

    /// The account's override, or else the configured default.
    pub(super) fn configured(&self, account: Option<AccountId>, quota: Quota) -> Option<Limit> {
        let own = account.and_then(|account| self.overrides.get(&account));
        own.and_then(|row| row.0[quota]).or(self.default.0[quota])
    }

    /// Whether the quota applies to any account.
    pub(super) fn uses(&self, quota: Quota) -> bool {
        let mut rows = self.overrides.values().chain([&self.default]);
        rows.any(|row| matches!(row.0[quota], Some(Limit::Max(_))))
    }
}

/// 0 until the first change.
pub(super) fn revision(broker: &Broker) -> u64 {
    broker
        .catalog()
        .value(REVISION_KIND, DEFAULT_NAME)
        .map_or(0, |(_, version)| version)
}

/// Sets or unsets limits of an account, or the default limits. Every reachable node applies them before this returns.
///
/// # Errors
/// There are too many overrides, or the catalog is full or unavailable.
#[levada_types::boxed]
pub async fn change_limits(
    broker: &Broker,
    account: Option<AccountId>,
    changes: &BTreeMap<Quota, Option<Limit>>,
) -> Result<(), ViewError> {
    let name = account.map_or_else(|| DEFAULT_NAME.to_owned(), |account| account.to_string());
    for _ in 0..ATTEMPTS_MAX {
        broker.catch_up_catalog().await?;
        let version = broker
            .catalog()
            .value(Row::KIND, &name)
            .map_or(0, |(_, version)| version);
        let old: Row = broker.catalog().document(&name).unwrap_or_default();
        let new = Row(PerQuota::from_fn(|quota| {
            changes.get(&quota).copied().unwrap_or(old.0[quota])
        }));
        if new == old {
            return Ok(());
        }
        if version == 0
            && account.is_some()
            && Settings::load(broker).overrides.len() >= OVERRIDES_MAX
        {
            return Err(ViewError::Malformed(format!(
                "at most {OVERRIDES_MAX} accounts can have their own quotas; use the default, or run `levada quotas unset`"
            )));
        }
        let row = ValueWrite {
            kind: Row::KIND.to_owned(),
            name: name.clone(),
            value: (new != Row::default())
                .then(|| serde_json::to_vec(&new).unwrap_or_default().into()),
            if_version: Some(version),
        };
        let revision = ValueWrite {
            kind: REVISION_KIND.to_owned(),
            name: DEFAULT_NAME.to_owned(),
            value: Some("{}".into()),
            if_version: None,
        };
        match broker.catalog().set_values(vec![row, revision]).await? {
            Ok(()) => return Ok(()),
            Err(CatalogError::Changed) => {}
            Err(_) => {
                return Err(ViewError::Malformed(
                    "the cluster's metadata catalog is full; delete unused resources".to_owned(),
                ));
            }
        }
    }
    Err(RouteError::Overloaded.into())
}
