//! Deletes or moves messages by position, without receiving them.

use levada_engine::proto::{Removal, RemoveMessages, command, outcome};
use levada_router::RouteError;
use levada_types::{PartitionId, boxed};

use crate::broker::Queues;
use crate::model::Queue;

impl Queues {
    /// Deletes or moves ready messages of one partition atomically, and returns how many were still ready.
    ///
    /// # Errors
    /// The partition is unavailable.
    #[boxed]
    pub async fn remove_messages(
        &self,
        queue: &Queue,
        partition: PartitionId,
        removals: Vec<Removal>,
    ) -> Result<u32, RouteError> {
        let kind = command::Kind::RemoveMessages(RemoveMessages {
            queue: queue.id.0,
            removals,
        });
        match self.propose_to_queue(queue, partition, kind).await? {
            outcome::Kind::MoveOut(out) => Ok(out.moved),
            _ => Err(RouteError::Unavailable),
        }
    }
}
