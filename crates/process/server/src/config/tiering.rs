//! `[tiering]`: the bucket that old blocks of streams move to, and when they move.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use levada_broker::tier::TierOptions;
use levada_types::Region;
use serde::de::{Deserialize, Deserializer, Error as _};

use super::values::{self, ParseResult};
use super::variables::Variables;
use super::{ConfigError, S3, Secret};
use crate::tiering::{applies_to, directory, open_tier_store, parse_url};

/// Kinesis's default retention, so that only streams with extended retention are tiered.
const LOCAL_SECS_DEFAULT: u32 = 86_400;
/// Three days, so that a mistake can be found after a weekend.
const DELETE_DELAY_SECS_DEFAULT: u32 = 3 * 86_400;
const CACHE_BYTES_DEFAULT: u64 = 128 << 20;
/// The cache must hold the largest record.
const CACHE_BYTES_MIN: u64 = 16 << 20;
/// Eviction scans the cache's entries.
const CACHE_BYTES_MAX: u64 = 4 << 30;

/// `[tiering]` as it is written.
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Table {
    #[serde(deserialize_with = "url")]
    url: Option<String>,
    #[serde(deserialize_with = "endpoint")]
    endpoint: Option<String>,
    #[serde(deserialize_with = "region")]
    region: Option<Region>,
    access_key: Option<String>,
    secret_key: Option<String>,
    #[serde(deserialize_with = "seconds")]
    local_secs: Option<u32>,
    #[serde(deserialize_with = "seconds")]
    delete_delay_secs: Option<u32>,
    #[serde(deserialize_with = "bytes")]
    local_bytes: Option<u64>,
    #[serde(deserialize_with = "cache_bytes")]
    cache_bytes: Option<u64>,
}

/// The settings of tiered storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tiering {
    /// `s3://bucket/prefix`
    pub url: String,
    /// Overrides of `[s3]`.
    pub store: S3,
    /// Blocks older than this are uploaded.
    pub local_secs: u32,
    /// How long an object stays in the store after its records have expired or were deleted.
    pub delete_delay_secs: u32,
    /// Blocks are uploaded while the node has more bytes of them than this.
    pub local_bytes: Option<u64>,
    /// The size of the read cache.
    pub cache_bytes: u64,
}

impl Tiering {
    /// Creates the store's client. Missing settings come from `s3`, then from AWS's environment variables.
    ///
    /// # Errors
    /// The endpoint or the credentials are missing.
    pub fn open(&self, s3: &S3, data_dir: &Path) -> Result<TierOptions, String> {
        let data_dir = data_dir.to_owned();
        let fallback = |name: &str| s3.variable(name, |name| std::env::var(name).ok());
        Ok(TierOptions {
            store: open_tier_store(&self.url, |name| self.store.variable(name, fallback))
                .map_err(|error| self.name_setting(error, s3))?,
            local_age: Duration::from_secs(self.local_secs.into()),
            local_bytes: self.local_bytes,
            cache_bytes: usize::try_from(self.cache_bytes).unwrap_or(usize::MAX),
            delete_delay: Duration::from_secs(self.delete_delay_secs.into()),
            directory: Arc::new(move || directory::identity(&data_dir)),
            applies_to: |stream, shard| applies_to(&stream.region, shard.number),
        })
    }

    /// The S3 client's errors name AWS's variables. Replaces one with the setting that supplied its value.
    fn name_setting(&self, error: String, s3: &S3) -> String {
        for (variable, key) in [
            ("AWS_ENDPOINT_URL_S3", "endpoint"),
            ("AWS_ACCESS_KEY_ID", "access_key"),
            ("AWS_SECRET_ACCESS_KEY", "secret_key"),
        ] {
            let table = [("tiering", &self.store), ("s3", s3)]
                .into_iter()
                .find(|(_, store)| store.variable(variable, |_| None).is_some());
            if let (Some(rest), Some((table, _))) = (error.strip_prefix(variable), table) {
                let rest = rest
                    .trim_start_matches(" or AWS_ENDPOINT_URL")
                    .trim_start_matches(", or the setting that overrides it,");
                return format!("{table}.{key}{rest}");
            }
        }
        error
    }
}

