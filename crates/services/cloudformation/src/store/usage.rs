//! Limits each account's share of the stack table.

use std::cmp::Reverse;

use levada_host::Failure;
use levada_types::AccountId;
use serde::{Deserialize, Serialize};

use super::table::{RowGroup, Store, decode};
use crate::limits::{ACCOUNT_BYTES_MAX, DELETED_STACKS_MAX, EVENTS_MAX, STACKS_MAX};
use crate::model::{Stack, StackId};
use crate::shapes::ErrorKind;

/// The estimated size of an event.
const EVENT_BYTES: usize = 1_024;
const DELETED_BYTES_MAX: usize = ACCOUNT_BYTES_MAX / 8;

#[derive(Serialize, Deserialize)]
pub(super) struct Usage {
    stack: StackId,
    bytes: usize,
    deleted_ms: Option<u64>,
}

impl Usage {
    pub(super) fn new(stack: &Stack, row_and_blob_bytes: usize, event_count: u64) -> Self {
        Self {
            stack: stack.id.clone(),
            bytes: row_and_blob_bytes
                + stack.deployment.resource_bytes
                + event_count.min(EVENTS_MAX) as usize * EVENT_BYTES,
            deleted_ms: stack.deleted_ms.filter(|_| stack.is_deleted()),
        }
    }
}

impl Store {
    async fn usage(&self, account: AccountId) -> Result<Vec<Usage>, Failure> {
        self.all(&RowGroup::usage(account))
            .await?
            .iter()
            .map(|(_, bytes)| decode(bytes))
            .collect()
    }

    /// Checks that a new or existing stack may store `bytes` more.
    pub(crate) async fn check_quota(&self, stack: &StackId, bytes: usize) -> Result<(), Failure> {
        let mut usage = self.usage(stack.account).await?;
        usage.retain(|row| row.deleted_ms.is_none());
        let other_stacks = usage.iter().filter(|row| row.stack != *stack).count();
        if other_stacks >= STACKS_MAX
            || bytes + usage.iter().map(|row| row.bytes).sum::<usize>() > ACCOUNT_BYTES_MAX
        {
            let message = format!(
                "An account can have {STACKS_MAX} stacks with {} MiB of templates, resources and events. Delete unused stacks and change sets.",
                ACCOUNT_BYTES_MAX >> 20
            );
            return Err(ErrorKind::LimitExceeded.error(message).into());
        }
        Ok(())
    }

    pub(super) async fn excess_deleted_stacks(
        &self,
        account: AccountId,
    ) -> Result<Vec<StackId>, Failure> {
        let mut usage = self.usage(account).await?;
        usage.retain(|row| row.deleted_ms.is_some());
        usage.sort_by_key(|row| Reverse(row.deleted_ms));
        let (mut excess, mut newer_bytes) = (Vec::new(), 0);
        for (newer_count, row) in usage.into_iter().enumerate() {
            if newer_count >= DELETED_STACKS_MAX || newer_bytes > DELETED_BYTES_MAX {
                excess.push(row.stack);
            }
            newer_bytes += row.bytes;
        }
        Ok(excess)
    }
}
