//! `IncreaseStreamRetentionPeriod` and `DecreaseStreamRetentionPeriod`.

use std::cmp::Ordering;

use levada_broker::Stream;
use levada_engine::proto::StreamRow;
use levada_host::Failure;

use super::context::{Context, Edit, check_active, reference_of};
use crate::codec::{
    DecreaseStreamRetentionPeriodRequest, Empty, IncreaseStreamRetentionPeriodRequest,
    KinesisError, StreamReference,
};

pub(super) async fn increase(
    cx: &Context<'_>,
    request: IncreaseStreamRetentionPeriodRequest,
) -> Result<Empty, Failure> {
    let (reference, hours) = (reference_of(&request)?, request.retention_period_hours);
    set_retention(cx, &reference, hours, Ordering::Less).await
}

pub(super) async fn decrease(
    cx: &Context<'_>,
    request: DecreaseStreamRetentionPeriodRequest,
) -> Result<Empty, Failure> {
    let (reference, hours) = (reference_of(&request)?, request.retention_period_hours);
    set_retention(cx, &reference, hours, Ordering::Greater).await
}

/// Sets the retention period. Fails if the new period compares to the current one as `forbidden_ordering`.
async fn set_retention(
    cx: &Context<'_>,
    reference: &StreamReference<'_>,
    hours: Option<i64>,
    forbidden_ordering: Ordering,
) -> Result<Empty, Failure> {
    let hours = hours.and_then(|hours| u32::try_from(hours).ok());
    let hours = hours.unwrap_or_default();
    let edit = |stream: &Stream| {
        check_active(stream)?;
        let existing = stream.row.retention_hours;
        if hours.cmp(&existing) == forbidden_ordering {
            let (than, other) = match forbidden_ordering {
                Ordering::Less => ("shorter", "DecreaseRetentionPeriod"),
                _ => ("longer", "IncreaseRetentionPeriod"),
            };
            let name = &stream.row.name;
            return Err(KinesisError::invalid_argument(format!(
                "Requested retention period ({hours} hours) for stream {name} can not be {than} than existing \
                 retention period ({existing} hours). Use {other} API."
            )));
        }
        Ok(Edit::from(StreamRow {
            retention_hours: hours,
            ..stream.row.clone()
        }))
    };
    cx.change(reference, &edit).await?;
    Ok(Empty {})
}
