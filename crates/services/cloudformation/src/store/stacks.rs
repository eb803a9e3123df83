//! Reads stacks, and derives the transaction that stores a change of one.

use std::collections::BTreeSet;

use bytes::Bytes;
use levada_broker::{Precondition, RouteError};
use levada_host::{Caller, Failure};
use levada_types::boxed;
use serde::{Deserialize, Serialize};

use super::stack_store::StackWrite;
use super::table::{RowGroup, Store, decode, encode, unchanged_precondition};
use super::usage::Usage;
use crate::model::{Blob, Deployment, Instance, Stack, StackId};

const CHUNK_BYTES: usize = 256 * 1024;
/// The key prefix of deleted stacks. It sorts after every stack name.
const DELETED_PREFIX: char = '~';

/// A stack as it was read.
pub(crate) struct StoredStack {
    pub(crate) stack: Stack,
    /// The row as it was read, for a conditional write. `None` for a stack that is not stored yet.
    pub(crate) bytes: Option<Bytes>,
}

/// The right to execute an operation. The row exists until the operation has finished and published its events.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Lease {
    pub(crate) stack: StackId,
    pub(crate) operation: u64,
    pub(crate) node: u64,
    /// The lease's version, which increases with every write by its holder.
    pub(crate) version: u64,
    /// The stack's nesting depth.
    #[serde(default)]
    pub(crate) depth: u32,
}

pub(crate) fn lease_key(stack: &StackId, operation: u64) -> String {
    format!("{}.{operation}", stack.uuid)
}

fn deleted_key(id: &StackId) -> String {
    format!("{DELETED_PREFIX}{}", id.uuid)
}

fn blobs(stack: &Stack) -> BTreeSet<&Blob> {
    let of_change_sets = stack
        .change_sets
        .iter()
        .flat_map(|set| set.templates.iter().chain([&set.detail]));
    stack
        .deployments()
        .flat_map(Deployment::blobs)
        .chain(of_change_sets)
        .collect()
}

fn chunk_names(blob: &Blob) -> Vec<String> {
    (0..blob.bytes.div_ceil(CHUNK_BYTES))
        .map(|index| format!("{}/{index}", blob.digest))
        .collect()
}

impl Store {
    /// Finds a stack in the caller's account and region. A deleted stack is found only by its ARN.
    #[boxed]
    pub(crate) async fn find(
        &self,
        caller: &Caller,
        name_or_arn: &str,
    ) -> Result<Option<StoredStack>, Failure> {
        let id = StackId::parse(name_or_arn);
        let keys = id.as_ref().map_or_else(
            || vec![name_or_arn.to_owned()],
            |id| vec![id.name.clone(), deleted_key(id)],
        );
        for key in keys {
            if let Some(bytes) = self.get(&RowGroup::stacks(caller), &key).await? {
                let stack: Stack = decode(&bytes)?;
                if id
                    .as_ref()
                    .map_or(stack.id.name == key, |id| *id == stack.id)
                {
                    return Ok(Some(StoredStack {
                        stack,
                        bytes: Some(bytes),
                    }));
                }
            }
        }
        Ok(None)
    }

    /// One page of the caller's stacks, and the token of the next page.
    #[boxed]
    pub(crate) async fn list(
        &self,
        caller: &Caller,
        token: Option<&str>,
        includes_deleted: bool,
    ) -> Result<(Vec<Stack>, Option<String>), Failure> {
        let (rows, next) = self.response_page(&RowGroup::stacks(caller), token).await?;
        let is_included = |key: &String| includes_deleted || !key.starts_with(DELETED_PREFIX);
        let stacks = rows
            .iter()
            .filter(|(key, _)| is_included(key))
            .map(|(_, bytes)| decode(bytes));
        Ok((stacks.collect::<Result<_, _>>()?, next.filter(is_included)))
    }

    pub(crate) async fn reload(&self, id: &StackId) -> Result<Option<StoredStack>, Failure> {
        self.find(&id.owner(), &id.arn()).await
    }

