//! Sends a snapshot: the IDs of its pages and blocks, and then those that the peer lacks.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use levada_rpc::Class;
use openraft::raft::SnapshotResponse;
use prost::Message as _;

use super::{Connection, RpcError, block_id_from_proto, block_name, invalid_response, method};
use crate::codec::{self, Vote};
use crate::config::TypeConfig;
use crate::proto;
use crate::snapshot::{CapturedState, PartitionSnapshot, RaftSnapshot};

/// A snapshot chunk is sent once it reaches this size.
const SNAPSHOT_CHUNK_BYTES: usize = 1024 * 1024;
/// Timeout for one snapshot chunk. After a timeout the transfer is abandoned, and retried later.
const SNAPSHOT_CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// While the peer reads its pages or installs a snapshot, progress is reported at this interval, so that the leader does
/// not remove the learner as stalled.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The chunk that is being filled.
struct Sender<'a> {
    connection: &'a Connection,
    state: Arc<CapturedState>,
    chunk: proto::SnapshotChunk,
    bytes: usize,
}

impl Connection {
    async fn call_bulk<M: prost::Message + Default>(
        &self,
        method: u32,
        body: Vec<u8>,
    ) -> Result<M, RpcError> {
        let reply = self
            .call(Class::Bulk, method, body.into(), SNAPSHOT_CALL_TIMEOUT)
            .await?;
        self.snapshot_chunks_sent.fetch_add(1, Ordering::Relaxed);
        codec::decode(reply, "snapshot reply").map_err(invalid_response)
    }

    async fn with_progress<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            if let Ok(result) = tokio::time::timeout(PROGRESS_INTERVAL, &mut work).await {
                return result;
            }
            self.snapshot_chunks_sent.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(super) async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: RaftSnapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, RpcError> {
        let (meta, PartitionSnapshot::Outgoing(state)) = (snapshot.meta, snapshot.snapshot) else {
            return Err(invalid_response(io::Error::other(
                "the snapshot has no data",
            )));
        };
        // The last log index serves as the transfer ID, because openraft sends a member one snapshot at a time.
        let transfer = meta.last_log_id.map_or(0, |id| id.index);
        let chunk = proto::SnapshotChunk {
            transfer,
            ..Default::default()
        };
        let mut sender = Sender {
            connection: self,
            state,
            chunk,
            bytes: 0,
        };
        let begin = proto::SnapshotBegin {
            transfer,
            vote: Some(codec::vote_to_proto(&vote)),
            last: meta.last_log_id.as_ref().map(codec::log_id_to_proto),
            membership: Some(codec::stored_membership_to_proto(&meta.last_membership)),
            blocks: sender.state.blocks.iter().map(block_name).collect(),
            to: self.target,
            pages: sender
                .read(|state| {
                    Ok(state
                        .pages()?
                        .ids()
                        .map(|id| Bytes::copy_from_slice(id))
                        .collect())
                })
                .await?,
        };
        let begin = self.call_bulk(method::SNAPSHOT_BEGIN, begin.encode_to_vec());
        let reply: proto::SnapshotBeginReply = self.with_progress(begin).await?;
        match reply.missing_pages {
            Some(missing) => sender.add_pages(missing.indexes).await?,
            None => sender.add_packed_rows().await?,
        }
        for name in reply.missing {
            sender.add_block(name).await?;
        }
        sender.flush().await?;
        // A replica cannot always tell that a snapshot is from another history.
        if self.peer.roster().is_being_superseded() {
            return Err(invalid_response(io::Error::other(
                "a majority has continued without this node's entries",
            )));
        }
        let end = self.call_bulk(
            method::SNAPSHOT_END,
            proto::SnapshotEnd { transfer }.encode_to_vec(),
        );
        let reply: proto::SnapshotReply = self.with_progress(end).await?;
        Ok(SnapshotResponse::new(
            codec::required_vote(reply.vote).map_err(invalid_response)?,
        ))
    }
}

impl Sender<'_> {
    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&CapturedState) -> io::Result<T> + Send + 'static,
    ) -> Result<T, RpcError> {
        let state = self.state.clone();
        let result = self.connection.blocking.run(move || read(&state));
        self.connection
            .with_progress(result)
            .await
            .flatten()
            .map_err(invalid_response)
    }

    async fn add_pages(&mut self, indexes: Vec<u32>) -> Result<(), RpcError> {
        for index in indexes {
            let page = self
                .read(move |state| {
                    state
                        .pages()?
                        .read(index as usize)
                        .ok_or_else(|| codec::malformed("page index"))?
                        .map_err(Into::into)
                })
                .await?;
            self.bytes += page.0.len();
            self.chunk.pages.push(page.0);
            self.flush_if_full().await?;
        }
        Ok(())
    }

    async fn add_packed_rows(&mut self) -> Result<(), RpcError> {
        for (key, value) in self.read(CapturedState::packed_rows).await? {
            self.bytes += key.len() + value.len();
            self.chunk.rows.push(proto::Row { key, value });
            self.flush_if_full().await?;
        }
        Ok(())
    }

    async fn add_block(&mut self, name: proto::BlockName) -> Result<(), RpcError> {
        let Connection {
            partition,
            blocks,
            blocking,
            events,
            ..
        } = self.connection;
        let (id, blocks) = (block_id_from_proto(*partition, &name), blocks.clone());
        let read = blocking
            .run(move || blocks.read_block(id))
            .await
            .map_err(invalid_response)?;
        let records = read.map_err(|error| {
            events.report_unreadable(id);
            invalid_response(io::Error::other(error))
        })?;
        self.bytes += records
            .iter()
            .map(|(_, record)| record.len())
            .sum::<usize>();
        let records = records
            .iter()
            .cloned()
            .map(|(position, record)| proto::BlockRecord { position, record });
        self.chunk.blocks.push(proto::Block {
            name: Some(name),
            records: records.collect(),
        });
        self.flush_if_full().await
    }

    async fn flush_if_full(&mut self) -> Result<(), RpcError> {
        if self.bytes >= SNAPSHOT_CHUNK_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), RpcError> {
        let next = proto::SnapshotChunk {
            transfer: self.chunk.transfer,
            ..Default::default()
        };
        let body = std::mem::replace(&mut self.chunk, next).encode_to_vec();
        self.bytes = 0;
        self.connection
            .call_bulk::<()>(method::SNAPSHOT_CHUNK, body)
            .await
    }
}
