//! Lambda's rows in the catalog.
//!
//! Nodes of other versions read the same JSON, so a new field needs a default and a renamed one keeps its serde name.
//! Members of AWS's API are stored as the shapes in `model.toml`, which drop malformed values instead of failing the
//! row.

pub(crate) mod function;
pub(crate) mod host_lease;
pub(crate) mod layer;
pub(crate) mod mapping;
pub(crate) mod mapping_index;
pub(crate) mod name;
pub(crate) mod policy;
pub(crate) mod signing;
pub(crate) mod version;

use levada_broker::{Broker, Document, RouteError};
use levada_types::{AccountId, Region};

/// The rows of an account in a region, ordered by name.
pub(crate) fn rows_in<T: Document>(broker: &Broker, account: AccountId, region: &Region) -> Vec<T> {
    rows_under(broker, &format!("{account}/{region}"))
}

/// The rows named `parent/…`, ordered by name.
pub(crate) fn rows_under<T: Document>(broker: &Broker, parent: &dyn std::fmt::Display) -> Vec<T> {
    let rows = broker.catalog().documents(&format!("{parent}/"));
    rows.into_iter().map(|(_, row)| row).collect()
}

/// Looks something up in the local catalog, and again after catching up with the leader if it is missing.
pub(crate) async fn lookup<T>(
    broker: &Broker,
    find: impl Fn() -> Option<T>,
) -> Result<Option<T>, RouteError> {
    if let Some(found) = find() {
        return Ok(Some(found));
    }
    broker.catch_up_catalog().await?;
    Ok(find())
}