    pub(crate) async fn instances(&self, stack: &StackId) -> Result<Vec<Instance>, Failure> {
        self.all(&RowGroup::instances(stack))
            .await?
            .iter()
            .map(|(_, bytes)| decode(bytes))
            .collect()
    }

    #[boxed]
    pub(crate) async fn text(&self, stack: &StackId, blob: &Blob) -> Result<String, Failure> {
        let mut bytes = Vec::with_capacity(blob.bytes);
        for name in chunk_names(blob) {
            // A missing chunk means that the stack has changed since it was read, so the client should retry.
            bytes.extend_from_slice(
                &self
                    .get(&RowGroup::blobs(stack), &name)
                    .await?
                    .ok_or(RouteError::Unavailable)?,
            );
        }
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// The writes that replace a stack's row and update the rows derived from it. `texts` contains the content of new blobs.
    ///
    /// Fails with a validation error if the change conflicts with the exports or imports of another stack.
    #[boxed]
    pub(crate) async fn writes(
        &self,
        old: &StoredStack,
        new: &Stack,
        texts: &[String],
    ) -> Result<Vec<StackWrite>, Failure> {
        let (id, owner, row) = (&new.id, new.id.owner(), encode(new));
        let mut writes = self.export_writes(&old.stack, new).await?;
        let event_count = self.event_count(id).await?;

        let (old_blobs, new_blobs) = (blobs(&old.stack), blobs(new));
        for blob in old_blobs.difference(&new_blobs) {
            writes.extend(
                chunk_names(blob)
                    .iter()
                    .map(|name| RowGroup::blobs(id).delete(name)),
            );
        }
        for text in texts {
            let blob = Blob::from_text(text);
            if new_blobs.contains(&blob) && !old_blobs.contains(&blob) {
                for (name, chunk) in chunk_names(&blob)
                    .iter()
                    .zip(text.as_bytes().chunks(CHUNK_BYTES))
                {
                    writes.push(RowGroup::blobs(id).write(
                        name,
                        Some(Bytes::copy_from_slice(chunk)),
                        Precondition::Any,
                    ));
                }
            }
        }
        let bytes = row.len() + new_blobs.iter().map(|blob| blob.bytes).sum::<usize>();
        writes
            .push(RowGroup::usage(id.account).put(&id.uuid, &Usage::new(new, bytes, event_count)));

        let [old_sets, new_sets] = [&old.stack, new]
            .map(|stack| BTreeSet::from_iter(stack.change_sets.iter().map(|set| &set.arn)));
        let index = RowGroup::change_sets(&owner);
        writes.extend(old_sets.difference(&new_sets).map(|arn| index.delete(arn)));
        writes.extend(new_sets.difference(&old_sets).map(|arn| index.put(arn, id)));

        if new.operation.number != old.stack.operation.number {
            let lease = Lease {
                stack: id.clone(),
                operation: new.operation.number,
                node: self.0.node().0,
                version: 0,
                depth: new.depth(),
            };
            writes.push(RowGroup::leases().put(&lease_key(id, lease.operation), &lease));
        }
        let stacks = RowGroup::stacks(&owner);
        if new.is_deleted() {
            writes.push(stacks.put(&deleted_key(id), new));
        }
        writes.push(stacks.write(
            &id.name,
            (!new.is_deleted()).then_some(row),
            unchanged_precondition(old.bytes.clone()),
        ));
        Ok(writes)
    }

    /// Removes the history of an account's oldest deleted stacks.
    #[boxed]
    pub(crate) async fn purge_deleted(&self, owner: &Caller) -> Result<(), Failure> {
        for id in self.excess_deleted_stacks(owner.account).await? {
            self.commit(&[RowGroup::stacks(&id.owner()).delete(&deleted_key(&id))])
                .await?;
            for group in [
                RowGroup::events(&id),
                RowGroup::instances(&id),
                RowGroup::blobs(&id),
            ] {
                self.clear(&group).await?;
            }
            self.commit(&[RowGroup::usage(id.account).delete(&id.uuid)])
                .await?;
        }
        Ok(())
    }
}
