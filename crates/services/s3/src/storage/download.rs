//! Streams one version of an object, even if the object is replaced or deleted meanwhile.

use std::ops::Range;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use levada_broker::RouteError;
use levada_engine::proto::{BlobChunk, BlobCondition, BlobWrite};
use levada_engine::retired_key;
use levada_host::encryption::KeyOperation;
use tokio_util::task::AbortOnDropHandle;

use super::bucket::Bucket;
use crate::error::{Result, unavailable};
use crate::limits::RETIRED_RETENTION;
use crate::model::object::Object;
use crate::protocol::payload::{Source, buffered_source};
use crate::storage::encryption::KeyAccess;

/// How often a read restarts because the object was replaced between the reads of its metadata and its data.
const ATTEMPTS_MAX: usize = 32;

/// Chooses the bytes to read from an object, or rejects the read.
pub(crate) type Select<'a> = &'a (dyn Fn(&Object) -> Result<Range<u64>> + Sync);

pub(crate) struct Download {
    pub(crate) object: Object,
    pub(crate) length: u64,
    pub(crate) data: Source<'static>,
}

impl Download {
    /// Checks the object's KMS key, and reads the metadata and the first chunk. None if the object does not exist.
    pub(crate) async fn open(access: KeyAccess<'_>, select: Select<'_>) -> Result<Option<Self>> {
        let (bucket, key) = (access.bucket, access.object);
        let mut unreadable_version = None;
        for _ in 0..ATTEMPTS_MAX {
            let Some(object) = bucket.object(key).await? else {
                return Ok(None);
            };
            if unreadable_version.replace(object.blob.version) == Some(object.blob.version) {
                return Err(RouteError::Unreadable(format!(
                    "an object in the bucket {}",
                    bucket.name()
                ))
                .into());
            }
            access.check(object.metadata.kms_key.as_ref(), &[KeyOperation::Decrypt])?;
            let range = select(&object)?;
            let mut reader = Reader {
                bucket: bucket.clone(),
                slices: slices(&object.blob.chunks, &range).into_iter(),
                _lease: retired_key(&object.blob.chunks)
                    .map(|key| AbortOnDropHandle::new(tokio::spawn(renew(bucket.clone(), key)))),
            };
            if let Some(first) = reader.read().await? {
                let data = buffered_source(first)
                    .chain(stream::try_unfold(reader, Reader::next_stream_item))
                    .boxed();
                return Ok(Some(Self {
                    object,
                    length: range.end - range.start,
                    data,
                }));
            }
        }
        Err(RouteError::Overloaded.into())
    }
}

struct Reader {
    bucket: Bucket,
    slices: std::vec::IntoIter<(BlobChunk, Range<usize>)>,
    _lease: Option<AbortOnDropHandle<()>>,
}

impl Reader {
    /// The next slice: empty at the end, and None if its chunk has been deleted.
    async fn read(&mut self) -> Result<Option<Bytes>> {
        let Some((chunk, range)) = self.slices.next() else {
            return Ok(Some(Bytes::new()));
        };
        let data = self
            .bucket
            .broker
            .blobs()
            .read_chunk(&self.bucket.store, chunk)
            .await?;
        Ok(data
            .filter(|data| data.len() as u64 == chunk.length)
            .map(|data| data.slice(range)))
    }

    async fn next_stream_item(mut self) -> Result<Option<(Bytes, Self)>> {
        let data = self
            .read()
            .await?
            .ok_or_else(|| unavailable("The object's data became unavailable during the read."))?;
        Ok((!data.is_empty()).then_some((data, self)))
    }
}

/// Periodically extends the retention of an object that was deleted or replaced during the download, so that garbage
/// collection does not delete its data.
async fn renew(bucket: Bucket, retired_key: String) {
    loop {
        tokio::time::sleep(RETIRED_RETENTION / 4).await;
        let touch = BlobWrite::append(&retired_key, Bytes::new());
        let _ = bucket
            .write(vec![BlobCondition::exists(&retired_key)], vec![touch])
            .await;
    }
}

/// The chunks that overlap a range, with the overlap relative to each chunk.
fn slices(chunks: &[BlobChunk], range: &Range<u64>) -> Vec<(BlobChunk, Range<usize>)> {
    let mut offset = 0;
    let overlaps = chunks.iter().map(|chunk| {
        let [start, end] =
            [range.start, range.end].map(|at| at.saturating_sub(offset).min(chunk.length) as usize);
        offset += chunk.length;
        (*chunk, start..end)
    });
    overlaps
        .filter(|(_, overlap)| !overlap.is_empty())
        .collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn chunk_slices_cover_exactly_the_requested_byte_range(lengths in proptest::collection::vec(1..9_u64, 0..6), start in 0..40_u64, count in 0..40_u64) {
            let (mut chunks, mut size) = (Vec::new(), 0);
            for length in lengths {
                chunks.push(BlobChunk { position: size, length });
                size += length;
            }
            let found = slices(&chunks, &(start..start + count)).into_iter();
            let offsets = found.flat_map(|(chunk, range)| range.map(move |at| chunk.position + at as u64));
            prop_assert!(offsets.eq(start..size.min(start + count)));
        }
    }
}
