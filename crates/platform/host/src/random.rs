//! Random IDs and numbers.

use levada_wire::message::Uuid;
use rand::RngExt as _;

/// A random UUID.
pub fn uuid() -> Uuid {
    Uuid::from_random_bytes(rand::rng().random())
}

/// A random number below `count`, or 0 if `count` is 0.
pub fn below(count: usize) -> usize {
    rand::rng().random_range(0..count.max(1))
}
