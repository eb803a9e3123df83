//! `ReplayPolicy`: selects the archived messages that are redelivered to a subscription. The error messages are
//! Levada's, because AWS documents none.

use levada_types::Timestamp;
use levada_types::calendar::rfc3339_ms;
use serde_json::Value;

use super::attribute_error::{AttributeError, object};

pub(super) const NAME: &str = "ReplayPolicy";

/// The range of publish times to replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplayPolicy {
    /// The start of the range.
    pub starting_point: Timestamp,
    /// The inclusive end of the range; `None` means unbounded.
    pub ending_point: Option<Timestamp>,
}

impl ReplayPolicy {
    /// Parses `{"PointType": "Timestamp", "StartingPoint": "...", "EndingPoint": "..."}`. `{}` removes the policy.
    pub(super) fn parse(value: &str) -> Result<Option<Self>, AttributeError> {
        let map = object(NAME, value)?;
        if map.is_empty() {
            return Ok(None);
        }
        let known = ["PointType", "StartingPoint", "EndingPoint"];
        if let Some(other) = map.keys().find(|key| !known.contains(&key.as_str())) {
            let reason = format!("invalid JSON. Attribute {other} is unknown.");
            return Err(AttributeError::new(NAME, reason));
        }
        if map.get("PointType").and_then(Value::as_str) != Some("Timestamp") {
            return Err(AttributeError::new(NAME, "PointType must be Timestamp."));
        }
        let point = |name: &str| match map.get(name) {
            None | Some(Value::Null) => Ok(None),
            Some(value) => match value.as_str().and_then(time) {
                Some(time) => Ok(Some(time)),
                None => {
                    let reason = format!("{name} must be a time such as 2023-09-22T09:50:20.000Z.");
                    Err(AttributeError::new(NAME, reason))
                }
            },
        };
        let starting_point = point("StartingPoint")?
            .ok_or_else(|| AttributeError::new(NAME, "StartingPoint must be specified."))?;
        let ending_point = point("EndingPoint")?;
        if ending_point.is_some_and(|end| end <= starting_point) {
            return Err(AttributeError::new(
                NAME,
                "EndingPoint must be later than StartingPoint.",
            ));
        }
        Ok(Some(Self {
            starting_point,
            ending_point,
        }))
    }

    /// Whether the range contains this publish time.
    pub fn has(&self, time: Timestamp) -> bool {
        time >= self.starting_point && self.ending_point.is_none_or(|end| time <= end)
    }
}

/// Parses `YYYY-MM-DDThh:mm:ss`, an optional fraction that is truncated to milliseconds, and `Z`.
fn time(text: &str) -> Option<Timestamp> {
    // RFC 3339 also allows a space, an offset and a leap second.
    let is_strict = text.contains('T') && text.ends_with('Z') && !text.contains(":60");
    let millis = rfc3339_ms(text).filter(|_| is_strict)?;
    Some(Timestamp::from_millis(millis.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::timestamp;

    #[test]
    fn formatted_timestamps_round_trip() {
        for millis in [
            0,
            951_782_400_001,
            1_077_926_399_999,
            1_709_164_800_000,
            1_709_251_199_999,
            4_107_542_400_000,
            253_402_300_799_999,
        ] {
            let at = Timestamp::from_millis(millis);
            assert_eq!(time(&timestamp(at).to_string()), Some(at));
        }
        let at = |millis| Some(Timestamp::from_millis(millis));
        assert_eq!(time("1970-01-01T00:00:01Z"), at(1_000));
        assert_eq!(time("1970-01-01T00:00:01.5Z"), at(1_500));
        assert_eq!(time("1970-01-01T00:00:01.123456789Z"), at(1_123));
    }

    #[test]
    fn invalid_timestamps_are_rejected() {
        for text in [
            "",
            "Z",
            "2023-09-22",
            "2023-09-22T09:50:20",
            "2023-09-22T09:50:20.Z",
            "2023-09-22T09:50:20.1xZ",
            "2023-09-22 09:50:20Z",
            "2023-13-22T09:50:20Z",
            "2023-00-22T09:50:20Z",
            "2023-02-29T09:50:20Z",
            "2023-09-00T09:50:20Z",
            "2023-09-22T24:50:20Z",
            "2023-09-22T09:60:20Z",
            "2023-09-22T09:50:60Z",
            "1969-12-31T23:59:59Z",
            "2023-09-22T09:50:20+02:00",
        ] {
            assert_eq!(time(text), None, "{text}");
        }
    }

    #[test]
    fn replay_range_includes_both_ends() {
        let policy = r#"{"PointType":"Timestamp","StartingPoint":"1970-01-01T00:00:01Z","EndingPoint":"1970-01-01T00:00:02Z"}"#;
        let policy = ReplayPolicy::parse(policy).unwrap().unwrap();
        let has = |millis| policy.has(Timestamp::from_millis(millis));
        assert_eq!(
            [999, 1_000, 2_000, 2_001].map(has),
            [false, true, true, false]
        );
        let for_good = ReplayPolicy {
            ending_point: None,
            ..policy
        };
        assert!(for_good.has(Timestamp::NEVER));
    }
}
