//! Builds the command that claims messages, and reserves the memory for the messages that it may load.

use std::time::Duration;

use bytes::Bytes;
use levada_capacity::{Permit, Work};
use levada_engine::EncodedCommand;
use levada_engine::proto::{Receive, command};
use levada_router::{PartitionRoute, RouteError};
use levada_types::ResourceId;

use crate::broker::Queues;
use crate::model::ReceiveOptions;

/// A receive that is expected to return less needs no reservation.
const SMALL_RECEIVE_BYTES_MAX: u64 = 128 << 10;
/// A message exists in its block and in the leader's response.
const COPIES: u64 = 2;
/// How long a receive waits for memory before it is throttled.
const WAIT_MAX: Duration = Duration::from_secs(5);

impl Queues {
    pub(super) fn claim_command(
        &self,
        queue: ResourceId,
        version: u64,
        options: &ReceiveOptions,
    ) -> EncodedCommand {
        let receive = Receive {
            queue: queue.0,
            config_version: version,
            messages_max: options.messages_max,
            visibility_timeout_ms: options.visibility_timeout_ms,
            attempt: options
                .attempt
                .map(|a| Bytes::copy_from_slice(&a))
                .unwrap_or_default(),
            conserves_memory: self.router.must_conserve_memory(),
        };
        command::Kind::Receive(receive).into()
    }

    /// Waits for the memory that a receive takes if its messages have the average size of those in the local blocks.
    pub(super) async fn reserve_for_receive(
        &self,
        queue: ResourceId,
        route: &PartitionRoute,
        options: &ReceiveOptions,
    ) -> Result<Option<Permit>, RouteError> {
        let stored = self
            .router
            .records()
            .blocks
            .log_bytes(route.partition(), queue.0..=queue.0);
        let group = route.group().filter(|_| stored > SMALL_RECEIVE_BYTES_MAX);
        let Some(view) = group.and_then(|group| group.read(|partition| partition.queue(queue)))
        else {
            return Ok(None);
        };
        let count = view.counts.ready + view.counts.in_flight + view.counts.delayed;
        let largest = levada_types::limits::MESSAGE_BYTES_MAX as u64;
        let bytes = (stored / count.max(1)).min(largest)
            * view.counts.ready.min(options.messages_max.into());
        if bytes <= SMALL_RECEIVE_BYTES_MAX {
            return Ok(None);
        }
        let reads = self.router.memory().work(Work::Reads);
        let permit = reads
            .acquire_within(
                self.router.owner_of(queue),
                (COPIES * bytes) as usize,
                WAIT_MAX,
            )
            .await;
        permit.map(Some).ok_or(RouteError::Overloaded)
    }
}
