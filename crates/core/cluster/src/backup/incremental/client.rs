//! The requests that the `levada backup` command sends to a node.

use std::collections::HashMap;

use bytes::Bytes;
use levada_replica::proto::{Block, SnapshotChunk};
use levada_storage::checkpoint::{Page, PageId};
use prost::Message as _;
use serde_json::{Value, json};

use super::image::{chunk_length, chunks};
use super::protocol::{
    FETCH_BYTES_MAX, Fetch, FetchAction, ImageInfo, OpenResponse, StartResponse,
};
use crate::backup::BackupError;

/// Maximum number of ranges or payloads in one request.
const ITEMS_PER_REQUEST_MAX: usize = 1_024;

/// A client of a node's admin API.
pub trait NodeClient {
    /// Calls an operation, and returns the response's body. Blocks the thread.
    fn call(&self, operation: &str, request: &Value) -> Result<Bytes, BackupError>;
}

pub(super) fn invalid_response(reason: impl std::fmt::Display) -> BackupError {
    BackupError::Failed(format!(
        "invalid response from the node: {reason}; use the same version of levada as the node"
    ))
}

pub(super) fn start(
    node: &dyn NodeClient,
    allows_secrets: bool,
) -> Result<StartResponse, BackupError> {
    let request = json!({ "allows_secrets": allows_secrets });
    serde_json::from_slice(&node.call("backup/start", &request)?).map_err(invalid_response)
}

/// Aborts an unfinished backup, so that the nodes release the state that they retain for it. If this request fails,
/// that state expires by itself.
pub(super) fn abort(node: &dyn NodeClient, run: u64) {
    let _ = Snapshot {
        node,
        run,
        partition: 0,
        holder: None,
        allows_secrets: false,
    }
    .fetch(FetchAction::Abort);
}

/// A partition's snapshot on a node, released when this is dropped.
pub(super) struct Snapshot<'a> {
    node: &'a dyn NodeClient,
    run: u64,
    partition: u32,
    holder: Option<u64>,
    allows_secrets: bool,
}

impl<'a> Snapshot<'a> {
    pub(super) fn open(
        node: &'a dyn NodeClient,
        run: u64,
        partition: u32,
        unless_index: Option<u64>,
        allows_secrets: bool,
    ) -> Result<(Self, OpenResponse), BackupError> {
        let mut snapshot = Self {
            node,
            run,
            partition,
            holder: None,
            allows_secrets,
        };
        let response = snapshot.fetch(FetchAction::Open { unless_index })?;
        let opened: OpenResponse = serde_json::from_slice(&response).map_err(invalid_response)?;
        snapshot.holder = opened.image.map(|_| opened.node);
        Ok((snapshot, opened))
    }

    fn fetch(&self, step: FetchAction) -> Result<Bytes, BackupError> {
        let request = Fetch {
            run: self.run,
            partition: self.partition,
            node: self.holder,
            step,
            allows_gaps: true,
            has_cut: false,
            has_pages: true,
            allows_secrets: self.allows_secrets,
        };
        self.node.call("backup/fetch", &json!(request))
    }

    /// Downloads the partition's image (its page IDs and payload IDs). Chunks that also occur in the `previous`
    /// image are reused instead of fetched.
    pub(super) fn image(&self, info: ImageInfo, previous: &[u8]) -> Result<Bytes, BackupError> {
        let mut list = Vec::new();
        for offset in (0..info.chunk_list_bytes).step_by(FETCH_BYTES_MAX) {
            let length = FETCH_BYTES_MAX.min(info.chunk_list_bytes - offset);
            list.extend_from_slice(
                &self.fetch(FetchAction::Ranges(vec![(info.bytes + offset, length)]))?,
            );
        }
        let known: HashMap<_, _> = chunks(previous).collect();
        let mut image = Vec::with_capacity(info.bytes);
        let (mut missing, mut missing_bytes) = (Vec::new(), 0);
        for id in list.as_chunks().0 {
            if let Some(chunk) = known.get(id) {
                image.extend_from_slice(chunk);
                continue;
            }
            let length = chunk_length(id);
            if missing.len() == ITEMS_PER_REQUEST_MAX || missing_bytes + length > FETCH_BYTES_MAX {
                self.fetch_ranges_into(&mut image, &std::mem::take(&mut missing))?;
                missing_bytes = 0;
            }
            missing.push((image.len(), length));
            missing_bytes += length;
            image.resize(image.len() + length, 0);
        }
        self.fetch_ranges_into(&mut image, &missing)?;
        if (image.len(), crc32c::crc32c(&image)) != (info.bytes, info.crc32c) {
            return Err(invalid_response("the snapshot's checksum does not match"));
        }
        Ok(image.into())
    }

    fn fetch_ranges_into(
        &self,
        image: &mut [u8],
        ranges: &[(usize, usize)],
    ) -> Result<(), BackupError> {
        let response = self.fetch(FetchAction::Ranges(ranges.to_vec()))?;
        let mut rest = &response[..];
        for &(offset, length) in ranges {
            let bytes = rest
                .split_off(..length)
                .ok_or_else(|| invalid_response("the response is truncated"))?;
            image[offset..offset + length].copy_from_slice(bytes);
        }
        Ok(())
    }

    /// Returns the pages with these IDs, and downloads those that are not among the `known` ones.
    pub(super) fn pages(
        &self,
        ids: &[PageId],
        mut known: HashMap<PageId, Bytes>,
    ) -> Result<Vec<Bytes>, BackupError> {
        let missing =
            Vec::from_iter((0..ids.len()).filter(|index| !known.contains_key(&ids[*index])));
        let mut rest = &missing[..];
        while !rest.is_empty() {
            let batch = rest[..rest.len().min(ITEMS_PER_REQUEST_MAX)].to_vec();
            let pages = SnapshotChunk::decode(self.fetch(FetchAction::Pages(batch))?)
                .map_err(invalid_response)?
                .pages;
            rest = rest
                .get(pages.len()..)
                .filter(|_| !pages.is_empty())
                .ok_or_else(|| invalid_response("unexpected number of pages"))?;
            known.extend(
                pages
                    .into_iter()
                    .map(|page| (Page(page.clone()).id(), page)),
            );
        }
        let pages = ids.iter().map(|id| known.remove(id));
        pages
            .collect::<Option<_>>()
            .ok_or_else(|| invalid_response("a page's checksum does not match"))
    }

    /// Fetches one batch of payloads: those for a non-empty prefix of `indexes`.
    pub(super) fn payloads(&self, indexes: &[usize]) -> Result<Vec<Block>, BackupError> {
        let batch = &indexes[..indexes.len().min(ITEMS_PER_REQUEST_MAX)];
        let chunk = SnapshotChunk::decode(self.fetch(FetchAction::Payloads(batch.to_vec()))?)
            .map_err(invalid_response)?;
        if !(1..=batch.len()).contains(&chunk.blocks.len()) {
            return Err(invalid_response("unexpected number of blocks"));
        }
        Ok(chunk.blocks)
    }
}

impl Drop for Snapshot<'_> {
    fn drop(&mut self) {
        if self.holder.is_some() {
            // If the request fails, the snapshot expires by itself.
            let _ = self.fetch(FetchAction::Close);
        }
    }
}
