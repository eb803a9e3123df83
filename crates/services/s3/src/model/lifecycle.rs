//! Lifecycle rules. Unknown elements are rejected, because ignoring a filter would delete the wrong objects.

use std::num::NonZeroU32;

use levada_types::calendar::rfc3339_ms;
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::error::{Code, Result, unsupported};
use crate::protocol::xml;

const DAY_MS: u64 = 24 * 3_600 * 1_000;

#[derive(Debug, Deserialize)]
pub(crate) struct Lifecycle {
    #[serde(rename = "Rule")]
    rules: Vec<Rule>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "PascalCase")]
struct Rule {
    #[serde(rename = "ID")]
    id: String,
    status: String,
    prefix: String,
    filter: Filter,
    expiration: Expiration,
    abort_incomplete_multipart_upload: Option<Abort>,
    transition: Vec<IgnoredAny>,
    noncurrent_version_transition: Vec<IgnoredAny>,
    /// Has no effect without versioning.
    #[serde(rename = "NoncurrentVersionExpiration")]
    _noncurrent: IgnoredAny,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "PascalCase")]
struct Filter {
    prefix: String,
    object_size_greater_than: Option<u64>,
    object_size_less_than: Option<u64>,
    tag: Vec<IgnoredAny>,
    and: Option<Box<Filter>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "PascalCase")]
struct Expiration {
    days: Option<NonZeroU32>,
    date: Option<String>,
    /// Has no effect without versioning.
    #[serde(rename = "ExpiredObjectDeleteMarker")]
    _delete_marker: IgnoredAny,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Abort {
    days_after_initiation: NonZeroU32,
}

/// As on AWS, the result is rounded up to midnight UTC.
fn days_after(time_ms: u64, days: NonZeroU32) -> u64 {
    (time_ms / DAY_MS + 1 + u64::from(days.get())) * DAY_MS
}

impl Lifecycle {
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let lifecycle: Self = xml::parse(text, "LifecycleConfiguration")?;
        lifecycle.rules.iter().try_for_each(Rule::validate)?;
        Ok(lifecycle)
    }

    /// The earliest expiration time of an object, and the id of its rule.
    pub(crate) fn expiration(&self, key: &str, size: u64, modified_ms: u64) -> Option<(u64, &str)> {
        let rules = self.rules.iter().filter(|rule| rule.applies(key, size));
        let times = rules.filter_map(|rule| {
            let by_age = rule
                .expiration
                .days
                .map(|days| days_after(modified_ms, days));
            Some((by_age.or(rule.date_ms())?, rule.id.as_str()))
        });
        times.min()
    }

    /// The time at which an incomplete multipart upload is aborted.
    pub(crate) fn abort_time(&self, key: &str, initiated_ms: u64) -> Option<u64> {
        let rules = self.rules.iter().filter(|rule| rule.applies(key, 0));
        let aborts = rules.filter_map(|rule| rule.abort_incomplete_multipart_upload.as_ref());
        aborts
            .map(|abort| days_after(initiated_ms, abort.days_after_initiation))
            .min()
    }
}

impl Rule {
    fn filters(&self) -> impl Iterator<Item = &Filter> {
        std::iter::successors(Some(&self.filter), |filter| filter.and.as_deref())
    }

    fn date_ms(&self) -> Option<u64> {
        rfc3339_ms(self.expiration.date.as_deref()?)?
            .try_into()
            .ok()
    }

    fn validate(&self) -> Result<()> {
        if !self.transition.is_empty() || !self.noncurrent_version_transition.is_empty() {
            return Err(unsupported("lifecycle transitions").into());
        }
        if self.filters().any(|filter| !filter.tag.is_empty()) {
            return Err(unsupported("lifecycle filters on object tags").into());
        }
        if !matches!(self.status.as_str(), "Enabled" | "Disabled") {
            return Err(xml::malformed("Status must be Enabled or Disabled"));
        }
        match (&self.expiration.date, self.expiration.days) {
            (Some(_), Some(_)) => Err(xml::malformed("specify either Date or Days")),
            (Some(_), None) if self.date_ms().is_none_or(|ms| !ms.is_multiple_of(DAY_MS)) => {
                Err(Code::InvalidArgument.error("'Date' must be at midnight GMT"))
            }
            _ => Ok(()),
        }
    }

    fn applies(&self, key: &str, size: u64) -> bool {
        self.status == "Enabled"
            && key.starts_with(&self.prefix)
            && self.filters().all(|filter| {
                key.starts_with(&filter.prefix)
                    && filter
                        .object_size_greater_than
                        .is_none_or(|limit| size > limit)
                    && filter
                        .object_size_less_than
                        .is_none_or(|limit| size < limit)
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(rule: &str) -> Result<Lifecycle> {
        Lifecycle::parse(&format!(
            "<LifecycleConfiguration><Rule><ID>r</ID><Status>Enabled</Status>{rule}</Rule></LifecycleConfiguration>"
        ))
    }

    #[test]
    fn matching_objects_expire_at_midnight() {
        let lifecycle = parse(
            "<Filter><And><Prefix>a/</Prefix><ObjectSizeGreaterThan>5</ObjectSizeGreaterThan></And></Filter>
             <Expiration><Days>3</Days></Expiration>",
        ).unwrap();
        assert_eq!(
            lifecycle.expiration("a/b", 6, DAY_MS + 1),
            Some((5 * DAY_MS, "r"))
        );
        assert_eq!(lifecycle.expiration("a/b", 5, 1), None);
        assert_eq!(lifecycle.expiration("b", 6, 1), None);
        assert_eq!(lifecycle.abort_time("a/b", 1), None);
    }

    #[test]
    fn unknown_filters_and_zero_days_are_rejected() {
        for rule in [
            "<Filter><Suffix>x</Suffix></Filter>",
            "<Filter><Tag/></Filter>",
            "<Expiration><Days>0</Days></Expiration>",
        ] {
            assert!(parse(rule).is_err(), "{rule}");
        }
    }
}
