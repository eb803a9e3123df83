//! The shared store: an internal table for small values of any service, such as certificates and mobile push endpoints.
//!
//! Values are addressed by kind and name, and replaced as a whole. Reads go to the leader.

use bytes::Bytes;
use levada_router::RouteError;
use levada_types::boxed;

use super::table::{InternalTable, InternalWrite, Precondition, PutResult};
use crate::broker::SharedStore;

const TABLE_NAME: &str = "shelf";

impl SharedStore {
    /// Reads a value from the shared store.
    #[boxed]
    pub async fn get(&self, kind: &str, name: &str) -> Result<Option<Bytes>, RouteError> {
        match InternalTable::open(self, TABLE_NAME).await? {
            Some(table) => table.get(kind, name).await,
            None => Ok(None),
        }
    }

    /// Creates or replaces a value, if the precondition holds.
    #[boxed]
    pub async fn put(
        &self,
        kind: &str,
        name: &str,
        value: Bytes,
        precondition: &Precondition,
    ) -> Result<PutResult, RouteError> {
        let table = InternalTable::open_or_create(self, TABLE_NAME).await?;
        let change = InternalWrite {
            kind,
            name,
            value: Some(value),
            precondition: precondition.clone(),
        };
        table.write(vec![change]).await
    }

    /// Deletes a value. It succeeds if the value does not exist.
    #[boxed]
    pub async fn remove(&self, kind: &str, name: &str) -> Result<(), RouteError> {
        let Some(table) = InternalTable::open(self, TABLE_NAME).await? else {
            return Ok(());
        };
        let change = InternalWrite {
            kind,
            name,
            value: None,
            precondition: Precondition::Any,
        };
        table.write(vec![change]).await.map(drop)
    }

    /// Lists up to `max` values of a kind whose names follow `after`, ordered by name.
    #[boxed]
    pub async fn list(
        &self,
        kind: &str,
        after: Option<&str>,
        max: usize,
    ) -> Result<Vec<(String, Bytes)>, RouteError> {
        match InternalTable::open(self, TABLE_NAME).await? {
            Some(table) => table.page(kind, after, max).await,
            None => Ok(Vec::new()),
        }
    }
}
