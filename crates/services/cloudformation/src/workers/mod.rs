//! Executes stack operations. See `docs/internals/adr/0070-stacks.md`.

mod apply;
mod context;
mod create;
mod custom;
mod delete;
mod journal;
mod nested;
pub(crate) mod notifications;
mod phases;
mod policies;
mod step;
pub(crate) mod supervisor;
mod update;
