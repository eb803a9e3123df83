//! Detects a record's event time column, and generates the SQL that reads it.

use levada_types::calendar::rfc3339_ms;
use serde_json::Value;

use crate::columns::Members;
use crate::tokens::quote;

/// Common names of event time columns. Case, `-` and `_` are ignored.
const NAMES: [&str; 12] = [
    "eventtime",
    "rowtime",
    "timestamp",
    "time",
    "at",
    "ts",
    "datetime",
    "when",
    "occurredat",
    "createdat",
    "happenedat",
    "date",
];
/// Common suffixes of such names.
const ENDINGS: [&str; 7] = ["_at", "_time", "_ts", "time", "timestamp", "At", "Ts"];
/// The years 2000 to 2100 in seconds. Values outside this range are not event times.
const PLAUSIBLE_SECS: std::ops::Range<i64> = 946_684_800..4_102_444_800;

/// The format of a time column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// Time since 1970, with this many units per second.
    Number(i64),
    /// ISO 8601, in UTC.
    Text,
}

impl Form {
    pub(crate) fn of(value: &Value) -> Option<Self> {
        match value {
            Value::Number(number) => {
                let number = number.as_f64()?;
                let units = [1, 1_000, 1_000_000, 1_000_000_000];
                let is_plausible =
                    |unit: &i64| PLAUSIBLE_SECS.contains(&((number / *unit as f64) as i64));
                units.into_iter().find(is_plausible).map(Self::Number)
            }
            Value::String(text) => {
                let ms = iso_ms(text)?;
                PLAUSIBLE_SECS.contains(&(ms / 1_000)).then_some(Self::Text)
            }
            _ => None,
        }
    }

    /// The time, in milliseconds since 1970.
    pub(crate) fn ms(self, value: &Value) -> Option<i64> {
        match self {
            Self::Number(unit) => Some((value.as_f64()? / unit as f64 * 1_000.0) as i64),
            Self::Text => iso_ms(value.as_str()?),
        }
    }

    /// The SQL expression of the time, as a TIMESTAMP_LTZ(3). A missing time becomes 1970, because Flink fails a query
    /// on a null time.
    pub(crate) fn sql(self, column: &str) -> String {
        let column = quote(column);
        let time = match self {
            Self::Number(1_000) => format!("TO_TIMESTAMP_LTZ(CAST({column} AS BIGINT), 3)"),
            Self::Number(1) => format!("TO_TIMESTAMP_LTZ(CAST({column} * 1000 AS BIGINT), 3)"),
            Self::Number(unit) => format!(
                "TO_TIMESTAMP_LTZ(CAST({column} / {} AS BIGINT), 3)",
                unit / 1_000
            ),
            Self::Text => format!(
                "CAST(TO_TIMESTAMP(REPLACE(REPLACE(REPLACE({column}, 'T', ' '), 'Z', ''), '+00:00', '')) AS TIMESTAMP_LTZ(3))"
            ),
        };
        format!("COALESCE({time}, TO_TIMESTAMP_LTZ(0, 3))")
    }
}

/// Ranks a name as an event time column; lower is better.
fn rank(name: &str) -> Option<usize> {
    let plain: String = name.chars().filter(|c| c.is_alphanumeric()).collect();
    let plain = plain.to_ascii_lowercase();
    NAMES.iter().position(|known| *known == plain).or_else(|| {
        ENDINGS
            .iter()
            .any(|ending| name.ends_with(ending))
            .then_some(NAMES.len())
    })
}

/// Finds the event time column of these records. A numeric column needs a suitable name; an ISO 8601 string does not.
pub(crate) fn time_column<'a>(
    mut records: impl Iterator<Item = &'a Members> + Clone,
) -> Option<(&'a str, Form)> {
    let first = records.next()?;
    let candidates = first.0.iter().filter_map(|(name, value)| {
        let form = Form::of(value)?;
        let rank = match (rank(name), form) {
            (Some(rank), _) => rank,
            (None, Form::Text) => NAMES.len() + 1,
            (None, Form::Number(_)) => return None,
        };
        let in_all = records
            .clone()
            .all(|record| record.get(name).and_then(Form::of) == Some(form));
        in_all.then_some((rank, name.as_str(), form))
    });
    let (_, name, form) = candidates.min_by_key(|(rank, ..)| *rank)?;
    Some((name, form))
}

/// Parses `2026-12-24T18:00:00.5Z` into milliseconds since 1970. A missing zone means UTC, and other zones are
/// rejected.
pub(crate) fn iso_ms(text: &str) -> Option<i64> {
    let local = text
        .strip_suffix('Z')
        .or(text.strip_suffix("+00:00"))
        .unwrap_or(text);
    // Flink reads neither a lower-case separator nor more than nanoseconds.
    let is_readable = !local.contains('t') && local.len() <= "2026-12-24T18:00:00.123456789".len();
    rfc3339_ms(&format!("{local}Z")).filter(|_| is_readable)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn column(records: &[Value]) -> Option<(String, Form)> {
        let members = |record: &Value| serde_json::from_str(&record.to_string()).unwrap();
        let records: Vec<Members> = records.iter().map(members).collect();
        time_column(records.iter()).map(|(name, form)| (name.to_owned(), form))
    }

    #[test]
    fn time_column_is_detected_by_name_and_value() {
        let found =
            |record: Value| column(&[record]).map(|(name, form)| format!("{name} {form:?}"));
        for (record, expected) in [
            (
                json!({"created_at": 1_700_000_000, "time": 1_700_000_000_000_i64}),
                Some("time Number(1000)"),
            ),
            (
                json!({"id": 1_700_000_000, "seen": "2026-01-02T03:04:05Z"}),
                Some("seen Text"),
            ),
            (json!({"ts": 1_700_000_000.25}), Some("ts Number(1)")),
            (json!({"id": 1_700_000_000, "time": 17}), None),
            (json!({"at": "yesterday", "date": "2026-01-02"}), None),
            (json!({"at": "2026-01-02T03:04:05+02:00"}), None),
        ] {
            assert_eq!(found(record.clone()).as_deref(), expected, "{record}");
        }
        let gap = [json!({"at": 1_700_000_000}), json!({"at": null})];
        assert_eq!(column(&gap), None);
    }

    #[test]
    fn iso_times_are_read() {
        assert_eq!(iso_ms("1970-01-02T00:00:01.5Z"), Some(86_401_500));
        assert_eq!(iso_ms("2023-11-14 22:13:20"), Some(1_700_000_000_000));
        assert_eq!(
            iso_ms("2023-11-14T22:13:20.123456+00:00"),
            Some(1_700_000_000_123)
        );
        for wrong in [
            "",
            "2023-13-14T22:13:20Z",
            "2023-11-14",
            "2023-11-14T22:13:20é",
            "2023-11-14T22:13:2",
        ] {
            assert_eq!(iso_ms(wrong), None, "{wrong}");
        }
    }
}
