//! Enforces the `metadata_bytes` quota (ADR 64). Every change that the broker makes to the catalog passes through here.

use levada_engine::IAM_KIND_PREFIX;
use levada_engine::proto::{catalog, catalog_outcome};
use levada_router::{CatalogResult, RouteError};
use levada_types::limits::METADATA_BYTES_DEFAULT;
use levada_types::{AccountId, boxed};

use crate::broker::Broker;
use crate::state::metadata_quota::ledger::{QuotaCharge, Reserve};
use crate::state::metadata_quota::{ConfiguredQuota, QuotaMode, State};

/// When the metadata of all accounts reaches this size, the built-in quota drops to [`REDUCED_QUOTA_BYTES`]. An
/// account's usage beyond the default quota is not counted in the total.
const ALL_ACCOUNTS_BYTES_MAX: u64 = 2 * METADATA_BYTES_DEFAULT;
const REDUCED_QUOTA_BYTES: u64 = 16 * 1024 * 1024;
/// An update that adds at most this many bytes may exceed the quota, because disabling or stopping a resource can
/// enlarge its row. The excess is taken from the account's reserve for small updates.
const SMALL_UPDATE_BYTES_MAX: i64 = 4 * 1024;

/// An account's metadata usage.
#[derive(Clone, Copy, Debug)]
pub struct MetadataStatus {
    /// The estimated memory use on each node.
    pub bytes: u64,
    /// The number of the account's catalog changes that this node has rejected because of the quota.
    pub rejected: u64,
}

/// The quota that is reserved for a change in flight.
struct Reservation<'a> {
    state: &'a State,
    charge: QuotaCharge,
    /// Whether the catalog applied the change; `None` while that is unknown.
    is_applied: Option<bool>,
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.state.ledger().settle(self.charge, self.is_applied);
    }
}

impl Broker {
    /// Returns a broker handle whose catalog changes are checked against the metadata quota in the given mode.
    #[must_use]
    pub fn with_quota_mode(&self, quota_mode: QuotaMode) -> Self {
        Self {
            quota_mode,
            ..self.clone()
        }
    }

    /// Sets the callback that returns an account's configured quota. The callback must not own the broker. Only the
    /// first call has an effect.
    pub fn set_metadata_quotas(&self, configured: ConfiguredQuota) {
        let _ = self.state.metadata.configured.set(configured);
    }

    /// The quota of accounts for which the operator has set none.
    pub fn built_in_metadata_quota(&self) -> u64 {
        match self
            .router
            .catalog()
            .read(|catalog| catalog.usage().bytes_within_default_quota())
        {
            ..ALL_ACCOUNTS_BYTES_MAX => METADATA_BYTES_DEFAULT,
            _ => REDUCED_QUOTA_BYTES,
        }
    }

    /// The accounts that have metadata.
    pub fn metadata_accounts(&self) -> Vec<AccountId> {
        self.router
            .catalog()
            .read(|catalog| catalog.usage().accounts().collect())
    }

    /// An account's metadata usage, according to the local catalog.
    pub fn metadata_status(&self, account: AccountId) -> MetadataStatus {
        MetadataStatus {
            bytes: self.metadata_bytes(account),
            rejected: self.state.metadata.ledger().rejected(account),
        }
    }

    fn metadata_bytes(&self, account: AccountId) -> u64 {
        self.router
            .catalog()
            .read(|catalog| catalog.usage().account_bytes(account))
    }

    /// Changes the catalog, unless that would exceed the account's quota.
    #[boxed]
    pub(crate) async fn change_catalog(
        &self,
        command: catalog::Kind,
    ) -> CatalogResult<catalog_outcome::Kind> {
        let mut reservation = match self.reserve_metadata(&command) {
            Ok(reservation) => reservation,
            Err(_) => {
                // Another node may have just freed quota by deleting resources, so check again with a current catalog.
                self.catch_up_catalog().await?;
                self.reserve_metadata(&command).map_err(|account| {
                    self.state.metadata.ledger().count_rejection(account);
                    RouteError::MetadataQuota(account)
                })?
            }
        };
        let result = self.router.change_catalog(command).await?;
        if let Some(reservation) = &mut reservation {
            reservation.is_applied = Some(result.is_ok());
        }
        Ok(result)
    }

    /// Like [`Self::change_catalog`], for a change without a result.
    pub(crate) async fn update_catalog(&self, command: catalog::Kind) -> CatalogResult<()> {
        Ok(self.change_catalog(command).await?.map(drop))
    }

    /// Reserves quota for a command. The error is the account whose quota the command would exceed.
    fn reserve_metadata(
        &self,
        command: &catalog::Kind,
    ) -> Result<Option<Reservation<'_>>, AccountId> {
        let Some(charge) = self.quota_charge_for(command) else {
            return Ok(None);
        };
        let state = &self.state.metadata;
        let configured = state
            .configured
            .get()
            .and_then(|configured| configured(charge.account));
        let quota = configured.unwrap_or_else(|| self.built_in_metadata_quota());
        // Usage is read under the ledger's lock. Otherwise a change that completes meanwhile could be counted neither
        // as in flight nor as usage.
        let mut ledger = state.ledger();
        let charge = ledger
            .try_reserve(charge, self.metadata_bytes(charge.account), quota)
            .ok_or(charge.account)?;
        Ok(Some(Reservation {
            state,
            charge,
            is_applied: None,
        }))
    }

    /// The quota that a command would consume, or `None` if the command is exempt.
    fn quota_charge_for(&self, command: &catalog::Kind) -> Option<QuotaCharge> {
        let is_iam = match command {
            _ if self.quota_mode == QuotaMode::Exempt => return None,
            // A command that writes a cluster-wide value is exempt as a whole, including the row of a user whose access
            // keys change.
            catalog::Kind::SetValues(set)
                if set.writes.iter().any(|write| write.is_cluster_value()) =>
            {
                return None;
            }
            catalog::Kind::SetValues(set) => set
                .writes
                .iter()
                .all(|write| write.kind.starts_with(IAM_KIND_PREFIX)),
            _ => false,
        };
        let growth = self
            .router
            .catalog()
            .read(|catalog| catalog.growth(command));
        let is_small_update = !growth.creates && growth.bytes <= SMALL_UPDATE_BYTES_MAX;
        let reserve = match (is_iam, growth.creates) {
            (true, true) => Some(Reserve::NewIdentities),
            (true, false) => Some(Reserve::IdentityUpdates),
            _ if self.quota_mode == QuotaMode::Reserve => Some(Reserve::Workers),
            _ => is_small_update.then_some(Reserve::SmallUpdates),
        };
        Some(QuotaCharge {
            account: growth.owner?,
            bytes: growth.bytes,
            reserve,
        })
    }
}
