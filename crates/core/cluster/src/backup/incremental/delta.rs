//! Byte-level differences between two versions of a partition's state.
//!
//! Table items and queue indexes change by a few bytes in many places, so storing changed chunks would store most of
//! the state again. Matches are compared byte by byte, so a hash collision cannot cause a false match.
//!
//! A result is never longer than its base plus the delta's literal bytes, so a chain of deltas cannot expand beyond its
//! stored size.

use bytes::Bytes;

/// The base (the old version) is hashed in windows of this length, to find matches.
const WINDOW_BYTES: usize = 32;
/// The shortest match that is encoded as a copy from the base. A shorter one saves too little.
const COPY_BYTES_MIN: usize = 16;
/// After this many bytes without a match, the search advances by [`FAST_SEARCH_STEP_BYTES`].
const FAST_SEARCH_AFTER_BYTES: usize = 1024;
/// The step of the fast search. It is coprime with [`WINDOW_BYTES`], so the search still tries every window alignment.
const FAST_SEARCH_STEP_BYTES: usize = 13;

#[derive(prost::Message)]
pub(super) struct Delta {
    /// Three numbers per instruction: how many bytes to append from `literals`, then the offset and length of a range
    /// to copy from the base.
    #[prost(uint64, repeated, tag = "1")]
    instructions: Vec<u64>,
    #[prost(bytes = "bytes", tag = "2")]
    literals: Bytes,
    /// The length of the delta's output. `crc32c` is the output's checksum.
    #[prost(uint64, tag = "3")]
    length: u64,
    #[prost(fixed32, tag = "4")]
    crc32c: u32,
}

impl Delta {
    /// Computes the delta that turns `base` into `target`, in time that is linear in both lengths.
    pub(super) fn between(base: &[u8], target: &[u8]) -> Self {
        let windows = base.as_chunks::<WINDOW_BYTES>().0;
        let mut index = vec![0_u32; windows.len() * 2];
        // Iterate in reverse, so that the first of several equal windows is indexed. In repeated bytes, the first
        // window gives the longest match.
        for (number, window) in windows.iter().enumerate().rev() {
            index[hash(window) % (windows.len() * 2)] = number as u32;
        }
        let (mut instructions, mut literals) = (Vec::new(), Vec::new());
        let (mut at, mut done) = (0, 0);
        let mut copy_budget = base.len();
        while !index.is_empty()
            && let Some(window) = target.get(at..).and_then(<[u8]>::first_chunk)
        {
            let number = index[hash(window) % index.len()] as usize;
            if windows[number] == *window {
                let from = number * WINDOW_BYTES;
                let end = at + common_prefix_length(&base[from..], &target[at..]);
                if end >= done + COPY_BYTES_MIN {
                    let before = target[done.min(at)..at]
                        .iter()
                        .rev()
                        .zip(base[..from].iter().rev());
                    let start = done.max(at - before.take_while(|(a, b)| a == b).count());
                    let end = end.min(start + copy_budget);
                    literals.extend_from_slice(&target[done..start]);
                    instructions
                        .extend([start - done, from + start - at, end - start].map(|n| n as u64));
                    done = end;
                    copy_budget -= end - start;
                    if copy_budget == 0 {
                        break;
                    }
                    // Continue the search one window before the mismatch. If many table items are similar, only a
                    // window that includes the differing bytes matches the right item in the base.
                    at = end - WINDOW_BYTES;
                }
            }
            at += if at > done + FAST_SEARCH_AFTER_BYTES {
                FAST_SEARCH_STEP_BYTES
            } else {
                1
            };
        }
        literals.extend_from_slice(&target[done..]);
        instructions.extend([(target.len() - done) as u64, 0, 0]);
        Self {
            instructions,
            literals: literals.into(),
            length: target.len() as u64,
            crc32c: crc32c::crc32c(target),
        }
    }

