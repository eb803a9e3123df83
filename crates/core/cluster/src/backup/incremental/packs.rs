//! Packs: stored objects that each hold blobs of many partitions, so that a small backup uploads only one object.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use levada_storage::Cipher;

use super::manifest::{Blob, Pack};
use super::set::{BackupSet, map_concurrently, pack_name};
use crate::backup::BackupError;

/// A pack is closed once it has this size.
pub(super) const PACK_BYTES: usize = 16 << 20;
/// Maximum number of closed packs that are uploaded together.
const PACKS_PER_UPLOAD_MAX: usize = 2;
/// A pack with fewer live bytes than this is small. Small packs are merged once they exceed [`SMALL_PACKS_MAX`].
const SMALL_PACK_BYTES: u64 = 4 << 20;
const SMALL_PACKS_MAX: usize = 64;
/// Maximum number of live bytes that one backup copies to new packs during compaction.
const COMPACTION_BYTES_MAX: u64 = 32 << 20;

/// The number of live (still referenced) bytes, by pack ID.
pub(super) type PackUsage = BTreeMap<u64, u64>;

/// The packs that a backup may reference.
#[derive(Default)]
pub(super) struct Packs {
    pub(super) cipher: Option<Arc<Cipher>>,
    pub(super) stored: BTreeMap<u64, Pack>,
    /// The ID of the backup that new packs belong to.
    pub(super) backup: u64,
    pub(super) uploaded_bytes: u64,
    /// The pack that is being filled.
    open: Option<(u64, Vec<u8>)>,
    /// Closed packs that await upload. They stay here after a failed upload, so references to their blobs remain valid.
    pending_uploads: Vec<(u64, Bytes)>,
    /// Stored packs in which a read found damage.
    damaged: Mutex<BTreeSet<u64>>,
}

impl Packs {
    pub(super) fn new(stored: BTreeMap<u64, Pack>, cipher: Option<Arc<Cipher>>) -> Self {
        Self {
            cipher,
            stored,
            ..Self::default()
        }
    }

    /// Replaces the known packs with `stored`, such as after another writer has completed a backup. Packs marked as
    /// damaged stay marked, because that writer may not have noticed the damage.
    pub(super) fn reset(&mut self, stored: BTreeMap<u64, Pack>, cipher: Option<Arc<Cipher>>) {
        let previous = std::mem::replace(self, Self::new(stored, cipher));
        let mut damaged = previous
            .damaged
            .into_inner()
            .unwrap_or_else(PoisonError::into_inner);
        damaged.retain(|id| self.stored.contains_key(id));
        self.damaged = Mutex::new(damaged);
    }

    pub(super) fn contains(&self, pack: u64) -> bool {
        self.stored.contains_key(&pack) || self.buffered_pack(pack).is_some()
    }

    fn buffered_pack(&self, pack: u64) -> Option<&[u8]> {
        let open = self.open.iter().map(|(id, bytes)| (*id, &bytes[..]));
        let pending_uploads = self
            .pending_uploads
            .iter()
            .map(|(id, bytes)| (*id, &bytes[..]));
        open.chain(pending_uploads)
            .find_map(|(id, bytes)| (id == pack).then_some(bytes))
    }

    /// Adds a blob. It is durable after [`Self::flush`].
    pub(super) fn append(&mut self, set: BackupSet<'_>, bytes: &[u8]) -> Result<Blob, BackupError> {
        if self.pending_uploads.len() >= PACKS_PER_UPLOAD_MAX {
            self.flush(set)?;
        }
        let (pack, buffer) = self
            .open
            .get_or_insert_with(|| (rand::random(), Vec::new()));
        let offset = buffer.len() as u32;
        let encrypted = self
            .cipher
            .as_ref()
            .map(|cipher| cipher.encrypt(&associated_data(*pack, offset), bytes));
        let bytes = encrypted.as_deref().unwrap_or(bytes);
        buffer.extend_from_slice(bytes);
        let blob = Blob {
            pack: *pack,
            offset,
            length: bytes.len() as u32,
            crc32c: crc32c::crc32c(bytes),
        };
        if buffer.len() >= PACK_BYTES {
            self.close_pack();
        }
        Ok(blob)
    }

