//! The shared store: small values that all nodes share and find by name, such as certificates and the endpoints of
//! phones. Its methods and its table are called "shelf".
//!
//! Values are kept by kind and name, and replaced as a whole. Reads return what the leader has.

use bytes::Bytes;
use levada_router::RouteError;
use levada_types::boxed;

use crate::broker::Broker;
use crate::internal_tables::table::{self as own, Before, Change, OwnTable, Put};

const STORE: OwnTable = OwnTable("shelf");

impl Broker {
    /// The value of that name, if there is one.
    #[boxed]
    pub async fn get_shared(&self, kind: &str, name: &str) -> Result<Option<Bytes>, RouteError> {
        match STORE.find(self).await? {
            Some(table) => own::get(self, table, kind, name).await,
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
    ) -> Result<Put, RouteError> {
        let table = STORE.make(self).await?;
        let change = Change {
            kind,
            name,
            value: Some(value),
            before: before.clone(),
        };
        own::write(self, &table, vec![change]).await
    }

    /// Removes a value. One that is not there is no error.
    #[boxed]
    pub async fn remove_shared(&self, kind: &str, name: &str) -> Result<(), RouteError> {
        let Some(table) = STORE.find(self).await? else {
            return Ok(());
        };
        let change = Change {
            kind,
            name,
            value: None,
            before: Before::Anything,
        };
        own::write(self, &table, vec![change]).await.map(drop)
    }

    /// Up to `max` values of a kind whose names follow `after`, by name.
    #[boxed]
    pub async fn list_shared(
        &self,
        kind: &str,
        after: Option<&str>,
        max: usize,
    ) -> Result<Vec<(String, Bytes)>, RouteError> {
        match STORE.find(self).await? {
            Some(table) => own::page(self, &table, kind, after, max).await,
            None => Ok(Vec::new()),
        }
    }
}
