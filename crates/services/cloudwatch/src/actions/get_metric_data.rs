//! `GetMetricData`. Each page evaluates the whole range, and continues after the last timestamp that was returned.

use levada_host::Failure;
use levada_types::Timestamp;
use serde::{Deserialize, Serialize};

use super::call::{Call, invalid};
use super::{page, queries};
use crate::query::{self, DataResult};
use crate::shapes::{
    ErrorKind, GetMetricDataInput, GetMetricDataOutput, MessageData, MetricDataResult, ScanBy,
    StatusCode,
};

const PAGE_POINTS_DEFAULT: u32 = 100_800;

#[derive(Serialize, Deserialize)]
struct Cursor {
    /// The time of the first request, so that every page rounds `StartTime` alike.
    requested_ms: u64,
    /// The index of the first incomplete result.
    result: usize,
    /// The last timestamp that was returned for the first incomplete result.
    last_ms: Option<u64>,
}

pub(super) async fn get(
    call: &Call<'_>,
    input: GetMetricDataInput,
) -> Result<GetMetricDataOutput, Failure> {
    call.authorize("*")?;
    let (account, region) = (call.caller.account, &call.caller.region);
    for query in &input.metric_data_queries {
        if let Some(other) = &query.account_id
            && *other != account.to_string()
        {
            return invalid(format!(
                "Metrics of account {other} cannot be read by account {account}."
            ));
        }
    }
    let metrics = call.metrics.reader().await?;
    let queries = queries::parse(&input.metric_data_queries, "MetricDataQueries")?;
    let mut cursor = page::decode(input.next_token.as_deref())?.unwrap_or(Cursor {
        requested_ms: call.host.now_ms(),
        result: 0,
        last_ms: None,
    });
    let (start, end) = (input.start_time, input.end_time);
    let range = queries::time_range(start, end, cursor.requested_ms, ErrorKind::Validation)?;
    let results = query::evaluate(&metrics, account, region, queries, range).await?;

    let is_ascending = input.scan_by == Some(ScanBy::TimestampAscending);
    let mut budget = input.max_datapoints.unwrap_or(PAGE_POINTS_DEFAULT) as usize;
    let mut outputs = Vec::new();
    for result in results.iter().skip(cursor.result) {
        let mut points = points_after(&result.points, cursor.last_ms, is_ascending, budget + 1);
        if points.len() > budget {
            points.truncate(budget);
            if let Some((last_ms, _)) = points.last() {
                cursor.last_ms = Some(*last_ms);
                outputs.push(to_output(result, &points, StatusCode::PartialData));
            }
            break;
        }
        budget -= points.len();
        outputs.push(to_output(result, &points, StatusCode::Complete));
        (cursor.result, cursor.last_ms) = (cursor.result + 1, None);
    }
    Ok(GetMetricDataOutput {
        metric_data_results: Some(outputs),
        next_token: (cursor.result < results.len()).then(|| page::encode(&cursor)),
        messages: Some(Vec::new()),
    })
}

/// Up to `limit` points that follow `last_ms` in scan order.
fn points_after(
    points: &[(u64, f64)],
    last_ms: Option<u64>,
    is_ascending: bool,
    limit: usize,
) -> Vec<(u64, f64)> {
    if is_ascending {
        let start = points.partition_point(|(at, _)| Some(*at) <= last_ms);
        points[start..].iter().take(limit).copied().collect()
    } else {
        let end = points.partition_point(|(at, _)| last_ms.is_none_or(|last| *at < last));
        points[..end].iter().rev().take(limit).copied().collect()
    }
}

fn to_output(result: &DataResult, points: &[(u64, f64)], status: StatusCode) -> MetricDataResult {
    let split = |&(at, value)| (Timestamp::from_millis(at), value);
    let (timestamps, values): (Vec<_>, Vec<f64>) = points.iter().map(split).unzip();
    let units = result.units.join(", ");
    let warning = || {
        vec![MessageData {
            code: Some("MultipleUnits".to_owned()),
            value: Some(format!("Multiple units returned: '[{units}]'")),
        }]
    };
    MetricDataResult {
        id: Some(result.id.clone()),
        label: Some(result.label.clone()),
        timestamps: Some(timestamps),
        values: Some(values),
        status_code: Some(status),
        messages: (!units.is_empty()).then(warning),
    }
}