    fn close_pack(&mut self) {
        self.pending_uploads
            .extend(self.open.take().map(|(id, bytes)| (id, bytes.into())));
    }

    /// Uploads all buffered blobs.
    pub(super) fn flush(&mut self, set: BackupSet<'_>) -> Result<(), BackupError> {
        self.close_pack();
        let uploaded = map_concurrently(&self.pending_uploads, |(id, bytes)| {
            let pack = Pack {
                backup: self.backup,
                bytes: bytes.len() as u64,
                crc32c: crc32c::crc32c(bytes),
            };
            // If the object already exists, an earlier attempt of this upload created it.
            set.create(&pack_name(*id, &pack), bytes.clone())?;
            Ok((*id, pack))
        })?;
        self.pending_uploads.clear();
        self.uploaded_bytes += uploaded.iter().map(|(_, pack)| pack.bytes).sum::<u64>();
        self.stored.extend(uploaded);
        Ok(())
    }

    /// Reads, verifies and decrypts blobs. Adjacent blobs in a pack are read with one request.
    pub(super) fn read(
        &self,
        set: BackupSet<'_>,
        blobs: &[Blob],
    ) -> Result<Vec<Bytes>, BackupError> {
        let end = |blob: &Blob| u64::from(blob.offset) + u64::from(blob.length);
        let runs: Vec<_> = blobs
            .chunk_by(|a, b| a.pack == b.pack && end(a) == u64::from(b.offset))
            .collect();
        let read = map_concurrently(&runs, |run| {
            let range = u64::from(run[0].offset)..end(&run[run.len() - 1]);
            let mut bytes = self.read_range(set, run[0].pack, range)?;
            let opened = run.iter().map(|blob| {
                self.verify_and_decrypt_blob(set, blob, bytes.split_to(blob.length as usize))
            });
            opened.collect::<Result<Vec<_>, _>>()
        })?;
        Ok(read.concat())
    }

