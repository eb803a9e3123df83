//! The documents of the admin API (`/_levada/`), shared by the server, the CLI and the console.
//!
//! The JSON keys are a public interface. Readers accept missing and unknown keys, because the node may be of another version.
//! In a list, `after` is the cursor of the next page.

#![expect(missing_docs, reason = "fields are described on their structs")]

pub mod alarms;
pub mod applications;
pub mod auth;
pub mod cluster;
pub mod common;
pub mod doctor;
pub mod endpoints;
pub mod firehose;
pub mod functions;
pub mod metrics;
pub mod node_names;
pub mod outbox;
pub mod patterns;
pub mod pipes;
pub mod queues;
pub mod quotas;
pub mod report;
pub mod routes;
pub mod schedules;
pub mod scrub;
pub mod search;
pub mod similar;
pub mod status;
pub mod streams;
pub mod tables;
pub mod tiering;
pub mod topics;
pub mod topology;
pub mod trace;
pub mod upgrade;
pub mod video;
