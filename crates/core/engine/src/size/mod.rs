//! Counts the memory of the state, and what the next checkpoint has to write.
//!
//! Each structure implements [`Measure`] in constant time, from its length and from running totals. Sizes depend on a
//! replica's history, so no command may depend on them. `tests/integration/sizes/` compares them with the allocator.

mod resources;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::iter::Sum;
use std::ops::{Add, Sub};

pub(crate) use resources::Resources;

/// What a changed entry costs until it is in a checkpoint: its key in a change log, its rows, and the ranges of the rows
/// around them.
const CHANGE_BYTES: u64 = 384;
/// The reference count that a `Bytes` allocates when it is first cloned.
pub(crate) const SHARED_BYTES: u64 = 32;
/// The number of entries that a node of the standard library's B-tree can hold.
const NODE_ENTRIES: usize = 11;

/// The size of a part of the state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateSize {
    /// The allocated bytes.
    pub memory: u64,
    /// The part of `memory` that sealing the tails of logs would free.
    pub tails: u64,
    /// The number of sealed blocks, each of which also has an entry in the block store's index.
    pub blocks: u64,
    /// An upper estimate of the bytes that the next checkpoint needs, in memory and on disk.
    pub unsaved: u64,
}

impl StateSize {
    pub(crate) fn of_memory(memory: u64) -> Self {
        Self {
            memory,
            ..Self::default()
        }
    }

    pub(crate) fn of_changes(count: u64) -> Self {
        Self {
            unsaved: count * CHANGE_BYTES,
            ..Self::default()
        }
    }

    /// Adds `bytes` that the `len` entries of a collection own and write to their rows. `changed` of them have changed.
    pub(crate) fn with_contents(self, bytes: u64, len: usize, changed: u64) -> Self {
        Self {
            memory: self.memory + bytes,
            unsaved: self.unsaved + bytes / len.max(1) as u64 * changed.min(len as u64),
            ..self
        }
    }

    fn combine(self, other: Self, operation: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            memory: operation(self.memory, other.memory),
            tails: operation(self.tails, other.tails),
            blocks: operation(self.blocks, other.blocks),
            unsaved: operation(self.unsaved, other.unsaved),
        }
    }
}

impl Add for StateSize {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        self.combine(other, u64::saturating_add)
    }
}

impl Sub for StateSize {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self.combine(other, u64::saturating_sub)
    }
}

impl Sum for StateSize {
    fn sum<I: Iterator<Item = Self>>(sizes: I) -> Self {
        sizes.fold(Self::default(), Self::add)
    }
}

/// The kinds of state in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateKind {
    /// The definitions of all resources.
    Catalog,
    /// Queues, with their groups, claims and deduplication IDs.
    Queues,
    /// The shards of streams, log groups and change feeds.
    Streams,
    /// Topics, with their archives and deduplication IDs.
    Topics,
    /// Tables with their indexes, and the keys of buckets and schedules.
    Tables,
    /// Messages on their way to another partition.
    Transfers,
    /// Idempotency tokens, cached outcomes and tombstones.
    Tokens,
}

impl StateKind {
    /// Every kind, in the order of declaration.
    pub const ALL: [Self; 7] = [
        Self::Catalog,
        Self::Queues,
        Self::Streams,
        Self::Topics,
        Self::Tables,
        Self::Transfers,
        Self::Tokens,
    ];

    /// The name in metrics and reports.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Catalog => "catalog",
            Self::Queues => "queues",
            Self::Streams => "streams",
            Self::Topics => "topics",
            Self::Tables => "tables",
            Self::Transfers => "transfers",
            Self::Tokens => "tokens",
        }
    }
}

/// A structure that counts what it owns, excluding its own `size_of`.
///
/// Implementations destructure `self` without `..`, so that the compiler reports a new field.
pub(crate) trait Measure {
    fn size(&self) -> StateSize;
}

/// The bytes that the allocator uses for a request. It has four size classes for each power of two.
pub(crate) const fn allocation(bytes: usize) -> u64 {
    let step = match bytes {
        0..=128 => 16,
        _ => 1 << ((bytes - 1).ilog2() - 2),
    };
    bytes.next_multiple_of(step) as u64
}

/// The bytes of a B-tree, excluding what its entries own. A leaf and its key in the parent hold about seven entries.
pub(crate) const fn tree_bytes<K, V>(len: usize) -> u64 {
    let leaf = allocation(12 + NODE_ENTRIES * (size_of::<K>() + size_of::<V>()));
    match len {
        0 => 0,
        1..=NODE_ENTRIES => leaf,
        _ => len as u64 * (leaf + 16) / 6,
    }
}

impl<K, V> Measure for BTreeMap<K, V> {
    fn size(&self) -> StateSize {
        StateSize::of_memory(tree_bytes::<K, V>(self.len()))
    }
}

impl<K> Measure for BTreeSet<K> {
    fn size(&self) -> StateSize {
        StateSize::of_memory(tree_bytes::<K, ()>(self.len()))
    }
}

impl<T> Measure for VecDeque<T> {
    fn size(&self) -> StateSize {
        StateSize::of_memory((self.capacity() * size_of::<T>()) as u64)
    }
}

impl<T> Measure for Vec<T> {
    fn size(&self) -> StateSize {
        StateSize::of_memory((self.capacity() * size_of::<T>()) as u64)
    }
}

/// Below this many entries, a list manages its capacity as usual.
const LARGE_LIST_LEN: usize = 1_024;

/// Makes room for one more entry. A large list grows by a quarter, because doubling it could exhaust a node.
pub(crate) fn reserve_one<T>(list: &mut VecDeque<T>) {
    if list.len() == list.capacity() && list.len() >= LARGE_LIST_LEN {
        list.reserve_exact(list.len() / 4);
    }
}

/// Frees the capacity of a large list that is less than two thirds full.
pub(crate) fn release_unused<T>(list: &mut VecDeque<T>) {
    if list.capacity() > LARGE_LIST_LEN && list.len() < list.capacity() / 3 * 2 {
        list.shrink_to(LARGE_LIST_LEN.max(list.len() + list.len() / 8));
    }
}
