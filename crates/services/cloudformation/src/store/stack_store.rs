//! The internal table of CloudFormation: values by kind and name, with atomic conditional writes. Reads go to the leader.

use bytes::Bytes;
use levada_broker::{Broker, InternalTable, InternalWrite, Precondition, PutResult, RouteError};
use levada_types::{NodeId, boxed};

const TABLE_NAME: &str = "stacks";

/// The table that stores stacks.
#[derive(Clone)]
pub(crate) struct StackStore(pub(crate) Broker);

/// One write of a transaction.
#[derive(Clone, Debug)]
pub(crate) struct StackWrite {
    /// The value's type. Values of one kind can be listed together.
    pub(crate) kind: String,
    /// The value's key within its `kind`.
    pub(crate) name: String,
    /// `None` deletes the value.
    pub(crate) value: Option<Bytes>,
    /// The condition on the stored value.
    pub(crate) precondition: Precondition,
}

impl StackStore {
    /// This node's ID, for leases.
    pub(crate) fn node(&self) -> NodeId {
        self.0.node()
    }

    /// Whether the local catalog has the table, which the first write creates.
    pub(crate) fn exists(&self) -> bool {
        InternalTable::exists(&self.0, TABLE_NAME)
    }

    /// Reads a value.
    #[boxed]
    pub(crate) async fn get(&self, kind: &str, name: &str) -> Result<Option<Bytes>, RouteError> {
        match InternalTable::open(&self.0, TABLE_NAME).await? {
            Some(table) => table.get(kind, name).await,
            None => Ok(None),
        }
    }

    /// Reads up to `max` values whose names follow `after`; fewer if they are large.
    #[boxed]
    pub(crate) async fn page(
        &self,
        kind: &str,
        after: Option<&str>,
        max: usize,
    ) -> Result<Vec<(String, Bytes)>, RouteError> {
        match InternalTable::open(&self.0, TABLE_NAME).await? {
            Some(table) => table.page(kind, after, max).await,
            None => Ok(Vec::new()),
        }
    }

    /// Applies all writes or none.
    #[boxed]
    pub(crate) async fn write(&self, writes: &[StackWrite]) -> Result<PutResult, RouteError> {
        let table = InternalTable::open_or_create(&self.0, TABLE_NAME).await?;
        let mut changes = Vec::with_capacity(writes.len());
        for write in writes {
            changes.push(InternalWrite {
                kind: &write.kind,
                name: &write.name,
                value: write.value.clone(),
                precondition: write.precondition.clone(),
            });
        }
        table.write(changes).await
    }
}
