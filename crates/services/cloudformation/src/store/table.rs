//! Typed access to the groups of rows in the stack table.

use bytes::Bytes;
use levada_broker::{Precondition, PutResult, RouteError};
use levada_host::{Caller, Failure, Host};
use levada_types::{AccountId, boxed};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::stack_store::{StackStore, StackWrite};
use crate::model::StackId;
use crate::shapes::ErrorKind;

const PAGE_ROWS: usize = 1_000;
/// The stack table's limit for the size of a key.
const NAME_BYTES_MAX: usize = 1_024;

/// A group of rows that can be listed together.
#[derive(Clone)]
pub(crate) struct RowGroup(String);

impl RowGroup {
    /// Stacks by name, followed by deleted stacks by `~UUID`.
    pub(crate) fn stacks(owner: &Caller) -> Self {
        Self::regional("stacks", owner)
    }

    /// Stack ARNs by change set ARN.
    pub(crate) fn change_sets(owner: &Caller) -> Self {
        Self::regional("change-sets", owner)
    }

    /// Exports by name.
    pub(crate) fn exports(owner: &Caller) -> Self {
        Self::regional("exports", owner)
    }

    /// Locks on the names of resources that are being created or deleted.
    pub(crate) fn locks(account: AccountId) -> Self {
        Self(format!("locks/{account}"))
    }

    /// The sizes of stacks by UUID.
    pub(crate) fn usage(account: AccountId) -> Self {
        Self(format!("usage/{account}"))
    }

    /// The leases of all unfinished operations.
    pub(crate) fn leases() -> Self {
        Self("leases".to_owned())
    }

    /// Instances by token.
    pub(crate) fn instances(stack: &StackId) -> Self {
        Self(format!("instances/{}", stack.uuid))
    }

    /// Chunks of templates and change sets by `DIGEST/INDEX`.
    pub(crate) fn blobs(stack: &StackId) -> Self {
        Self(format!("blobs/{}", stack.uuid))
    }

    /// Events, newest first.
    pub(crate) fn events(stack: &StackId) -> Self {
        Self(format!("events/{}", stack.uuid))
    }

    /// An operation's unpublished notifications, oldest first.
    pub(crate) fn outbox(lease: &str) -> Self {
        Self(format!("outbox/{lease}"))
    }

    /// The responses of an operation's custom resources, by the secret in their URL.
    pub(crate) fn responses(lease: &str) -> Self {
        Self(format!("responses/{lease}"))
    }

    /// The names of the nested stacks that a client's operation has tried to create.
    pub(crate) fn children(lease: &str) -> Self {
        Self(format!("children/{lease}"))
    }

    fn regional(prefix: &str, owner: &Caller) -> Self {
        Self(format!("{prefix}/{}/{}", owner.account, owner.region))
    }

    pub(crate) fn write(
        &self,
        name: &str,
        value: Option<Bytes>,
        precondition: Precondition,
    ) -> StackWrite {
        StackWrite {
            kind: self.0.clone(),
            name: name.to_owned(),
            value,
            precondition,
        }
    }

    pub(crate) fn put(&self, name: &str, row: &impl Serialize) -> StackWrite {
        self.write(name, Some(encode(row)), Precondition::Any)
    }

    pub(crate) fn delete(&self, name: &str) -> StackWrite {
        self.write(name, None, Precondition::Any)
    }
}

pub(crate) fn encode(row: &impl Serialize) -> Bytes {
    // Rows have only string keys, so serialization cannot fail.
    serde_json::to_vec(row).unwrap_or_default().into()
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Failure> {
    serde_json::from_slice(bytes).map_err(|error| {
        RouteError::Unreadable(format!(
            "invalid row in the stack table at byte {}",
            error.column()
        ))
        .into()
    })
}

/// The condition that a row is still as it was read.
pub(crate) fn unchanged_precondition(read: Option<Bytes>) -> Precondition {
    read.map_or(Precondition::Absent, Precondition::Value)
}

#[derive(Clone)]
pub(crate) struct Store(pub(crate) StackStore);

impl Store {
    pub(crate) fn new(host: &Host) -> Self {
        Self(StackStore(host.broker().clone()))
    }

    pub(crate) async fn get(&self, group: &RowGroup, name: &str) -> Result<Option<Bytes>, Failure> {
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) {
            return Ok(None);
        }
        Ok(self.0.get(&group.0, name).await?)
    }

    pub(crate) async fn page(
        &self,
        group: &RowGroup,
        after: Option<&str>,
        max: usize,
    ) -> Result<Vec<(String, Bytes)>, Failure> {
        Ok(self.0.page(&group.0, after, max).await?)
    }

    /// One page of a listing, and the token of the next page if there is one.
    pub(crate) async fn response_page(
        &self,
        group: &RowGroup,
        token: Option<&str>,
    ) -> Result<(Vec<(String, Bytes)>, Option<String>), Failure> {
        let rows = self.page(group, token, PAGE_ROWS).await?;
        let last = rows.last().map(|(name, _)| name.clone());
        let has_more = last.is_some() && !self.page(group, last.as_deref(), 1).await?.is_empty();
        Ok((rows, last.filter(|_| has_more)))
    }

    #[boxed]
    pub(crate) async fn all(&self, group: &RowGroup) -> Result<Vec<(String, Bytes)>, Failure> {
        let mut rows: Vec<(String, Bytes)> = Vec::new();
        loop {
            let after = rows.last().map(|(name, _)| name.as_str());
            let page = self.page(group, after, PAGE_ROWS).await?;
            if page.is_empty() {
                return Ok(rows);
            }
            rows.extend(page);
        }
    }

    /// Applies a transaction. Returns false if one of its conditions failed.
    pub(crate) async fn commit(&self, writes: &[StackWrite]) -> Result<bool, Failure> {
        match self.0.write(writes).await? {
            PutResult::Done => Ok(true),
            PutResult::Changed => Ok(false),
            PutResult::Full => Err(ErrorKind::LimitExceeded
                .error("The cluster's stack table is full. Delete unused stacks and change sets.")
                .into()),
        }
    }

    /// Deletes all rows of a group.
    #[boxed]
    pub(crate) async fn clear(&self, group: &RowGroup) -> Result<(), Failure> {
        loop {
            let page = self.page(group, None, PAGE_ROWS).await?;
            if page.is_empty() {
                return Ok(());
            }
            let writes: Vec<_> = page.iter().map(|(name, _)| group.delete(name)).collect();
            self.commit(&writes).await?;
        }
    }
}
