//! Enforces the `metadata_bytes` quota (ADR 64) and the memory limit. Every change that the broker makes to the catalog passes through here.

use levada_capacity::Demand;
use levada_engine::IAM_KIND_PREFIX;
use levada_engine::proto::{catalog, catalog_outcome};
use levada_router::{CatalogResult, RouteError};
use levada_types::limits::{METADATA_BYTES_DEFAULT, overdraft_limit};
use levada_types::{AccountId, PartitionId, boxed};

use crate::broker::Broker;
use crate::state::metadata_quota::{ConfiguredQuota, QuotaMode, State};

/// An update that adds at most this many bytes may use the overdraft, because disabling or stopping a resource can
/// enlarge its row.
const SMALL_UPDATE_BYTES_MAX: u64 = 4 * 1024;

/// An account's metadata usage.
#[derive(Clone, Copy, Debug)]
pub struct MetadataStatus {
    /// The estimated memory use on each node.
    pub bytes: u64,
    /// The number of the account's catalog changes that this node has rejected because of the quota.
    pub rejected: u64,
}

/// What a change adds to an account's metadata.
#[derive(Clone, Copy)]
struct Charge {
    account: AccountId,
    bytes: u64,
    /// Whether an administrator may need the change in a full account.
    is_essential: bool,
}

/// The quota that is reserved for a change in flight.
struct Reservation<'a>(&'a State, Charge);

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.0.ledger().release(self.1.account, self.1.bytes);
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

    /// Changes the catalog, unless that would exceed the account's quota or a node's memory.
    #[boxed]
    pub(crate) async fn change_catalog(
        &self,
        command: catalog::Kind,
    ) -> CatalogResult<catalog_outcome::Kind> {
        let _reservation = match self.reserve_metadata(&command) {
            Err(RouteError::MetadataQuota(_)) => {
                // Another node may have just freed quota by deleting resources, so check again with a current catalog.
                self.catch_up_catalog().await?;
                self.reserve_metadata(&command).inspect_err(|error| {
                    if let RouteError::MetadataQuota(account) = error {
                        self.state.metadata.ledger().count_rejection(*account);
                    }
                })
            }
            reserved => reserved,
        }?;
        self.router.change_catalog(command).await
    }

    /// Like [`Self::change_catalog`], for a change without a result.
    pub(crate) async fn update_catalog(&self, command: catalog::Kind) -> CatalogResult<()> {
        Ok(self.change_catalog(command).await?.map(drop))
    }

    fn reserve_metadata(
        &self,
        command: &catalog::Kind,
    ) -> Result<Option<Reservation<'_>>, RouteError> {
        let Some(
            charge @ Charge {
                account,
                bytes,
                is_essential,
            },
        ) = self.charge_for(command)
        else {
            return Ok(None);
        };
        let demand = if is_essential {
            Demand::Essential
        } else {
            Demand::New(Some(account))
        };
        self.router.check_memory(PartitionId::CATALOG, demand)?;
        let state = &self.state.metadata;
        let configured = state
            .configured
            .get()
            .and_then(|configured| configured(account));
        let quota = configured.unwrap_or(METADATA_BYTES_DEFAULT);
        let limit = if is_essential {
            overdraft_limit(quota)
        } else {
            quota
        };
        // Usage is read under the ledger's lock. Otherwise a change that completes meanwhile could be counted neither
        // as in flight nor as usage.
        let mut ledger = state.ledger();
        if !ledger.try_reserve(
            account,
            bytes,
            limit.saturating_sub(self.metadata_bytes(account)),
        ) {
            return Err(RouteError::MetadataQuota(account));
        }
        Ok(Some(Reservation(state, charge)))
    }

    /// What a command would add, or `None` if it adds nothing or is exempt.
    fn charge_for(&self, command: &catalog::Kind) -> Option<Charge> {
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
        let bytes = u64::try_from(growth.bytes)
            .ok()
            .filter(|bytes| *bytes > 0)?;
        Some(Charge {
            account: growth.owner?,
            bytes,
            is_essential: !growth.creates && (is_iam || bytes <= SMALL_UPDATE_BYTES_MAX),
        })
    }
}
