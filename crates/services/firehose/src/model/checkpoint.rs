//! Tracks which records and objects of a sealed batch were delivered, so that a retry neither repeats nor overwrites
//! them.
//!
//! Records are numbered in shard order. Expiry removes records only from the front of a shard, so the stored counts keep the
//! numbers of the others stable. A node that ignores the checkpoint delivers the whole batch again, and loses nothing.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};

use crate::shapes::ProcessingConfiguration;

const UUID_LEN: usize = 36;
/// Hexadecimal digits in a UUID's last group.
const UUID_TAIL_LEN: usize = 12;

/// Stored with a sealed batch when an attempt ends before the batch is complete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Checkpoint {
    /// The record count of each shard at the time of numbering. Empty until the records are numbered.
    pub(crate) counts: BTreeMap<u32, usize>,
    /// The `ProcessingConfiguration` that split the records for numbering.
    pub(crate) numbered_with: Option<ProcessingConfiguration>,
    /// Records that the destination or the error output confirmed, or that the function dropped.
    pub(crate) done: RecordSet,
    /// Whether the backup object is stored.
    pub(crate) is_backed_up: bool,
    /// The index of the current pass. A batch takes several passes if its Lambda processor produces more than fits in
    /// memory.
    pass: u32,
    /// The number of objects stored in this pass, by the CRC-32 of their base key. A CRC collision is harmless: it
    /// leaves one key unused.
    objects: BTreeMap<u32, u32>,
}

impl Checkpoint {
    /// Returns a key that no confirmed object uses. The result is the same until [`Self::confirm_key`] is called.
    pub(crate) fn next_key(&self, base: &str) -> String {
        let stored = self.objects.get(&crc32fast::hash(base.as_bytes()));
        derive_id(
            base,
            self.pass as usize,
            stored.map_or(0, |count| *count as usize),
        )
    }

    pub(crate) fn confirm_key(&mut self, base: &str) {
        *self
            .objects
            .entry(crc32fast::hash(base.as_bytes()))
            .or_default() += 1;
    }

    pub(crate) fn next_pass(&mut self) {
        self.pass += 1;
        self.objects.clear();
    }
}

/// Derives a new ID by changing the last UUID in `text`. Each pair of `major` and `minor` below 2^24 gives a different
/// ID, and (0, 0) returns `text` unchanged.
pub(crate) fn derive_id(text: &str, major: usize, minor: usize) -> String {
    let variant = ((major as u64) << 24) | minor as u64;
    let is_uuid = |window: &[u8]| {
        window.iter().enumerate().all(|(at, byte)| match at {
            8 | 13 | 18 | 23 => *byte == b'-',
            _ => byte.is_ascii_hexdigit(),
        })
    };
    if variant == 0 {
        return text.to_owned();
    }
    let Some(start) = text.as_bytes().windows(UUID_LEN).rposition(is_uuid) else {
        return format!("{text}-{variant}");
    };
    let (head, rest) = text.split_at(start + UUID_LEN - UUID_TAIL_LEN);
    let (tail, extension) = rest.split_at(UUID_TAIL_LEN);
    let tail = u64::from_str_radix(tail, 16).unwrap_or_default() ^ variant;
    format!("{head}{tail:012x}{extension}")
}

/// A bitmap of record numbers, stored in base64.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(crate) struct RecordSet(Vec<u8>);

impl RecordSet {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, number: usize) -> bool {
        self.0
            .get(number / 8)
            .is_some_and(|byte| byte & (1 << (number % 8)) != 0)
    }

    pub(crate) fn insert(&mut self, number: usize) {
        self.0.resize(self.0.len().max(number / 8 + 1), 0);
        self.0[number / 8] |= 1 << (number % 8);
    }
}

impl From<String> for RecordSet {
    fn from(text: String) -> Self {
        // An undecodable set is treated as empty, so records are delivered again rather than lost.
        Self(BASE64_STANDARD.decode(text).unwrap_or_default())
    }
}

impl From<RecordSet> for String {
    fn from(set: RecordSet) -> Self {
        BASE64_STANDARD.encode(set.0)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn confirmed_object_key_is_not_reused() {
        let base = "é/clicks-29e38c53-d9a4-4703-9804-71dc73fdfa2d.gz";
        let (mut checkpoint, mut keys) = (Checkpoint::default(), BTreeSet::new());
        assert_eq!(checkpoint.next_key(base), base);
        for number in 0..20 {
            let key = checkpoint.next_key(base);
            assert!(key.len() == base.len() && key.ends_with(".gz"), "{key}");
            assert!(keys.insert(key));
            checkpoint.confirm_key(base);
            checkpoint.done.insert(number * 3);
            if number % 7 == 0 {
                checkpoint.next_pass();
            }
            checkpoint = serde_json::from_slice(&serde_json::to_vec(&checkpoint).unwrap()).unwrap();
        }
        assert!((0..60).all(|number| checkpoint.done.contains(number) == (number % 3 == 0)));
    }
}
