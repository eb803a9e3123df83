//! Deserializers that validate one setting of the configuration file, so that an error has its line number.

use std::collections::BTreeMap;
use std::path::PathBuf;

use levada_gateway::{AdminCallers, AuthMode, Origin};
use levada_types::{AccountId, QueueName, Region};
use serde::de::{Deserialize, Deserializer, Error};

use super::listen::Listen;
use super::values::{self, ParseResult};
use super::{DELETED_NAME_WAIT_SECS_MAX, LogFormat, ON_DEMAND_WINDOW_SECS_MAX, PARTITIONS_MAX};

/// Deserializes a string, and parses it with `parse_value`.
fn parse_string<'de, D: Deserializer<'de>, T>(
    d: D,
    parse_value: impl Fn(&str) -> ParseResult<T>,
) -> Result<T, D::Error> {
    let text = String::deserialize(d)?;
    parse_value(&text)
        .map_err(|expected| D::Error::custom(format_args!("{text:?} is not {expected}")))
}

/// Every path setting uses this, so that it can start with `~`.
pub(super) fn path<'de, D: Deserializer<'de>>(d: D) -> Result<Option<PathBuf>, D::Error> {
    parse_string(d, values::path).map(Some)
}

pub(super) fn stream_name<'de, D: Deserializer<'de>>(d: D) -> Result<Option<String>, D::Error> {
    parse_string(d, values::stream_name).map(Some)
}

pub(super) fn listen<'de, D: Deserializer<'de>>(d: D) -> Result<Option<Listen>, D::Error> {
    parse_string(d, Listen::parse).map(Some)
}

pub(super) fn origins<'de, D: Deserializer<'de>>(d: D) -> Result<Vec<Origin>, D::Error> {
    let origin = |text: String| {
        values::origin(&text)
            .map_err(|expected| D::Error::custom(format_args!("{text:?} is not {expected}")))
    };
    let texts = Vec::<String>::deserialize(d)?;
    texts.into_iter().map(origin).collect()
}

pub(super) fn account<'de, D: Deserializer<'de>>(d: D) -> Result<Option<AccountId>, D::Error> {
    parse_string(d, values::account).map(Some)
}

pub(super) fn region<'de, D: Deserializer<'de>>(d: D) -> Result<Option<Region>, D::Error> {
    parse_string(d, values::region).map(Some)
}

pub(super) fn flink_address<'de, D: Deserializer<'de>>(
    d: D,
) -> Result<Option<levada_flink::Address>, D::Error> {
    parse_string(d, values::flink_address).map(Some)
}

pub(super) fn base_url<'de, D: Deserializer<'de>>(d: D) -> Result<Option<String>, D::Error> {
    parse_string(d, values::base_url).map(Some)
}

pub(super) fn member<'de, D: Deserializer<'de>>(d: D) -> Result<Option<String>, D::Error> {
    parse_string(d, values::member).map(Some)
}

pub(super) fn repair_after_secs<'de, D: Deserializer<'de>>(d: D) -> Result<Option<u32>, D::Error> {
    within(d, 0, u32::MAX)
}

pub(super) fn repair_mib_per_sec<'de, D: Deserializer<'de>>(d: D) -> Result<Option<u32>, D::Error> {
    within(d, 1, u32::MAX)
}

pub(super) fn zone<'de, D: Deserializer<'de>>(d: D) -> Result<Option<String>, D::Error> {
    parse_string(d, values::zone).map(Some)
}

pub(super) fn auth<'de, D: Deserializer<'de>>(d: D) -> Result<Option<AuthMode>, D::Error> {
    parse_string(d, values::auth).map(Some)
}

pub(super) fn callers<'de, D: Deserializer<'de>>(d: D) -> Result<Option<AdminCallers>, D::Error> {
    parse_string(d, values::admin_callers).map(Some)
}

pub(super) fn format<'de, D: Deserializer<'de>>(d: D) -> Result<Option<LogFormat>, D::Error> {
    parse_string(d, values::log_format).map(Some)
}

