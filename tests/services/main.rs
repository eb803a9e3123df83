//! Tests of the services, through their AWS APIs, on a node with paused time. See docs/internals/testing.md.

mod harness;
mod resources;

mod access;
mod admin_access;
mod cloudwatch;
mod disk_space;
mod events;
mod firehose;
mod kinesis;
mod lag;
mod lambda;
mod logs;
mod missed_schedules;
mod pipes;
mod resource_checks;
mod schedule_views;
mod schedules;
mod sns;
mod sqs;
mod table_expiry;
mod table_streams;
mod traces;
mod web_identity;
