//! Computes the MD5 of several inputs in parallel with SIMD, one input per vector element. Source: RFC 1321.
//!
//! Each MD5 step depends on the previous one, so a single input leaves most of a core idle. Twelve inputs in parallel
//! take less time than three in sequence. The digest is the only hot spot of a send. Existing crates for parallel MD5 are
//! alpha releases or use assembly.

use std::array::from_fn;

use wide::u32x4;

/// Three independent vectors keep the core busy while one of them waits for its previous step.
const VECTORS: usize = 3;
/// The number of inputs that are hashed in parallel.
pub(super) const SIMD_WIDTH: usize = 4 * VECTORS;

/// One SIMD block step takes about as long as this many scalar blocks.
const COST: usize = 3;

const BLOCK_BYTES: usize = 64;
/// The padding is a one bit, zeros, and the input length in this many bytes.
const LENGTH_BYTES: usize = 8;

const START: [u32; 4] = [0x6745_2301, 0xefcd_ab89, 0x98ba_dcfe, 0x1032_5476];

/// What step `n` adds: the first 32 bits of `|sin(n + 1)|`.
#[rustfmt::skip]
const SINES: [u32; 64] = [
    0xd76a_a478, 0xe8c7_b756, 0x2420_70db, 0xc1bd_ceee, 0xf57c_0faf, 0x4787_c62a, 0xa830_4613, 0xfd46_9501,
    0x6980_98d8, 0x8b44_f7af, 0xffff_5bb1, 0x895c_d7be, 0x6b90_1122, 0xfd98_7193, 0xa679_438e, 0x49b4_0821,
    0xf61e_2562, 0xc040_b340, 0x265e_5a51, 0xe9b6_c7aa, 0xd62f_105d, 0x0244_1453, 0xd8a1_e681, 0xe7d3_fbc8,
    0x21e1_cde6, 0xc337_07d6, 0xf4d5_0d87, 0x455a_14ed, 0xa9e3_e905, 0xfcef_a3f8, 0x676f_02d9, 0x8d2a_4c8a,
    0xfffa_3942, 0x8771_f681, 0x6d9d_6122, 0xfde5_380c, 0xa4be_ea44, 0x4bde_cfa9, 0xf6bb_4b60, 0xbebf_bc70,
    0x289b_7ec6, 0xeaa1_27fa, 0xd4ef_3085, 0x0488_1d05, 0xd9d4_d039, 0xe6db_99e5, 0x1fa2_7cf8, 0xc4ac_5665,
    0xf429_2244, 0x432a_ff97, 0xab94_23a7, 0xfc93_a039, 0x655b_59c3, 0x8f0c_cc92, 0xffef_f47d, 0x8584_5dd1,
    0x6fa8_7e4f, 0xfe2c_e6e0, 0xa301_4314, 0x4e08_11a1, 0xf753_7e82, 0xbd3a_f235, 0x2ad7_d2bb, 0xeb86_d391,
];

type Block = [u8; BLOCK_BYTES];
/// One word of each input.
type Words = [u32x4; VECTORS];

/// A padded MD5 input: its complete blocks, followed by one or two blocks with the remainder and the padding.
struct Padded<'a> {
    whole: &'a [Block],
    end: [Block; 2],
    blocks: usize,
}

impl<'a> Padded<'a> {
    fn new(text: &'a [u8]) -> Self {
        let (whole, rest) = text.as_chunks();
        let mut end = [[0; BLOCK_BYTES]; 2];
        let end_blocks = (rest.len() + 1 + LENGTH_BYTES).div_ceil(BLOCK_BYTES);
        let bytes = end[..end_blocks].as_flattened_mut();
        bytes[..rest.len()].copy_from_slice(rest);
        bytes[rest.len()] = 0x80;
        let bits = (text.len() as u64).wrapping_mul(8);
        bytes[end_blocks * BLOCK_BYTES - LENGTH_BYTES..].copy_from_slice(&bits.to_le_bytes());
        let blocks = whole.len() + end_blocks;
        Self { whole, end, blocks }
    }

    /// Returns block `n`. Past the end of the input, it returns an arbitrary block.
    fn block(&self, n: usize) -> &Block {
        match n.checked_sub(self.whole.len()) {
            None => &self.whole[n],
            Some(of_end) => &self.end[of_end.min(1)],
        }
    }
}

/// Whether hashing these inputs in parallel is faster than in sequence. There must be at most [`SIMD_WIDTH`].
pub(super) fn is_faster(texts: &[&[u8]]) -> bool {
    let lengths = texts.iter().map(|text| text.len() + BLOCK_BYTES);
    lengths.clone().sum::<usize>() >= COST * lengths.max().unwrap_or(1)
}

