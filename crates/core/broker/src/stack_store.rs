//! The internal table of CloudFormation: values by kind and name, with atomic conditional writes. Reads go to the leader.

use bytes::Bytes;
use levada_router::RouteError;
use levada_types::{NodeId, boxed};

use crate::broker::Broker;
use crate::internal_tables::table::{self as own, Before, Change, OwnTable, Put};

const TABLE: OwnTable = OwnTable("stacks");

/// The table that stores stacks.
#[derive(Clone)]
pub struct StackStore(pub Broker);

/// One write of a transaction.
#[derive(Clone, Debug)]
pub struct StackWrite {
    /// The group of values that can be listed together.
    pub kind: String,
    /// The key within that group.
    pub name: String,
    /// `None` deletes the value.
    pub value: Option<Bytes>,
    /// The condition on the stored value.
    pub before: Before,
}

impl StackStore {
    /// This node's ID, for leases.
    pub fn node(&self) -> NodeId {
        self.0.router.node()
    }

    /// Whether the local catalog has the table, which the first write creates.
    pub fn exists(&self) -> bool {
        TABLE.is_known(&self.0)
    }

    /// Reads a value.
    #[boxed]
    pub async fn get(&self, kind: &str, name: &str) -> Result<Option<Bytes>, RouteError> {
        match TABLE.find(&self.0).await? {
            Some(table) => own::get(&self.0, table, kind, name).await,
            None => Ok(None),
        }
    }

    /// Reads up to `max` values whose names follow `after`; fewer if they are large.
    #[boxed]
    pub async fn page(
        &self,
        kind: &str,
        after: Option<&str>,
        max: usize,
    ) -> Result<Vec<(String, Bytes)>, RouteError> {
        match TABLE.find(&self.0).await? {
            Some(table) => own::page(&self.0, &table, kind, after, max).await,
            None => Ok(Vec::new()),
        }
    }

    /// Applies all writes or none.
    #[boxed]
    pub async fn write(&self, writes: &[StackWrite]) -> Result<Put, RouteError> {
        let table = TABLE.make(&self.0).await?;
        let mut changes = Vec::with_capacity(writes.len());
        for write in writes {
            changes.push(Change {
                kind: &write.kind,
                name: &write.name,
                value: write.value.clone(),
                before: write.before.clone(),
            });
        }
        own::write(&self.0, &table, changes).await
    }
}