pub(super) fn overlay(table: &mut Table, variables: &Variables<'_>) -> Result<(), ConfigError> {
    variables.set("LEVADA_TIERING_URL", &mut table.url, bucket_url)?;
    variables.set(
        "LEVADA_TIERING_ENDPOINT",
        &mut table.endpoint,
        values::base_url,
    )?;
    variables.set("LEVADA_TIERING_REGION", &mut table.region, values::region)?;
    variables.set(
        "LEVADA_TIERING_ACCESS_KEY",
        &mut table.access_key,
        values::text,
    )?;
    variables.set(
        "LEVADA_TIERING_SECRET_KEY",
        &mut table.secret_key,
        values::text,
    )?;
    variables.set(
        "LEVADA_TIERING_LOCAL_SECS",
        &mut table.local_secs,
        values::within(0, u32::MAX),
    )?;
    variables.set(
        "LEVADA_TIERING_DELETE_DELAY_SECS",
        &mut table.delete_delay_secs,
        values::within(0, u32::MAX),
    )?;
    variables.set("LEVADA_TIERING_LOCAL_BYTES", &mut table.local_bytes, size)?;
    variables.set(
        "LEVADA_TIERING_CACHE_BYTES",
        &mut table.cache_bytes,
        cache_size,
    )
}

pub(super) fn complete(table: Table) -> Result<Option<Tiering>, ConfigError> {
    let invalid = |message: &str| Err(ConfigError::Inconsistent(message.to_owned()));
    if table.access_key.is_some() != table.secret_key.is_some() {
        return invalid("set both tiering.access_key and tiering.secret_key, or neither");
    }
    let store = S3 {
        endpoint: table.endpoint,
        region: table.region.map(|region| region.to_string()),
        keys: table.access_key.zip(table.secret_key.map(Secret)),
        ..S3::default()
    };
    let Some(url) = table.url else {
        let has_limits = table.local_secs.or(table.delete_delay_secs).is_some()
            || table.local_bytes.or(table.cache_bytes).is_some();
        if has_limits || store != S3::default() {
            return invalid(
                "the [tiering] settings require tiering.url, such as s3://bucket/prefix",
            );
        }
        return Ok(None);
    };
    Ok(Some(Tiering {
        url,
        store,
        local_secs: table.local_secs.unwrap_or(LOCAL_SECS_DEFAULT),
        delete_delay_secs: table.delete_delay_secs.unwrap_or(DELETE_DELAY_SECS_DEFAULT),
        local_bytes: table.local_bytes,
        cache_bytes: table.cache_bytes.unwrap_or(CACHE_BYTES_DEFAULT),
    }))
}

fn bucket_url(text: &str) -> ParseResult<String> {
    parse_url(text).map(|(bucket, prefix)| format!("s3://{bucket}/{prefix}"))
}

/// A number with an optional decimal or binary unit.
pub(super) fn size(text: &str) -> ParseResult<u64> {
    parse_size::parse_size(text.trim())
        .map_err(|_| "a number of bytes, or a size such as 500MB or 20GiB".to_owned())
}

fn cache_size(text: &str) -> ParseResult<u64> {
    let bytes =
        Some(size(text)?).filter(|bytes| (CACHE_BYTES_MIN..=CACHE_BYTES_MAX).contains(bytes));
    bytes.ok_or_else(|| {
        format!(
            "a size from {}MiB to {}GiB",
            CACHE_BYTES_MIN >> 20,
            CACHE_BYTES_MAX >> 30
        )
    })
}

