//! AWS Key Management Service.
//!
//! Keys, aliases and grants are catalog rows. There are no workers: a key that is due for rotation is rotated when it
//! next encrypts, and a deleted key is hidden immediately and purged by the account's next `CreateKey`.

mod actions;
mod authorization;
mod call;
mod ciphertext;
mod key_pairs;
mod model;
mod policy;
mod resource_keys;
mod resource_types;
mod service;
#[path = "../generated/shapes.rs"]
mod shapes;
mod specs;
mod store;

pub use resource_types::RESOURCE_TYPES;
pub use service::{API, Kms};
