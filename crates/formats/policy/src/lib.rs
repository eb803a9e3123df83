//! Parsers and evaluators for the policy languages of the AWS services.
//!
//! [`filter`]: which subscription of a topic gets which message. [`pattern`]: which events a function gets. [`iam`]:
//! who may do what to a queue or a topic.
//!
//! This crate must not know about policy storage, request handling or time: it has no I/O, no clock and no global
//! state. It never panics on any input, and its recursion is bounded. The gateway uses it to validate policies, and
//! publishing uses it to select subscriptions.

mod cidr;
pub mod filter;
pub mod iam;
pub mod pattern;
pub mod work;

use levada_types::json;
