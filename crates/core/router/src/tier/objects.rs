//! Whole objects: encoding, verification and upload. Used by the tiering worker, backups and restores.

use std::time::Duration;

use bytes::Bytes;
use levada_engine::ObjectKey;
use levada_engine::proto::TieredObject;
use levada_storage::object::{self, Chunk, ObjectError};
use levada_storage::{BlockRecords, Cipher};
use levada_types::boxed;

use super::store::{TierError, TierStore, request};

/// Timeout of transferring a whole object, which allows for about 1 Mbit/s.
pub const TRANSFER_TIMEOUT: Duration = Duration::from_secs(120);
/// An upload is read back in ranges of this size, so that the object is in memory only once.
const VERIFY_RANGE_BYTES: usize = 4 << 20;

/// Encodes one or more records, starting at position `object.first`, as a tiered object. Returns the object's completed
/// metadata and its bytes.
pub fn pack(
    object: TieredObject,
    key: Option<ObjectKey>,
    records: &[Bytes],
) -> (TieredObject, Bytes) {
    let cipher = key.as_ref().map(Cipher::new);
    let (bytes, checksum) = object::encode(object.id, object.first, records, cipher.as_ref());
    let object = TieredObject {
        last: object.first + records.len() as u64 - 1,
        bytes: bytes.len() as u32,
        checksum,
        encrypted: key.is_some(),
        ..object
    };
    (object, bytes)
}

pub(super) fn decode_header(
    object: &TieredObject,
    bytes: &[u8],
) -> Result<Vec<Chunk>, ObjectError> {
    object::decode_header(
        bytes,
        object.checksum,
        object.bytes as usize,
        object.first..object.last.saturating_add(1),
    )
}

pub(super) fn decode_chunk(
    object: &TieredObject,
    key: Option<ObjectKey>,
    chunk: &Chunk,
    bytes: Bytes,
) -> Result<BlockRecords, ObjectError> {
    let cipher = key.as_ref().filter(|_| object.encrypted).map(Cipher::new);
    chunk.decode(bytes, cipher.as_ref())
}

pub(super) fn verified_chunks(
    object: &TieredObject,
    bytes: &[u8],
) -> Result<Vec<Chunk>, ObjectError> {
    let chunks = decode_header(object, bytes)?;
    for chunk in &chunks {
        chunk.verify(bytes.get(chunk.range.clone()).unwrap_or_default())?;
    }
    Ok(chunks)
}

/// Checks all checksums of an object, which needs no key.
pub fn verify(object: &TieredObject, bytes: &Bytes) -> Result<(), String> {
    verified_chunks(object, bytes)
        .map(drop)
        .map_err(|error| error.to_string())
}

/// Decodes the records of an object, chunk by chunk. `key` is the shard's encryption key.
pub fn unpack(
    object: &TieredObject,
    key: Option<ObjectKey>,
    bytes: &Bytes,
) -> Result<Vec<BlockRecords>, String> {
    let decode = |chunk: &Chunk| decode_chunk(object, key, chunk, bytes.slice(chunk.range.clone()));
    verified_chunks(object, bytes)
        .and_then(|chunks| chunks.iter().map(decode).collect())
        .map_err(|error| error.to_string())
}

/// Writes an object, then reads it back and compares every byte.
#[boxed]
pub async fn upload(
    store: &dyn TierStore,
    object: &TieredObject,
    bytes: Bytes,
) -> Result<(), TierError> {
    let key = object.key();
    request(
        store,
        ("upload", &key),
        TRANSFER_TIMEOUT,
        store.put(&key, bytes.clone()),
    )
    .await?;
    let compare = async {
        for start in (0..bytes.len()).step_by(VERIFY_RANGE_BYTES) {
            let range = start..bytes.len().min(start + VERIFY_RANGE_BYTES);
            if store.get(&key, range.clone()).await? != bytes[range] {
                return Err(ObjectError::Corrupt(
                    "the stored object differs from the uploaded data",
                )
                .into());
            }
        }
        Ok(())
    };
    request(store, ("verify", &key), TRANSFER_TIMEOUT, compare).await
}
