//! A compact in-memory encoding of one series. An hour of 10,000 queues has millions of points, mostly small integers.
//!
//! Time is counted in ticks, which are minutes or seconds. A segment holds 60 ticks.
//!
//! ```text
//! segment  for each tick with a point, in order: offset u8, length varint, point
//! point    sum; unless it is a single sample: count, minimum, maximum, length-delimited buckets
//! number   a u32: twice its value as a varint; otherwise 1, then an f64
//! ```

use std::ops::Range;

use bytes::Buf as _;
use prost::Message as _;
use prost::encoding::{decode_varint, encode_varint};

use crate::point::{Bucket, Point};

const SEGMENT_TICKS: u64 = 60;
/// The tag before an `f64`.
const FLOAT_TAG: u64 = 1;

#[derive(Clone, Debug, Default)]
pub(crate) struct PackedSeries(Vec<Segment>);

#[derive(Clone, Debug)]
struct Segment {
    /// The first minute or second that the segment covers.
    start: u64,
    packed: Vec<u8>,
}

struct PackedPoint<'a> {
    tick: u64,
    extent: Range<usize>,
    point: &'a [u8],
}

impl PackedSeries {
    /// Merges a point into a tick, and returns the growth in bytes.
    pub(crate) fn add(&mut self, tick: u64, point: &Point) -> usize {
        let start = tick - tick % SEGMENT_TICKS;
        let (index, before) = match self.index(start) {
            Ok(index) => (index, self.0[index].bytes()),
            Err(index) => {
                let packed = Vec::new();
                self.0.reserve_exact(1);
                self.0.insert(index, Segment { start, packed });
                (index, 0)
            }
        };
        self.0[index].add(tick, point);
        self.0[index].bytes() - before
    }

    pub(crate) fn points(&self) -> impl Iterator<Item = (u64, Point)> {
        let slot = self.0.iter().flat_map(Segment::slots);
        slot.filter_map(|slot| Some((slot.tick, unpack(slot.point)?)))
    }

    /// The first tick of each segment.
    pub(crate) fn start_ticks(&self) -> impl Iterator<Item = u64> {
        self.0.iter().map(|segment| segment.start)
    }

    /// Removes the segment whose first tick is `start`.
    pub(crate) fn take(&mut self, start: u64) -> Option<Self> {
        let index = self.index(start).ok()?;
        Some(Self(vec![self.0.remove(index)]))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The estimated memory usage of the series.
    pub(crate) fn bytes(&self) -> usize {
        self.0.iter().map(Segment::bytes).sum()
    }

    fn index(&self, start: u64) -> Result<usize, usize> {
        self.0.binary_search_by_key(&start, |segment| segment.start)
    }
}

impl Segment {
    fn add(&mut self, tick: u64, point: &Point) {
        let end = self.packed.len();
        let (replaced, point) = match self.slots().find(|slot| slot.tick >= tick) {
            Some(slot) if slot.tick == tick => {
                let mut sum = unpack(slot.point).unwrap_or_default();
                sum.merge(point);
                (slot.extent, pack(&sum))
            }
            Some(later) => (later.extent.start..later.extent.start, pack(point)),
            None => (end..end, pack(point)),
        };
        let mut head = vec![(tick % SEGMENT_TICKS) as u8];
        encode_varint(point.len() as u64, &mut head);
        self.packed.splice(replaced, head.into_iter().chain(point));
    }

    fn slots(&self) -> impl Iterator<Item = PackedPoint<'_>> {
        let mut rest = &self.packed[..];
        std::iter::from_fn(move || {
            let start = self.packed.len() - rest.len();
            let tick = self.start + u64::from(rest.try_get_u8().ok()?);
            let length = prost::decode_length_delimiter(&mut rest).ok()?;
            let point = rest.split_off(..length)?;
            let extent = start..self.packed.len() - rest.len();
            Some(PackedPoint {
                tick,
                extent,
                point,
            })
        })
    }

    fn bytes(&self) -> usize {
        size_of::<Self>() + self.packed.capacity()
    }
}

fn pack(point: &Point) -> Vec<u8> {
    let mut packed = Vec::new();
    put_number(&mut packed, point.sum);
    if *point != Point::from_samples(point.sum, 1.0) {
        for number in [point.count, point.minimum, point.maximum] {
            put_number(&mut packed, number);
        }
        for bucket in &point.buckets {
            // Writing to a `Vec` cannot fail.
            let _ = bucket.encode_length_delimited(&mut packed);
        }
    }
    packed
}

fn unpack(mut packed: &[u8]) -> Option<Point> {
    let mut point = Point::from_samples(number(&mut packed)?, 1.0);
    if !packed.is_empty() {
        for field in [&mut point.count, &mut point.minimum, &mut point.maximum] {
            *field = number(&mut packed)?;
        }
    }
    while !packed.is_empty() {
        let bucket = Bucket::decode_length_delimited(&mut packed);
        point.buckets.push(bucket.ok()?);
    }
    Some(point)
}

fn put_number(packed: &mut Vec<u8>, number: f64) {
    let whole = number as u32;
    if f64::from(whole).to_bits() == number.to_bits() {
        encode_varint(u64::from(whole) * 2, packed);
    } else {
        encode_varint(FLOAT_TAG, packed);
        packed.extend(number.to_le_bytes());
    }
}

fn number(packed: &mut &[u8]) -> Option<f64> {
    match decode_varint(packed).ok()? {
        FLOAT_TAG => packed.try_get_f64_le().ok(),
        twice => u32::try_from(twice / 2).ok().map(f64::from),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn single_integer_sample_packs_into_four_bytes() {
        let mut packed = PackedSeries::default();
        packed.add(7, &Point::from_samples(8_000.0, 1.0));
        assert_eq!(packed.0[0].packed.len(), 4);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn points_round_trip_in_any_order(
            values in prop::collection::vec(
                (0..200_u64, prop_oneof![any::<u32>().prop_map(f64::from), -1e30..1e30, Just(0.0)], 1..3_u32),
                0..300,
            ),
        ) {
            let (mut packed, mut bytes) = (PackedSeries::default(), 0);
            let mut expected = BTreeMap::<u64, Point>::new();
            for (tick, value, count) in values {
                let point = Point::from_samples(value, f64::from(count));
                bytes += packed.add(tick, &point);
                expected.entry(tick).or_default().merge(&point);
            }
            prop_assert_eq!(Vec::from_iter(packed.points()), Vec::from_iter(expected));
            prop_assert_eq!(bytes, packed.bytes());
        }
    }
}
