//! `ListMetrics` and `GetMetricStatistics`.

use std::collections::{BTreeMap, BTreeSet};

use levada_host::Failure;
use levada_types::Timestamp;

use super::call::{Call, fail};
use super::{page, queries};
use crate::point::{self, Point};
use crate::query::read_by_unit;
use crate::series::{Dimensions, Series, dimension_list};
use crate::shapes::ErrorKind::{
    InvalidParameterCombination, InvalidParameterValue, MissingRequiredParameter,
};
use crate::shapes::{
    Datapoint, GetMetricStatisticsInput, GetMetricStatisticsOutput, ListMetricsInput,
    ListMetricsOutput, Metric, StandardUnit, Statistic,
};
use crate::store::rpc::{DimensionFilter, List, SeriesName};
use crate::store::{Metrics, RangeQuery};

/// Metrics per page of `ListMetrics`.
const METRICS_PER_PAGE: usize = 500;
/// The window of `RecentlyActive`.
const RECENTLY_ACTIVE_SECS: u32 = 3 * 3_600;
/// Periods per `GetMetricStatistics` request.
const PERIODS_MAX: u64 = 1_440;

pub(super) async fn list(
    call: &Call<'_>,
    input: ListMetricsInput,
) -> Result<ListMetricsOutput, Failure> {
    call.authorize("*")?;
    let (account, region) = (
        call.caller.account.to_string(),
        call.caller.region.to_string(),
    );
    let after: Option<(String, String, Dimensions)> = page::decode(input.next_token.as_deref())?;
    let mut position = after.map(|(namespace, name, dimensions)| Series {
        account: account.clone(),
        region: region.clone(),
        namespace,
        name,
        dimensions,
        unit: String::new(),
    });
    let filters = input.dimensions.into_iter().flatten();
    let list = List {
        account: account.clone(),
        region,
        namespace: input.namespace,
        name: input.metric_name,
        dimensions: filters
            .map(|filter| DimensionFilter {
                name: filter.name,
                value: filter.value,
            })
            .collect(),
        // One more tells whether another page follows.
        series_max: Some(METRICS_PER_PAGE as u32 + 1),
        ..List::default()
    };
    let metrics = call.metrics.reader().await?;
    let (mut listed, mut has_more) = (
        Vec::new(),
        input.owning_account.is_none_or(|owner| owner == account),
    );
    while has_more && listed.len() <= METRICS_PER_PAGE {
        let after = position.as_ref().map(SeriesName::from);
        let mut batch = metrics
            .list(List {
                after,
                ..list.clone()
            })
            .await?;
        // An owner of version 0.4.0 returns all series.
        batch.retain(|series| list.accepts(series, position.as_ref()));
        batch.truncate(list.limit());
        (has_more, position) = (batch.len() == list.limit(), batch.last().cloned());
        // A metric with several units is listed once.
        batch.dedup_by(|a, b| a.metric_key() == b.metric_key());
        listed.extend(match input.recently_active {
            Some(_) => recently_active(&metrics, batch).await?,
            None => batch,
        });
    }
    let is_truncated = listed.len() > METRICS_PER_PAGE;
    listed.truncate(METRICS_PER_PAGE);
    let last = listed.last().filter(|_| is_truncated);
    let to_output = |series: Series| Metric {
        namespace: series.namespace,
        metric_name: series.name,
        dimensions: Some(dimension_list(series.dimensions)),
    };
    Ok(ListMetricsOutput {
        next_token: last.map(|last| page::encode(&last.metric_key())),
        owning_accounts: (input.include_linked_accounts == Some(true))
            .then(|| vec![account; listed.len()]),
        metrics: Some(listed.into_iter().map(to_output).collect()),
    })
}

async fn recently_active(
    metrics: &Metrics,
    mut batch: Vec<Series>,
) -> Result<Vec<Series>, Failure> {
    let now_ms = metrics.broker.now_ms();
    let query = |series: &Series| RangeQuery {
        series: Series {
            unit: String::new(),
            ..series.clone()
        },
        from_ms: now_ms.saturating_sub(u64::from(RECENTLY_ACTIVE_SECS) * 1_000),
        to_ms: now_ms,
        period_secs: RECENTLY_ACTIVE_SECS,
    };
    let queries = batch.iter().map(query).collect();
    let mut results = metrics.read(queries).await?.into_iter();
    batch.retain(|_| results.next().is_some_and(|periods| !periods.is_empty()));
    Ok(batch)
}

