//! Parses the values of settings, from the file and from the environment.

use std::fmt::Display;
use std::path::PathBuf;

use levada_gateway::{AdminCallers, AuthMode, Origin};
use levada_types::{AccountId, Region};

use super::LogFormat;

/// A parsed value, or a description of what was expected.
pub(super) type ParseResult<T> = Result<T, String>;

pub(super) const MEMBER_EXPECTED: &str =
    "a host and a port such as 10.0.0.1:7100 or levada-0.levada:7100";
/// Source: `CreateStream` in the Kinesis API reference.
const STREAM_NAME_BYTES_MAX: usize = 128;
/// The maximum length of a zone's name.
const ZONE_BYTES_MAX: usize = 64;

pub(super) fn text(text: &str) -> ParseResult<String> {
    Ok(text.to_owned())
}

pub(super) fn path(text: &str) -> ParseResult<PathBuf> {
    levada_client::expand_home(text.as_ref()).map_err(str::to_owned)
}

pub(super) fn stream_name(text: &str) -> ParseResult<String> {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    if text.is_empty() || text.len() > STREAM_NAME_BYTES_MAX || !text.chars().all(is_valid) {
        return expected(
            "a stream name of 1 to 128 letters, digits, hyphens, dots and underscores",
        );
    }
    Ok(text.to_owned())
}

/// A boolean in any of its common spellings.
pub(super) fn flag(text: &str) -> ParseResult<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" => Ok(false),
        _ => expected("true or false"),
    }
}

/// A whole number within bounds.
pub(super) fn within(min: u32, max: u32) -> impl Fn(&str) -> ParseResult<u32> {
    move |text| {
        let number = text.trim().parse().ok();
        let fits = number.filter(|number| (min..=max).contains(number));
        fits.ok_or_else(|| format!("an integer from {min} to {max}"))
    }
}

pub(super) fn account(text: &str) -> ParseResult<AccountId> {
    let account = text.trim().parse();
    account.or_else(|_| expected("an account ID of 12 digits such as \"000000000000\""))
}

pub(super) fn region(text: &str) -> ParseResult<Region> {
    let region = text.trim().parse();
    region.or_else(|_| expected("a region such as \"us-east-1\""))
}

/// A URL with a scheme and a host, but no path.
pub(super) fn base_url(text: &str) -> ParseResult<String> {
    let text = text.trim().trim_end_matches('/');
    let host = ["http://", "https://"]
        .iter()
        .find_map(|scheme| text.strip_prefix(scheme))
        .unwrap_or_default();
    // The text is used as it was written, so it must not rely on the corrections that `url` makes.
    let is_bare =
        !host.is_empty() && !host.contains(|c: char| c.is_whitespace() || "/\\?#@".contains(c));
    if !is_bare || url::Url::parse(text).is_err() {
        return expected("a URL without a path, such as https://queues.example.com");
    }
    Ok(text.to_owned())
}

/// The address of a Flink endpoint.
pub(super) fn flink_address(text: &str) -> ParseResult<levada_flink::Address> {
    match levada_flink::Address::parse(text) {
        Ok(address) => Ok(address),
        Err(_) => expected("an address such as http://127.0.0.1:8081"),
    }
}

/// A CORS origin.
pub(super) fn origin(text: &str) -> ParseResult<Origin> {
    let expected =
        "an origin without a path, such as https://app.example.com, or * for all origins";
    text.parse().map_err(|_| expected.to_owned())
}

/// A comma-separated list of CORS origins.
pub(super) fn origins(text: &str) -> ParseResult<Vec<Origin>> {
    text.split(',').map(origin).collect()
}

/// Whether a text is a host and a port.
pub(super) fn is_host_and_port(text: &str) -> bool {
    text.rsplit_once(':').is_some_and(|(host, port)| {
        let host_is_clean = !host.contains(|c: char| c.is_whitespace() || c == '/' || c == ',');
        !host.is_empty() && host_is_clean && port.parse::<u16>().is_ok_and(|port| port != 0)
    })
}

/// Validates a peer's `HOST:PORT`. The host is resolved for each connection. The error describes what was expected.
pub fn member(text: &str) -> ParseResult<String> {
    let text = text.trim();
    if is_host_and_port(text) {
        return Ok(text.to_owned());
    }
    expected(MEMBER_EXPECTED)
}

/// A comma-separated list of peer addresses.
pub(super) fn members(text: &str) -> ParseResult<Vec<String>> {
    let one = |text: &str| {
        member(text).map_err(|expected| {
            format!("a comma-separated list in which each entry is {expected}; {text:?} is invalid")
        })
    };
    text.split(',').map(one).collect()
}

pub(super) fn zone(text: &str) -> ParseResult<String> {
    let zone = text.trim();
    let is_acceptable = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    if zone.is_empty() || zone.len() > ZONE_BYTES_MAX || !zone.chars().all(is_acceptable) {
        return expected("a name of at most 64 letters, digits, hyphens, dots and underscores");
    }
    Ok(zone.to_owned())
}

/// The name of an auth mode.
pub(super) fn auth(text: &str) -> ParseResult<AuthMode> {
    text.parse()
        .or_else(|()| expected("open, report or enforce"))
}

pub(super) fn admin_callers(text: &str) -> ParseResult<AdminCallers> {
    match text.trim().to_ascii_lowercase().as_str() {
        "loopback" => Ok(AdminCallers::Loopback),
        "all" => Ok(AdminCallers::All),
        _ => expected("\"loopback\" or \"all\""),
    }
}

pub(super) fn log_format(text: &str) -> ParseResult<LogFormat> {
    match text.trim().to_ascii_lowercase().as_str() {
        "text" => Ok(LogFormat::Text),
        "json" => Ok(LogFormat::Json),
        _ => expected("\"text\" or \"json\""),
    }
}

fn expected<T>(what: impl Display) -> ParseResult<T> {
    Err(what.to_string())
}

pub(super) fn memory_limit(text: &str) -> ParseResult<u64> {
    let bytes = super::tiering::size(text).ok();
    let bytes = bytes.filter(|bytes| *bytes >= levada_capacity::MEMORY_LIMIT_MIN);
    bytes.ok_or_else(|| {
        format!(
            "a size of at least {}MiB, such as 2GiB",
            levada_capacity::MEMORY_LIMIT_MIN >> 20
        )
    })
}
