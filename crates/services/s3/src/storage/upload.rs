//! Streams a payload into a staged blob, from which a transaction creates an object or a part.
//!
//! Every step requires that the staged blob still exists, so an upload whose data was collected fails instead of committing a
//! partial object. The last chunk is part of the commit, so a small object takes one write.

use bytes::Bytes;
use levada_broker::BLOB_CHUNK_BYTES_MAX;
use levada_engine::proto::{BlobCondition, BlobWrite};
use levada_host::{Caller, Host};
use levada_wire::AwsError;

use super::bucket::Bucket;
use super::capacity::Capacity;
use super::transaction::Transaction;
use crate::error::{Code, Result};
use crate::limits::OBJECT_BYTES_MAX;
use crate::model::event::Event;
use crate::model::object::Metadata;
use crate::model::{keys, to_json};
use crate::protocol::payload::Payload;

pub(crate) fn check_size(bytes: u64) -> Result<()> {
    if bytes > OBJECT_BYTES_MAX {
        return Err(Code::EntityTooLarge.error(format!(
            "Your proposed upload exceeds the maximum allowed size of {OBJECT_BYTES_MAX} bytes"
        )));
    }
    Ok(())
}

/// Applies the account's storage quota and the total limit.
#[derive(Clone, Copy)]
pub(crate) struct StorageLimits<'a> {
    pub(crate) host: &'a Host,
    pub(crate) caller: &'a Caller,
    pub(crate) capacity: &'a Capacity,
}

impl StorageLimits<'_> {
    pub(crate) async fn check_write(self, bucket: &Bucket, bytes: usize) -> Result<()> {
        self.host
            .quotas
            .admit_write("s3", self.caller, bucket.owner(), bytes)
            .await?;
        self.capacity.check(&bucket.broker, bytes as u64).await?;
        self.capacity.add(bucket.store.partition(), bytes as u64);
        Ok(())
    }
}

/// Verified data that readers cannot see yet. It is deleted unless it is committed.
pub(crate) struct Staged {
    bucket: Bucket,
    /// None until a chunk is written, and after the commit.
    key: Option<String>,
    last_chunk: Bytes,
    size: u64,
    pub(crate) metadata: Metadata,
}

impl Staged {
    pub(crate) async fn write(
        storage_limits: StorageLimits<'_>,
        bucket: &Bucket,
        mut payload: Payload<'_>,
    ) -> Result<Self> {
        if let Some(bytes) = payload.declared_bytes {
            check_size(bytes)?;
            storage_limits.capacity.check(&bucket.broker, bytes).await?;
        }
        let mut staged = Self {
            bucket: bucket.clone(),
            key: None,
            last_chunk: Bytes::new(),
            size: 0,
            metadata: Metadata::default(),
        };
        let mut chunk = payload.next_chunk().await?;
        loop {
            check_size(payload.bytes_read)?;
            storage_limits.check_write(bucket, chunk.len()).await?;
            if chunk.len() < BLOB_CHUNK_BYTES_MAX {
                break;
            }
            // The append is not cancelled by a failed read, so that it precedes the cleanup.
            let (appended, next) =
                tokio::join!(biased; staged.append(bucket, chunk), payload.next_chunk());
            chunk = appended.and(next)?;
        }
        (staged.last_chunk, staged.size) = (chunk, payload.bytes_read);
        (staged.metadata.etag, staged.metadata.checksum) = payload.finish()?;
        Ok(staged)
    }

    async fn append(&mut self, bucket: &Bucket, chunk: Bytes) -> Result<()> {
        let mut transaction = Transaction::new(bucket)?;
        self.require_data(&mut transaction);
        let key = self.key.get_or_insert_with(|| {
            format!("{}{}", keys::STAGED, keys::new_id(bucket.broker.now_ms()))
        });
        transaction.write(BlobWrite::append(key, chunk));
        transaction.commit().await.map(drop)
    }

    fn require_data(&self, transaction: &mut Transaction<'_>) {
        if let Some(key) = &self.key {
            transaction.require(
                BlobCondition::exists(key),
                AwsError::request_timeout().into(),
            );
        }
    }

    fn content(&self) -> BlobWrite {
        BlobWrite {
            sources: Vec::from_iter(self.key.clone()),
            data: self.last_chunk.clone(),
            ..BlobWrite::default()
        }
    }

    /// Commits the data as an object. Returns its metadata and modification time.
    pub(crate) async fn commit_object(
        self,
        mut transaction: Transaction<'_>,
        event: Event,
    ) -> Result<(Metadata, u64)> {
        transaction.put_object(event, &self.metadata, self.size, self.content());
        self.commit(transaction).await
    }

    /// Commits the data as a part of a multipart upload. Returns its metadata and modification time.
    pub(crate) async fn commit_part(
        self,
        mut transaction: Transaction<'_>,
        key: String,
    ) -> Result<(Metadata, u64)> {
        transaction.write(BlobWrite {
            key,
            value: Some(to_json(&self.metadata).into()),
            ..self.content()
        });
        self.commit(transaction).await
    }

    async fn commit(mut self, mut transaction: Transaction<'_>) -> Result<(Metadata, u64)> {
        self.require_data(&mut transaction);
        let modified_ms = transaction.commit().await?;
        self.key = None;
        Ok((std::mem::take(&mut self.metadata), modified_ms))
    }
}

impl Drop for Staged {
    /// Deletes the staged data. This is safe after a commit with an unknown outcome, because a commit moves the data to
    /// another key. If the deletion fails, the collector repeats it.
    fn drop(&mut self) {
        if let (Some(key), Ok(runtime)) = (self.key.take(), tokio::runtime::Handle::try_current()) {
            let bucket = self.bucket.clone();
            runtime
                .spawn(async move { bucket.write(Vec::new(), vec![BlobWrite::delete(key)]).await });
        }
    }
}