    fn read_range(
        &self,
        set: BackupSet<'_>,
        pack: u64,
        range: Range<u64>,
    ) -> Result<Bytes, BackupError> {
        if let Some(bytes) = self.buffered_pack(pack) {
            return Ok(Bytes::copy_from_slice(
                &bytes[range.start as usize..range.end as usize],
            ));
        }
        let name = self.name(pack);
        match set.0.read_range(&name, range.clone()) {
            Ok(bytes) if bytes.len() as u64 == range.end - range.start => Ok(bytes),
            Ok(_) => Err(self.mark_damaged(set, pack, "the backup object is truncated")),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                Err(self.mark_damaged(set, pack, "the backup object is missing"))
            }
            Err(error) => Err(set.read_error(&name, error)),
        }
    }

    fn verify_and_decrypt_blob(
        &self,
        set: BackupSet<'_>,
        blob: &Blob,
        bytes: Bytes,
    ) -> Result<Bytes, BackupError> {
        let intact = Some(bytes).filter(|bytes| crc32c::crc32c(bytes) == blob.crc32c);
        let opened = intact.and_then(|bytes| match &self.cipher {
            Some(cipher) => cipher
                .decrypt(&associated_data(blob.pack, blob.offset), &bytes)
                .ok(),
            None => Some(bytes),
        });
        opened.ok_or_else(|| self.mark_damaged(set, blob.pack, "the backup object is corrupt"))
    }

    /// Downloads a stored pack and checks its checksum.
    pub(super) fn verify(
        &self,
        set: BackupSet<'_>,
        id: u64,
        pack: &Pack,
    ) -> Result<(), BackupError> {
        if crc32c::crc32c(&self.read_range(set, id, 0..pack.bytes)?) == pack.crc32c {
            return Ok(());
        }
        Err(self.mark_damaged(set, id, "the backup object is corrupt"))
    }

    /// Returns one error for each pack that is missing from the store's `listing`, or has another size there.
    pub(super) fn check_listing(
        &self,
        set: BackupSet<'_>,
        listing: &BTreeMap<String, u64>,
    ) -> Vec<BackupError> {
        let check = |(id, pack): (&u64, &Pack)| match listing.get(&pack_name(*id, pack)) {
            None => Some(self.mark_damaged(set, *id, "the backup object is missing")),
            Some(bytes) if *bytes < pack.bytes => {
                Some(self.mark_damaged(set, *id, "the backup object is truncated"))
            }
            Some(bytes) if *bytes > pack.bytes => {
                Some(self.mark_damaged(set, *id, "the backup object is corrupt"))
            }
            Some(_) => None,
        };
        self.stored.iter().filter_map(check).collect()
    }

    fn name(&self, pack: u64) -> String {
        pack_name(pack, &self.stored.get(&pack).copied().unwrap_or_default())
    }

    /// Marks a pack as damaged, and returns the error that names it.
    pub(super) fn mark_damaged(&self, set: BackupSet<'_>, pack: u64, reason: &str) -> BackupError {
        self.damaged
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(pack);
        set.damaged(&self.name(pack), reason)
    }

    /// Stops using damaged packs. Returns whether there were any.
    pub(super) fn discard_damaged_packs(&mut self) -> bool {
        let damaged = self
            .damaged
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner);
        let count = self.stored.len();
        self.stored.retain(|id, _| !damaged.contains(id));
        self.stored.len() < count
    }

    /// Copies the blobs that are in the packs `from` to new packs.
    pub(super) fn relocate_blobs(
        &mut self,
        set: BackupSet<'_>,
        blobs: &mut [Blob],
        from: &BTreeSet<u64>,
    ) -> Result<(), BackupError> {
        let moving: Vec<_> = blobs
            .iter_mut()
            .filter(|blob| from.contains(&blob.pack))
            .collect();
        let contents = self.read(set, &moving.iter().map(|blob| **blob).collect::<Vec<_>>())?;
        for (blob, bytes) in moving.into_iter().zip(contents) {
            *blob = self.append(set, &bytes)?;
        }
        Ok(())
    }

    /// Chooses the packs to compact, starting with the fewest live bytes. Small packs are chosen if there are too many.
    /// Packs that are mostly garbage are chosen if most of all stored bytes are garbage.
    pub(super) fn packs_to_compact(&self, usage: &PackUsage) -> BTreeSet<u64> {
        let mut packs: Vec<_> = usage
            .iter()
            .filter_map(|(id, used)| Some((*used, self.stored.get(id)?.bytes, *id)))
            .collect();
        packs.sort_unstable();
        let small = packs.partition_point(|(used, ..)| *used < SMALL_PACK_BYTES);
        let merged = if small > SMALL_PACKS_MAX {
            small - SMALL_PACKS_MAX / 2
        } else {
            0
        };
        let used: u64 = packs.iter().map(|(used, ..)| used).sum();
        let stored: u64 = packs.iter().map(|(_, bytes, _)| bytes).sum();
        let is_wasteful = stored > 2 * used + SMALL_PACK_BYTES;
        let mut chosen = BTreeSet::new();
        let mut budget = COMPACTION_BYTES_MAX;
        for (rank, (used, bytes, id)) in packs.into_iter().enumerate() {
            if (rank < merged || (is_wasteful && bytes > 2 * used)) && used <= budget {
                budget -= used;
                chosen.insert(id);
            }
        }
        chosen
    }
}

/// The associated data for encrypting a blob, which binds the ciphertext to its pack and offset.
fn associated_data(pack: u64, offset: u32) -> Vec<u8> {
    [&pack.to_le_bytes()[..], &offset.to_le_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compaction_limits_pack_count_with_bounded_write_amplification() {
        const BACKUPS: u64 = 3_000;
        for added in [1_000, 300_000, 3_000_000] {
            let (mut packs, mut usage, mut uploaded) = (Packs::default(), PackUsage::new(), 0);
            for id in 0..BACKUPS {
                let moved = packs
                    .packs_to_compact(&usage)
                    .into_iter()
                    .filter_map(|id| usage.remove(&id));
                let bytes = added + moved.sum::<u64>();
                usage.insert(id, bytes);
                packs.stored.insert(
                    id,
                    Pack {
                        bytes,
                        ..Pack::default()
                    },
                );
                uploaded += bytes;
                assert!(
                    usage.len() <= SMALL_PACKS_MAX + 1 + (id * added / SMALL_PACK_BYTES) as usize
                );
            }
            assert!(uploaded < 4 * BACKUPS * added, "{added}: {uploaded}");
        }
    }
}