/// Returns the digest of each input. The longest input determines the running time.
pub(super) fn digests(texts: [&[u8]; SIMD_WIDTH]) -> [[u8; 16]; SIMD_WIDTH] {
    let texts = texts.map(Padded::new);
    let mut state = START.map(|word| [u32x4::splat(word); VECTORS]);
    let mut digests = [[0; 16]; SIMD_WIDTH];
    let longest = texts.iter().map(|text| text.blocks).max();
    for n in 0..longest.unwrap_or(0) {
        compress(&mut state, &words_of(from_fn(|slot| texts[slot].block(n))));
        for slot in (0..SIMD_WIDTH).filter(|slot| texts[*slot].blocks == n + 1) {
            for (bytes, words) in digests[slot].as_chunks_mut().0.iter_mut().zip(&state) {
                *bytes = words[slot / 4].as_array()[slot % 4].to_le_bytes();
            }
        }
    }
    digests
}

/// Transposes one block per input into vectors of first words, second words, and so on.
fn words_of(blocks: [&Block; SIMD_WIDTH]) -> [Words; 16] {
    let mut words = [[u32x4::ZERO; VECTORS]; 16];
    for (vector, blocks) in blocks.as_chunks::<4>().0.iter().enumerate() {
        for first in [0, 4, 8, 12] {
            let row = |slot: usize| {
                let word = |n: usize| u32::from_le_bytes(blocks[slot].as_chunks().0[first + n]);
                u32x4::from_array([word(0), word(1), word(2), word(3)])
            };
            let columns = u32x4::transpose([row(0), row(1), row(2), row(3)]);
            for (words, column) in words[first..].iter_mut().zip(columns) {
                words[vector] = column;
            }
        }
    }
    words
}

fn compress(state: &mut [Words; 4], words: &[Words; 16]) {
    let mut next = *state;
    let mut round = Round {
        state: &mut next,
        words,
    };
    round.run::<7, 12, 17, 22>(0, |n| n, |b, c, d| d ^ (b & (c ^ d)));
    round.run::<5, 9, 14, 20>(16, |n| 5 * n + 1, |b, c, d| c ^ (d & (b ^ c)));
    round.run::<4, 11, 16, 23>(32, |n| 3 * n + 5, |b, c, d| b ^ (c ^ d));
    round.run::<6, 10, 15, 21>(48, |n| 7 * n, |b, c, d| c ^ (b | !d));
    for (word, more) in state.as_flattened_mut().iter_mut().zip(next.as_flattened()) {
        *word += *more;
    }
}

struct Round<'a> {
    state: &'a mut [Words; 4],
    words: &'a [Words; 16],
}

impl Round<'_> {
    /// Runs sixteen steps from `first`, cycling through the four rotation constants. `pick` selects the word that a
    /// step reads.
    #[inline(always)]
    fn run<const A: u32, const D: u32, const C: u32, const B: u32>(
        &mut self,
        first: usize,
        pick: impl Fn(usize) -> usize,
        mix: impl Fn(u32x4, u32x4, u32x4) -> u32x4,
    ) {
        let [mut a, mut b, mut c, mut d] = *self.state;
        for n in (first..first + 16).step_by(4) {
            let step = |n: usize, by: u32, a: &mut Words, b: &Words, c: &Words, d: &Words| {
                let (word, sine) = (&self.words[pick(n) % 16], u32x4::splat(SINES[n]));
                for v in 0..VECTORS {
                    let sum = a[v] + word[v] + sine + mix(b[v], c[v], d[v]);
                    a[v] = b[v] + ((sum << by) | (sum >> (32 - by)));
                }
            };
            step(n, A, &mut a, &b, &c, &d);
            step(n + 1, D, &mut d, &a, &b, &c);
            step(n + 2, C, &mut c, &d, &a, &b);
            step(n + 3, B, &mut b, &c, &d, &a);
        }
        *self.state = [a, b, c, d];
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::Md5;

    /// Tests lengths on both sides of each block boundary, where the padding changes, in every vector element.
    #[test]
    fn simd_digest_matches_scalar_for_every_length_and_slot() {
        let bytes: Vec<u8> = (0..=u8::MAX).rev().collect();
        let lengths = 3 * BLOCK_BYTES + 2;
        for first in 0..lengths {
            let texts = from_fn(|slot| &bytes[slot..][..(first + 17 * slot) % lengths]);
            assert_eq!(digests(texts), texts.map(|text| Md5::compute(text).0));
        }
    }

    #[test]
    fn simd_is_not_chosen_when_one_input_dominates() {
        let (long, short) = (&[0; 10_000][..], &[0; 10][..]);
        assert!(is_faster(&[long; 3]) && is_faster(&[short; 10]));
        assert!(!is_faster(&[long, short, short, short]) && !is_faster(&[long; 2]));
    }
}
