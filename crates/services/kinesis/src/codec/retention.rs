//! `IncreaseStreamRetentionPeriod` and `DecreaseStreamRetentionPeriod`, which differ in their direction only.

use levada_types::limits::{STREAM_RETENTION_HOURS_MAX, STREAM_RETENTION_HOURS_MIN};

use super::KinesisError;
use super::shape::{stream_input, stream_shape};
use crate::codec::constraint::Constraints;

/// Checks that the retention period is within the service limits.
fn check(hours: Option<i64>) -> Result<(), KinesisError> {
    let hours = hours.unwrap_or_default();
    let (min, max) = (STREAM_RETENTION_HOURS_MIN, STREAM_RETENTION_HOURS_MAX);
    if hours < i64::from(min) {
        return Err(KinesisError::invalid_argument(format!(
            "Minimum allowed retention period is {min} hours. Requested retention period ({hours} hours) is too short."
        )));
    }
    if hours > i64::from(max) {
        return Err(KinesisError::invalid_argument(format!(
            "Maximum allowed retention period is {max} hours. Requested retention period ({hours} hours) is too long."
        )));
    }
    Ok(())
}

macro_rules! periods {
    ($($(#[$doc:meta])* $name:ident;)*) => {
        $(
            stream_input! {
                $(#[$doc])*
                pub struct $name {
                    /// The retention period, from 24 to 8,760 hours.
                    pub retention_period_hours: Option<i64>,
                }
            }

            stream_shape!(
                $name,
                |request, violations| {
                    let hours = request.retention_period_hours;
                    violations.required("retentionPeriodHours", &hours);
                    violations.int("retentionPeriodHours", hours, 1..=u32::MAX);
                },
                fn check_arguments(&self) -> Result<(), KinesisError> {
                    check(self.retention_period_hours)
                }
            );
        )*
    };
}

periods! {
    /// Increases the retention period.
    IncreaseStreamRetentionPeriodRequest;
    /// Decreases the retention period.
    DecreaseStreamRetentionPeriodRequest;
}