pub(super) fn members<'de, D: Deserializer<'de>>(d: D) -> Result<Vec<String>, D::Error> {
    let texts = Vec::<String>::deserialize(d)?;
    let one = |text: &String| {
        values::member(text)
            .map_err(|expected| D::Error::custom(format_args!("{text:?} is not {expected}")))
    };
    texts.iter().map(one).collect()
}

pub(super) fn queue_name<'de, D: Deserializer<'de>>(d: D) -> Result<QueueName, D::Error> {
    let expected = "a valid queue name (1 to 80 letters, digits, hyphens and underscores; FIFO queue names end in .fifo)";
    let name = |text: &str| text.parse::<QueueName>().map_err(|_| expected.to_owned());
    parse_string(d, name)
}

/// A number or a boolean, which a templating tool may have quoted.
#[derive(serde::Deserialize)]
#[serde(untagged, expecting = "expected a string, an integer or a boolean")]
enum Plain {
    Flag(bool),
    Number(i64),
    Text(String),
}

pub(super) fn flag<'de, D: Deserializer<'de>>(d: D) -> Result<Option<bool>, D::Error> {
    let text = match Plain::deserialize(d)? {
        Plain::Flag(flag) => return Ok(Some(flag)),
        Plain::Number(number) => number.to_string(),
        Plain::Text(text) => text,
    };
    let parsed = values::flag(&text);
    parsed
        .map(Some)
        .map_err(|expected| D::Error::custom(format_args!("{text:?} is not {expected}")))
}

/// A whole number within bounds.
pub(super) fn within<'de, D: Deserializer<'de>>(
    d: D,
    min: u32,
    max: u32,
) -> Result<Option<u32>, D::Error> {
    let number = match Plain::deserialize(d)? {
        Plain::Number(number) => number,
        Plain::Text(text) => match text.trim().parse() {
            Ok(number) => number,
            Err(_) => {
                return Err(D::Error::custom(format_args!("{text:?} is not an integer")));
            }
        },
        Plain::Flag(_) => return Err(D::Error::custom("expected an integer")),
    };
    match u32::try_from(number) {
        Ok(n) if (min..=max).contains(&n) => Ok(Some(n)),
        _ => Err(D::Error::custom(format_args!(
            "{number} is out of range: expected {min} to {max}"
        ))),
    }
}

pub(super) fn memory_limit<'de, D: Deserializer<'de>>(d: D) -> Result<Option<u64>, D::Error> {
    super::tiering::parsed(d, values::memory_limit)
}

pub(super) fn partitions<'de, D: Deserializer<'de>>(d: D) -> Result<Option<u32>, D::Error> {
    within(d, 1, PARTITIONS_MAX)
}

pub(super) fn deleted_name_wait_secs<'de, D: Deserializer<'de>>(
    d: D,
) -> Result<Option<u32>, D::Error> {
    within(d, 0, DELETED_NAME_WAIT_SECS_MAX)
}

pub(super) fn on_demand_window_secs<'de, D: Deserializer<'de>>(
    d: D,
) -> Result<Option<u32>, D::Error> {
    within(d, 1, ON_DEMAND_WINDOW_SECS_MAX)
}

/// Attributes can use TOML's own types: `VisibilityTimeout = 45`, `FifoQueue = true`, or a table for a policy.
pub(super) fn attributes<'de, D: Deserializer<'de>>(
    d: D,
) -> Result<BTreeMap<String, String>, D::Error> {
    let values = BTreeMap::<String, toml::Value>::deserialize(d)?;
    let text = |(name, value): (String, toml::Value)| {
        let text = match value {
            toml::Value::String(text) => text,
            toml::Value::Integer(number) => number.to_string(),
            toml::Value::Boolean(flag) => flag.to_string(),
            table @ toml::Value::Table(_) => {
                serde_json::to_string(&table).map_err(D::Error::custom)?
            }
            _ => {
                let expected = "a string, an integer, a boolean or a table";
                return Err(D::Error::custom(format_args!(
                    "the attribute {name} must be {expected}"
                )));
            }
        };
        Ok((name, text))
    };
    values.into_iter().map(text).collect()
}
