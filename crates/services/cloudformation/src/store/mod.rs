//! The layout of the stack table. Every change of a stack's row is conditional on the row that was read.

pub(crate) mod events;
pub(crate) mod exports;
pub(crate) mod stack_store;
pub(crate) mod stacks;
pub(crate) mod table;
pub(crate) mod usage;
