//! The handle through which a processor records its progress.

use tokio::sync::{mpsc, oneshot};

use super::lease::Change;
use super::renewer::{LeaseLost, LeaseRequest};
use crate::position::{Checkpoint, Position};

/// Writes a shard's checkpoint for its processor.
#[derive(Debug)]
pub struct Checkpointer {
    requests: mpsc::Sender<LeaseRequest>,
    written: Checkpoint,
    /// The last user record delivered to the processor.
    given: Option<Position>,
}

/// Why a checkpoint was not written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CheckpointError {
    /// The lease was lost. Another worker resumes from the last stored checkpoint.
    #[error(transparent)]
    LeaseLost(#[from] LeaseLost),
    /// The position is before the stored checkpoint, or after the last record delivered to the
    /// processor.
    #[error(
        "cannot checkpoint at {requested}: the position must be between the last checkpoint \
         ({written}) and the last delivered record"
    )]
    OutOfRange {
        /// The requested position.
        requested: Position,
        /// The last stored checkpoint.
        written: String,
    },
}

impl Checkpointer {
    pub(crate) fn new(requests: mpsc::Sender<LeaseRequest>, written: Checkpoint) -> Self {
        Self {
            requests,
            written,
            given: None,
        }
    }

    /// Marks all records delivered so far as processed. Does nothing if there are no new records.
    pub async fn checkpoint(&mut self) -> Result<(), CheckpointError> {
        match self.given.clone() {
            Some(last) => self.checkpoint_at(&last).await,
            None => Ok(()),
        }
    }

    /// Marks all user records up to and including `position` as processed. The position may be
    /// inside an aggregated record.
    ///
    /// Fails if the lease was lost. In that case another worker resumes from the previous
    /// checkpoint.
    pub async fn checkpoint_at(&mut self, position: &Position) -> Result<(), CheckpointError> {
        let desired = Checkpoint::At(position.clone());
        if self.written == desired {
            return Ok(());
        }
        let given = self.given.as_ref().is_some_and(|given| position <= given);
        if !given || self.written.covers(position) {
            return Err(CheckpointError::OutOfRange {
                requested: position.clone(),
                written: self.written.word().to_owned(),
            });
        }
        self.write(Change::Checkpoint(desired)).await?;
        Ok(())
    }

    /// The last stored checkpoint.
    pub fn written(&self) -> &Checkpoint {
        &self.written
    }

    /// Resets the state for a new processor: records delivered to its predecessor do not count as processed.
    pub(crate) fn begin(&mut self) {
        self.given = None;
    }

    pub(crate) fn give(&mut self, position: Position) {
        self.given = Some(position);
    }

    pub(crate) async fn write(&mut self, change: Change) -> Result<(), LeaseLost> {
        let (reply, response) = oneshot::channel();
        let sent = self.requests.send(LeaseRequest::Write(change, reply)).await;
        sent.map_err(|_| LeaseLost)?;
        self.written = response.await.map_err(|_| LeaseLost)??;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::ASKS_MAX;
    use crate::position::SequenceNumber;

    fn at(sub_sequence_number: u64) -> Position {
        Position {
            sequence_number: SequenceNumber::parse("5").unwrap(),
            sub_sequence_number,
        }
    }

    /// Acknowledges every checkpoint request as written.
    async fn obedient(mut requests: mpsc::Receiver<LeaseRequest>) -> Vec<Change> {
        let mut written = Vec::new();
        while let Some(LeaseRequest::Write(change, reply)) = requests.recv().await {
            if let Change::Checkpoint(checkpoint) = &change {
                reply.send(Ok(checkpoint.clone())).unwrap();
            }
            written.push(change);
        }
        written
    }

    #[tokio::test]
    async fn checkpoint_covers_only_delivered_records_and_never_moves_back() {
        let (requests, inbox) = mpsc::channel(ASKS_MAX);
        let renewer = tokio::spawn(obedient(inbox));
        let mut checkpointer = Checkpointer::new(requests, Checkpoint::TrimHorizon);
        checkpointer.checkpoint().await.unwrap();
        assert!(
            checkpointer.checkpoint_at(&at(0)).await.is_err(),
            "nothing was given"
        );
        checkpointer.give(at(3));
        checkpointer.checkpoint_at(&at(2)).await.unwrap();
        assert!(
            checkpointer.checkpoint_at(&at(1)).await.is_err(),
            "that is done"
        );
        assert!(
            checkpointer.checkpoint_at(&at(4)).await.is_err(),
            "that was not given"
        );
        checkpointer.checkpoint().await.unwrap();
        checkpointer.checkpoint().await.unwrap();
        assert_eq!(checkpointer.written(), &Checkpoint::At(at(3)));
        drop(checkpointer);
        let written = renewer.await.unwrap();
        let desired = [at(2), at(3)].map(|at| Change::Checkpoint(Checkpoint::At(at)));
        assert_eq!(written, desired);
    }

    #[tokio::test]
    async fn records_delivered_to_failed_processor_are_not_checkpointed() {
        let (requests, inbox) = mpsc::channel(ASKS_MAX);
        let renewer = tokio::spawn(obedient(inbox));
        let mut checkpointer = Checkpointer::new(requests, Checkpoint::TrimHorizon);
        checkpointer.give(at(3));
        checkpointer.begin();
        checkpointer.checkpoint().await.unwrap();
        assert!(checkpointer.checkpoint_at(&at(3)).await.is_err());
        drop(checkpointer);
        assert_eq!(renewer.await.unwrap(), []);
    }

    #[tokio::test]
    async fn checkpoint_after_renewal_task_exits_returns_lease_lost() {
        let (requests, inbox) = mpsc::channel(ASKS_MAX);
        drop(inbox);
        let mut checkpointer = Checkpointer::new(requests, Checkpoint::TrimHorizon);
        checkpointer.give(at(0));
        let error = checkpointer.checkpoint().await.unwrap_err();
        assert_eq!(error, CheckpointError::LeaseLost(LeaseLost));
    }
}