    /// Applies the delta to `base`; `None` if the delta is malformed or was computed from another base.
    pub(super) fn apply(&self, base: &[u8]) -> Option<Bytes> {
        let length = usize::try_from(self.length).ok()?;
        if length > base.len() + self.literals.len() {
            return None;
        }
        let mut target = Vec::new();
        target.try_reserve_exact(length).ok()?;
        let mut literals = &self.literals[..];
        for step in self.instructions.as_chunks::<3>().0 {
            let [literal, offset, copied] = step.map(|n| usize::try_from(n).ok());
            let literal = literals.split_off(..literal?)?;
            let copied = base.get(offset?..)?.get(..copied?)?;
            if target.len() + literal.len() + copied.len() > length {
                return None;
            }
            target.extend_from_slice(literal);
            target.extend_from_slice(copied);
        }
        (target.len() == length && crc32c::crc32c(&target) == self.crc32c).then(|| target.into())
    }
}

fn hash(window: &[u8; WINDOW_BYTES]) -> usize {
    crc32c::crc32c(window) as usize
}

fn common_prefix_length(a: &[u8], b: &[u8]) -> usize {
    const STRIDE_BYTES: usize = 128;
    let strides = std::iter::zip(
        a.as_chunks::<STRIDE_BYTES>().0,
        b.as_chunks::<STRIDE_BYTES>().0,
    );
    let equal = strides.take_while(|(a, b)| a == b).count() * STRIDE_BYTES;
    equal
        + a[equal..]
            .iter()
            .zip(&b[equal..])
            .take_while(|(a, b)| a == b)
            .count()
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn delta_reproduces_randomly_edited_target_or_fails_if_corrupt() {
        for seed in 0..500 {
            let mut rng = StdRng::seed_from_u64(seed);
            let alphabet: u8 = [1, 2, 255][seed as usize % 3];
            let bytes = |rng: &mut StdRng| -> Vec<u8> {
                let length_max = 1_usize << rng.random_range(0..13_u32);
                (0..rng.random_range(0..length_max))
                    .map(|_| rng.random_range(0..alphabet))
                    .collect()
            };
            let base = bytes(&mut rng);
            let mut target = base.clone();
            for _ in 0..seed % 5 {
                let start = rng.random_range(0..=target.len());
                let end = target.len().min(start + rng.random_range(0..100));
                target.splice(start..end, bytes(&mut rng));
            }
            let delta = Delta::between(&base, &target);
            assert_eq!(delta.apply(&base).unwrap(), target, "seed {seed}");
            let mut encoded = delta.encode_to_vec();
            let at = rng.random_range(0..encoded.len());
            encoded[at] = rng.random();
            let result = Delta::decode(&encoded[..])
                .ok()
                .and_then(|delta| delta.apply(&base));
            assert!(result.is_none_or(|result| result == target), "seed {seed}");
        }
    }

    #[test]
    fn delta_is_rejected_if_its_output_is_longer_than_its_base_plus_literals() {
        let base = [7_u8; 100];
        let target = base.repeat(50);
        let expanding = Delta {
            instructions: [0_u64, 0, 100].repeat(50),
            literals: Bytes::new(),
            length: target.len() as u64,
            crc32c: crc32c::crc32c(&target),
        };
        assert!(expanding.apply(&base).is_none());
        assert_eq!(Delta::between(&base, &target).apply(&base).unwrap(), target);
    }

    #[test]
    fn scattered_insertions_among_similar_items_yield_a_small_delta() {
        for filler in [10, 54, 200, 1000] {
            let item = |key: u32| format!("id{key:08}{}", "x".repeat(filler));
            let base: String = (0..5000).filter(|key| key % 100 != 7).map(item).collect();
            let target: String = (0..5000).map(item).collect();
            let delta = Delta::between(base.as_bytes(), target.as_bytes());
            assert_eq!(delta.apply(base.as_bytes()).unwrap(), target);
            assert!(
                delta.encoded_len() * 40 < target.len(),
                "{filler}: {}",
                delta.encoded_len()
            );
        }
    }
}
