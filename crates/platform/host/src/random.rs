//! What is left to chance: ids, and a choice among many.

use levada_wire::message::Uuid;
use rand::RngExt as _;

/// A new id.
pub fn uuid() -> Uuid {
    Uuid::of(rand::rng().random())
}

/// A number below `count`; 0 if that is 0.
pub fn below(count: usize) -> usize {
    rand::rng().random_range(0..count.max(1))
}
