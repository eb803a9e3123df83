//! The policy languages of the AWS services, as functions of their texts.
//!
//! [`filter`]: which subscription of a topic gets which message. [`pattern`]: which events a function gets. [`iam`]:
//! who may do what to a queue or a topic.
//!
//! This crate must not know where policies are kept, what a request is or what time it is: it has no I/O, no clock and
//! no state but what it is given. It never panics, whatever the text, and its recursion is bounded. The gateway
//! validates policies with it, and publishing asks it which subscriptions get a message.

mod cidr;
pub mod filter;
pub mod iam;
pub mod pattern;
pub mod work;

use levada_types::json;
