//! `[scrub]`: how often and how fast stored data is verified.

use std::time::Duration;

use levada_node::{ScrubOptions, ScrubSchedule};
use serde::{Deserialize, Deserializer};

use super::fields::within;
use super::variables::Variables;
use super::{ConfigError, values};

/// The longest retention period of a stream.
const INTERVAL_SECS_MAX: u32 = 365 * 86_400;
const MIB_PER_SEC_MAX: u32 = 1_024;

/// `[scrub]` as it is written.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Table {
    #[serde(deserialize_with = "interval_secs")]
    interval_secs: Option<u32>,
    #[serde(deserialize_with = "mib_per_sec")]
    mib_per_sec: Option<u32>,
    tiered: Option<bool>,
    #[serde(deserialize_with = "interval_secs")]
    tiered_interval_secs: Option<u32>,
    #[serde(deserialize_with = "mib_per_sec")]
    tiered_mib_per_sec: Option<u32>,
}

fn interval_secs<'de, D: Deserializer<'de>>(d: D) -> Result<Option<u32>, D::Error> {
    within(d, 0, INTERVAL_SECS_MAX)
}

fn mib_per_sec<'de, D: Deserializer<'de>>(d: D) -> Result<Option<u32>, D::Error> {
    within(d, 1, MIB_PER_SEC_MAX)
}

pub(super) fn overlay(table: &mut Table, variables: &Variables<'_>) -> Result<(), ConfigError> {
    let secs = values::within(0, INTERVAL_SECS_MAX);
    let rate = values::within(1, MIB_PER_SEC_MAX);
    variables.set(
        "LEVADA_SCRUB_INTERVAL_SECS",
        &mut table.interval_secs,
        &secs,
    )?;
    variables.set("LEVADA_SCRUB_MIB_PER_SEC", &mut table.mib_per_sec, &rate)?;
    variables.set("LEVADA_SCRUB_TIERED", &mut table.tiered, values::flag)?;
    let interval = &mut table.tiered_interval_secs;
    variables.set("LEVADA_SCRUB_TIERED_INTERVAL_SECS", interval, &secs)?;
    let tiered_rate = &mut table.tiered_mib_per_sec;
    variables.set("LEVADA_SCRUB_TIERED_MIB_PER_SEC", tiered_rate, &rate)
}

pub(super) fn complete(table: Table) -> ScrubOptions {
    let schedule = |secs: Option<u32>, rate: Option<u32>, default: ScrubSchedule| ScrubSchedule {
        interval: secs.map_or(default.interval, |secs| Duration::from_secs(secs.into())),
        mib_per_sec: rate.unwrap_or(default.mib_per_sec),
    };
    let (secs, rate) = (table.tiered_interval_secs, table.tiered_mib_per_sec);
    ScrubOptions {
        disk: schedule(table.interval_secs, table.mib_per_sec, ScrubSchedule::DISK),
        tiered: (table.tiered != Some(false)).then(|| schedule(secs, rate, ScrubSchedule::TIERED)),
    }
}
