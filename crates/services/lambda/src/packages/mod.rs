//! The storage of deployment packages.
//!
//! A package is stored under its hash before any row refers to it, so a function never has missing or partial code.
//! Functions, versions and layers share identical packages, and the `collector` deletes those that none refers to.

pub(crate) mod builder;
pub(crate) mod collector;
pub(crate) mod migration;
pub(crate) mod store;
pub(crate) mod validation;
