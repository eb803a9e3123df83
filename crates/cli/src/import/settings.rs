//! The settings of an ElasticMQ queue that are durations and sizes, with the units in which they are written.

use levada_types::limits::{
    DELAY_SECS_MAX, MAXIMUM_MESSAGE_SIZE_BYTES_MIN, MESSAGE_BYTES_MAX, MESSAGE_RETENTION_SECS_MAX,
    MESSAGE_RETENTION_SECS_MIN, VISIBILITY_TIMEOUT_SECS_MAX, WAIT_TIME_SECS_MAX,
};

/// A setting with a number and a unit.
pub(super) struct Setting {
    /// ElasticMQ's name in version 1, and in version 2.
    pub(super) names: [&'static str; 2],
    /// AWS's name.
    pub(super) attribute: &'static str,
    pub(super) unit: Unit,
    pub(super) least: u64,
    pub(super) most: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    /// AWS's attribute is in seconds.
    Time,
    /// AWS's attribute is in bytes.
    Size,
}

pub(super) const SETTINGS: [Setting; 5] = [
    Setting {
        names: ["defaultVisibilityTimeout", "default-visibility-timeout"],
        attribute: "VisibilityTimeout",
        unit: Unit::Time,
        least: 0,
        most: VISIBILITY_TIMEOUT_SECS_MAX as u64,
    },
    Setting {
        names: ["delay", "delay"],
        attribute: "DelaySeconds",
        unit: Unit::Time,
        least: 0,
        most: DELAY_SECS_MAX as u64,
    },
    Setting {
        names: ["receiveMessageWait", "receive-message-wait"],
        attribute: "ReceiveMessageWaitTimeSeconds",
        unit: Unit::Time,
        least: 0,
        most: WAIT_TIME_SECS_MAX as u64,
    },
    Setting {
        names: ["messageRetentionPeriod", "message-retention-period"],
        attribute: "MessageRetentionPeriod",
        unit: Unit::Time,
        least: MESSAGE_RETENTION_SECS_MIN as u64,
        most: MESSAGE_RETENTION_SECS_MAX as u64,
    },
    Setting {
        names: ["maximumMessageSize", "maximum-message-size"],
        attribute: "MaximumMessageSize",
        unit: Unit::Size,
        least: MAXIMUM_MESSAGE_SIZE_BYTES_MIN as u64,
        most: MESSAGE_BYTES_MAX as u64,
    },
];

/// The names of one unit, and its factor.
type Named = (&'static [&'static str], f64);

impl Unit {
    /// The units, with their factors to milliseconds or bytes.
    const fn names(self) -> &'static [Named] {
        match self {
            Self::Time => &[
                (
                    &["", "ms", "milli", "millis", "millisecond", "milliseconds"],
                    1.0,
                ),
                (&["s", "second", "seconds"], 1e3),
                (&["m", "minute", "minutes"], 6e4),
                (&["h", "hour", "hours"], 3.6e6),
                (&["d", "day", "days"], 8.64e7),
                (
                    &["us", "micro", "micros", "microsecond", "microseconds"],
                    1e-3,
                ),
                (&["ns", "nano", "nanos", "nanosecond", "nanoseconds"], 1e-6),
            ],
            Self::Size => &[
                (&["", "b", "B", "byte", "bytes"], 1.0),
                (&["kB", "kilobyte", "kilobytes"], 1e3),
                (&["MB", "megabyte", "megabytes"], 1e6),
                (&["K", "k", "Ki", "KiB", "kibibyte", "kibibytes"], 1_024.0),
                (
                    &["M", "m", "Mi", "MiB", "mebibyte", "mebibytes"],
                    1_048_576.0,
                ),
            ],
        }
    }

    /// Converts a number with a unit to seconds or bytes.
    pub(super) fn amount(self, text: &str) -> Option<f64> {
        let end = text.find(|c: char| !(c.is_ascii_digit() || ".-+".contains(c)));
        let (number, unit) = text.split_at(end.unwrap_or(text.len()));
        let mut names = self.names().iter();
        let (_, worth) = names.find(|(names, _)| names.contains(&unit.trim()))?;
        let amount = number.parse::<f64>().ok()? * worth;
        Some(if self == Self::Time {
            amount / 1e3
        } else {
            amount
        })
    }

    /// An example of a value, for error messages.
    pub(super) const fn example(self) -> &'static str {
        match self {
            Self::Time => "10 seconds or 500 ms",
            Self::Size => "256K",
        }
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Time => "seconds",
            Self::Size => "bytes",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_converted_by_unit() {
        for (text, seconds) in [
            ("10 seconds", 10.0),
            ("1.5m", 90.0),
            ("2000", 2.0),
            ("500 ms", 0.5),
            ("4 days", 345_600.0),
        ] {
            assert_eq!(Unit::Time.amount(text), Some(seconds), "{text}");
        }
        for (text, bytes) in [("256K", 262_144.0), ("1 MB", 1e6), ("2048", 2_048.0)] {
            assert_eq!(Unit::Size.amount(text), Some(bytes), "{text}");
        }
        for text in ["", "soon", "10 lightyears", "1.2.3 s"] {
            assert_eq!(Unit::Time.amount(text), None, "{text}");
        }
    }
}
