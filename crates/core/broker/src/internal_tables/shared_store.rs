//! The shared store: small values that all nodes share and find by name, such as certificates and the endpoints of
//! phones. Its methods and its table are called "shelf".
//!
//! Values are kept by kind and name, and replaced as a whole. Reads return what the leader has.

use bytes::Bytes;
use levada_router::RouteError;
use levada_types::boxed;

use super::table::{Before, InternalTable, InternalWrite, PutResult};
use crate::broker::Broker;

const TABLE_NAME: &str = "shelf";

impl Broker {
    /// The value of that name, if there is one.
    #[boxed]
    pub async fn get_shared(&self, kind: &str, name: &str) -> Result<Option<Bytes>, RouteError> {
        match InternalTable::open(self, TABLE_NAME).await? {
            Some(table) => table.get(kind, name).await,
            None => Ok(None),
        }
    }

    /// Stores a value in place of what is there, if `before` holds.
    #[boxed]
    pub async fn put_shared(
        &self,
        kind: &str,
        name: &str,
        value: Bytes,
        before: &Before,
    ) -> Result<PutResult, RouteError> {
        let table = InternalTable::open_or_create(self, TABLE_NAME).await?;
        let change = InternalWrite {
            kind,
            name,
            value: Some(value),
            before: before.clone(),
        };
        table.write(vec![change]).await
    }

    /// Removes a value. One that is not there is no error.
    #[boxed]
    pub async fn remove_shared(&self, kind: &str, name: &str) -> Result<(), RouteError> {
        let Some(table) = InternalTable::open(self, TABLE_NAME).await? else {
            return Ok(());
        };
        let change = InternalWrite {
            kind,
            name,
            value: None,
            before: Before::Anything,
        };
        table.write(vec![change]).await.map(drop)
    }

    /// Up to `max` values of a kind whose names follow `after`, by name.
    #[boxed]
    pub async fn list_shared(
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