pub(super) async fn get_statistics(
    call: &Call<'_>,
    input: GetMetricStatisticsInput,
) -> Result<GetMetricStatisticsOutput, Failure> {
    call.authorize("*")?;
    queries::check_period(input.period, "Period")
        .map_err(|message| InvalidParameterValue.error(message))?;
    let (start, end) = (input.start_time, input.end_time);
    let range = queries::time_range(start, end, call.host.now_ms(), InvalidParameterValue)?;
    let statistics = Statistics::parse(&input)?;
    let periods = (end.as_millis() - start.as_millis()) / 1_000 / u64::from(input.period);
    if periods > PERIODS_MAX {
        let message = format!(
            "You have requested up to {periods} datapoints, which exceeds the limit of {PERIODS_MAX}. You may reduce the datapoints requested by increasing Period, or decreasing the time range."
        );
        return fail(InvalidParameterCombination, message);
    }
    let metric = Metric {
        namespace: input.namespace,
        metric_name: input.metric_name.clone(),
        dimensions: input.dimensions,
    };
    let query = RangeQuery {
        series: Series::new(call.caller.account, &call.caller.region, metric, input.unit),
        from_ms: range.start,
        to_ms: range.end,
        period_secs: input.period,
    };
    let metrics = call.metrics.reader().await?;
    let results = read_by_unit(&metrics, vec![query]).await?;
    let mut datapoints = Vec::new();
    for (unit, periods) in results.into_iter().flatten() {
        for (at_ms, point) in periods {
            datapoints.push(statistics.datapoint(at_ms, &point, &unit));
        }
    }
    Ok(GetMetricStatisticsOutput {
        label: Some(input.metric_name),
        datapoints: Some(datapoints),
    })
}

/// The statistics that a request selects.
struct Statistics {
    basic: BTreeSet<Statistic>,
    extended: BTreeMap<String, point::Statistic>,
}

impl Statistics {
    fn parse(input: &GetMetricStatisticsInput) -> Result<Self, Failure> {
        let basic = BTreeSet::from_iter(input.statistics.iter().flatten().copied());
        let mut extended = BTreeMap::new();
        for name in input.extended_statistics.iter().flatten() {
            let Ok(statistic) = name.parse() else {
                let message =
                    format!("The value {name} for parameter ExtendedStatistics is not supported.");
                return fail(InvalidParameterValue, message);
            };
            extended.insert(name.clone(), statistic);
        }
        match (basic.is_empty(), extended.is_empty()) {
            (true, true) => fail(
                MissingRequiredParameter,
                "Must specify either Statistics or ExtendedStatistics",
            ),
            (false, false) => fail(
                InvalidParameterCombination,
                "The parameters Statistics and ExtendedStatistics are mutually exclusive and you have specified both.",
            ),
            _ => Ok(Self { basic, extended }),
        }
    }

    fn datapoint(&self, at_ms: u64, point: &Point, unit: &str) -> Datapoint {
        let basic = |statistic, value| self.basic.contains(&statistic).then_some(value);
        let extended = self
            .extended
            .iter()
            .map(|(name, statistic)| (name.clone(), point.statistic(statistic)));
        Datapoint {
            timestamp: Some(Timestamp::from_millis(at_ms)),
            sample_count: basic(Statistic::SampleCount, point.count),
            average: basic(
                Statistic::Average,
                point.statistic(&point::Statistic::Average),
            ),
            sum: basic(Statistic::Sum, point.sum),
            minimum: basic(Statistic::Minimum, point.minimum),
            maximum: basic(Statistic::Maximum, point.maximum),
            unit: StandardUnit::from_name(unit),
            extended_statistics: self.basic.is_empty().then(|| extended.collect()),
        }
    }
}