/// Parses a TOML string or number like the value of a variable.
pub(super) fn parsed<'de, D: Deserializer<'de>, T>(
    d: D,
    parse: impl Fn(&str) -> ParseResult<T>,
) -> Result<Option<T>, D::Error> {
    let text = match toml::Value::deserialize(d)? {
        toml::Value::String(text) => text,
        toml::Value::Integer(number) => number.to_string(),
        _ => return Err(D::Error::custom("expected a string or a whole number")),
    };
    parse(&text).map(Some).map_err(|expected| {
        D::Error::custom(format_args!("invalid value {text:?}: expected {expected}"))
    })
}

fn url<'de, D: Deserializer<'de>>(d: D) -> Result<Option<String>, D::Error> {
    parsed(d, bucket_url)
}

fn endpoint<'de, D: Deserializer<'de>>(d: D) -> Result<Option<String>, D::Error> {
    parsed(d, values::base_url)
}

fn region<'de, D: Deserializer<'de>>(d: D) -> Result<Option<Region>, D::Error> {
    parsed(d, values::region)
}

fn seconds<'de, D: Deserializer<'de>>(d: D) -> Result<Option<u32>, D::Error> {
    parsed(d, values::within(0, u32::MAX))
}

pub(super) fn bytes<'de, D: Deserializer<'de>>(d: D) -> Result<Option<u64>, D::Error> {
    parsed(d, size)
}

fn cache_bytes<'de, D: Deserializer<'de>>(d: D) -> Result<Option<u64>, D::Error> {
    parsed(d, cache_size)
}

#[cfg(test)]
mod tests {
    use super::super::tests::load;
    use super::*;

    #[test]
    fn the_file_and_the_variables_are_equivalent() {
        let file = "[tiering]\nurl = 's3://b/p'\nendpoint = 'http://a'\nregion = 'r'\naccess_key = 'k'\nsecret_key = 's'\n\
                    local_secs = 5\ndelete_delay_secs = 6\nlocal_bytes = 2_000_000_000\ncache_bytes = '32MiB'";
        let variables = [
            ("LEVADA_TIERING_URL", " S3://b/p/"),
            ("LEVADA_TIERING_ENDPOINT", "http://a/"),
            ("LEVADA_TIERING_REGION", "r"),
            ("LEVADA_TIERING_ACCESS_KEY", "k"),
            ("LEVADA_TIERING_SECRET_KEY", "s"),
            ("LEVADA_TIERING_LOCAL_SECS", "5"),
            ("LEVADA_TIERING_DELETE_DELAY_SECS", "6"),
            ("LEVADA_TIERING_LOCAL_BYTES", "2 gb"),
            ("LEVADA_TIERING_CACHE_BYTES", "33554432"),
        ];
        assert_eq!(
            load(file, &[]).unwrap().tiering.unwrap(),
            load("", &variables).unwrap().tiering.unwrap()
        );
    }

    #[test]
    fn invalid_settings_are_rejected() {
        for (settings, cause) in [
            ("local_bytes = 1", "require tiering.url"),
            ("url = 'bucket'", "s3://bucket/prefix"),
            ("url = 's3://b?x/p'", "s3://bucket/prefix"),
            ("url = 's3://b/../p'", "s3://bucket/prefix"),
            ("url = 's3://b'\naccess_key = 'k'", "or neither"),
            ("local_bytes = -1", "20GiB"),
            ("local_bytes = '99999999999TiB'", "20GiB"),
            ("cache_bytes = 0", "16MiB to 4GiB"),
        ] {
            let error = load(&format!("[tiering]\n{settings}"), &[]).unwrap_err();
            assert!(error.to_string().contains(cause), "{error}");
        }
    }

    #[test]
    fn the_endpoint_and_the_credentials_have_no_defaults() {
        let error = |missing: &str| {
            let variable = |name: &str| (!name.contains(missing)).then(|| "x".to_owned());
            open_tier_store("s3://b", variable).err().unwrap()
        };
        assert!(error("ENDPOINT").contains("tiering.endpoint"));
        assert!(error("KEY").contains("tiering.access_key"));
    }
}
