//! An application's code: SQL or a JAR.
//!
//! Inline code is stored in chunks in an internal table. Each upload has its own id, so writing the row switches code atomically.

use bytes::Bytes;
use levada_broker::{Broker, RouteError};
use levada_types::boxed;
use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};

use crate::model::ApplicationKey;

const CHUNK_BYTES: usize = 256 * 1_024;
const CHUNKS_PER_READ: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum CodeKind {
    Sql,
    Jar,
}

/// An object in a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Location {
    /// The bucket's ARN.
    pub bucket_arn: String,
    /// The object's key.
    pub key: String,
    /// The object's version; `None` for the latest.
    pub version: Option<String>,
}

impl Location {
    /// The bucket's name.
    pub fn bucket(&self) -> &str {
        self.bucket_arn.rsplit(':').next().unwrap_or_default()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Code {
    pub(crate) kind: CodeKind,
    /// The storage id; empty for code in a bucket.
    pub(crate) id: String,
    pub(crate) bytes: u64,
    pub(crate) md5: String,
    /// Code in a bucket is downloaded at each start.
    pub(crate) location: Option<Location>,
}

fn storage_key(key: &ApplicationKey, id: &str) -> String {
    format!("analytics-code/{key}/{id}")
}

impl Code {
    pub(crate) fn new(kind: CodeKind, content: &[u8]) -> Self {
        Self {
            kind,
            id: levada_types::hex(&rand::random::<[u8; 10]>()),
            bytes: content.len() as u64,
            md5: levada_types::hex(&Md5::digest(content)),
            location: None,
        }
    }

    pub(crate) fn in_bucket(kind: CodeKind, location: Location) -> Self {
        Self {
            kind,
            id: String::new(),
            bytes: 0,
            md5: String::new(),
            location: Some(location),
        }
    }

    #[boxed]
    pub(crate) async fn store(
        &self,
        broker: &Broker,
        key: &ApplicationKey,
        content: Bytes,
    ) -> Result<(), RouteError> {
        let storage_key = storage_key(key, &self.id);
        for (number, chunk) in content.chunks(CHUNK_BYTES).enumerate() {
            let (name, chunk) = (format!("{number:04}"), content.slice_ref(chunk));
            broker
                .checkpoints()
                .set(&storage_key, &name, chunk, None)
                .await?;
        }
        Ok(())
    }

    /// Reads inline code.
    #[boxed]
    pub(crate) async fn read(
        &self,
        broker: &Broker,
        key: &ApplicationKey,
    ) -> Result<Bytes, RouteError> {
        let (storage_key, mut all, mut after) = (storage_key(key, &self.id), Vec::new(), None);
        loop {
            let chunks = broker
                .checkpoints()
                .list(&storage_key, after.as_deref(), CHUNKS_PER_READ)
                .await?;
            let Some((last, _)) = chunks.last() else {
                return Ok(all.into());
            };
            after = Some(last.clone());
            chunks
                .iter()
                .for_each(|(_, chunk)| all.extend_from_slice(chunk));
        }
    }

    #[boxed]
    pub(crate) async fn delete(
        &self,
        broker: &Broker,
        key: &ApplicationKey,
    ) -> Result<(), RouteError> {
        if self.id.is_empty() {
            return Ok(());
        }
        broker
            .checkpoints()
            .remove(&storage_key(key, &self.id))
            .await
    }
}
