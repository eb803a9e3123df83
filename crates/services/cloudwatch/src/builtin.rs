//! The metrics that the cluster publishes about its own resources, under AWS's names.
//!
//! Counters and sampled metrics have implicit zeros: while the resource exists, a minute without a point reads as 0. Sizes,
//! durations and other gauges, such as Lambda's `IteratorAge`, have only the points that were recorded.

use std::cmp::Ordering;

use levada_broker::Broker;
use levada_host::ports::Metric;
use levada_types::{AccountId, Region};
use serde::Deserialize;

use crate::series::Series;
use crate::store::rpc::List;

/// The metrics of one kind of resource.
pub(crate) struct Namespace {
    pub(crate) name: &'static str,
    pub(crate) dimension: &'static str,
    /// Read from each resource once a minute.
    pub(crate) sampled: &'static [&'static str],
    /// Incremented by requests and workers.
    counters: &'static [&'static str],
    created_ms: fn(&Broker, AccountId, &Region, &str) -> Option<u64>,
}

pub(crate) const SQS: Namespace = Namespace {
    name: "AWS/SQS",
    dimension: "QueueName",
    sampled: &[
        "ApproximateAgeOfOldestMessage",
        "ApproximateNumberOfMessagesDelayed",
        "ApproximateNumberOfMessagesNotVisible",
        "ApproximateNumberOfMessagesVisible",
        "NumberOfMessagesDeleted",
        "NumberOfMessagesSent",
    ],
    counters: &["NumberOfEmptyReceives", "NumberOfMessagesReceived"],
    created_ms: |broker, account, region, name| {
        let queue = broker
            .queues()
            .find_local(&(account, region.clone(), name.parse().ok()?))?;
        Some(queue.created_at.as_millis())
    },
};
pub(crate) const KINESIS: Namespace = Namespace {
    name: "AWS/Kinesis",
    dimension: "StreamName",
    sampled: &["IncomingBytes", "IncomingRecords"],
    counters: &[
        "ReadProvisionedThroughputExceeded",
        "WriteProvisionedThroughputExceeded",
    ],
    created_ms: |broker, account, region, name| {
        let stream = broker.streams().find_local(account, region, name)?;
        Some(stream.created_at().as_millis())
    },
};
pub(crate) const SNS: Namespace = Namespace {
    name: "AWS/SNS",
    dimension: "TopicName",
    sampled: &[],
    counters: &[
        "NumberOfMessagesPublished",
        "NumberOfNotificationsDelivered",
        "NumberOfNotificationsFailed",
        "NumberOfNotificationsFailedToRedriveToDlq",
        "NumberOfNotificationsFilteredOut",
        "NumberOfNotificationsRedrivenToDlq",
    ],
    created_ms: |broker, account, region, name| {
        Some(
            broker
                .topics()
                .find_local(account, region, name)?
                .row
                .created_at,
        )
    },
};
pub(crate) const FIREHOSE: Namespace = Namespace {
    name: "AWS/Firehose",
    dimension: "DeliveryStreamName",
    sampled: &[],
    counters: &["IncomingBytes", "IncomingRecords"],
    created_ms: |broker, account, region, name| {
        row_created_ms(broker, "firehose", account, region, name)
    },
};
const LAMBDA: Namespace = Namespace {
    name: "AWS/Lambda",
    dimension: "FunctionName",
    sampled: &[],
    counters: &[
        "DeadLetterErrors",
        "DestinationDeliveryFailures",
        "Errors",
        "Invocations",
        "Throttles",
    ],
    created_ms: |broker, account, region, name| {
        row_created_ms(broker, "function", account, region, name)
    },
};
const VIDEO: Namespace = Namespace {
    name: "AWS/KinesisVideo",
    dimension: "StreamName",
    sampled: &[],
    counters: &["PutMedia.IncomingBytes", "PutMedia.IncomingFragments"],
    created_ms: |broker, account, region, name| {
        row_created_ms(broker, "video", account, region, name)
    },
};

impl Namespace {
    pub(crate) fn series(
        &self,
        account: AccountId,
        region: &Region,
        resource: &str,
        name: &'static str,
    ) -> Series {
        Series::from(Metric {
            account,
            region,
            namespace: self.name,
            name,
            unit: unit(name),
            dimension: (self.dimension, resource),
        })
    }
}

/// Reads the creation time from another service's catalog row.
fn row_created_ms(
    broker: &Broker,
    kind: &str,
    account: AccountId,
    region: &Region,
    name: &str,
) -> Option<u64> {
    #[derive(Deserialize)]
    struct Row {
        #[serde(default)]
        created_ms: u64,
    }
    let (row, _) = broker
        .catalog()
        .value(kind, &format!("{account}/{region}/{name}"))?;
    Some(serde_json::from_slice::<Row>(&row).ok()?.created_ms)
}

/// Whether a namespace is reserved for built-in metrics.
pub(crate) fn is_reserved(namespace: &str) -> bool {
    namespace.starts_with("AWS/")
}

/// The unit of a built-in metric, which follows from its name.
pub(crate) fn unit(name: &str) -> &'static str {
    let ends_in = |suffixes: &[&str]| suffixes.iter().any(|suffix| name.ends_with(suffix));
    if ends_in(&["Bytes", "Size"]) {
        "Bytes"
    } else if ends_in(&["AgeOfOldestMessage", "DataFreshness"]) {
        "Seconds"
    } else if ends_in(&[
        "Duration",
        "IteratorAge",
        "Milliseconds",
        "MillisBehindLatest",
        "AgeOfOldestUnreplicatedRecord",
    ]) {
        "Milliseconds"
    } else {
        "Count"
    }
}

/// The namespace and resource name of a series that has implicit zeros.
fn zero_filled_resource(series: &Series) -> Option<(Namespace, &str)> {
    let [(dimension, resource)] = &series.dimensions[..] else {
        return None;
    };
    let namespace = [SQS, KINESIS, SNS, FIREHOSE, LAMBDA, VIDEO]
        .into_iter()
        .find(|namespace| namespace.name == series.namespace && namespace.dimension == dimension)?;
    let mut names = namespace.sampled.iter().chain(namespace.counters);
    let unit_matches = ["", unit(&series.name)].contains(&series.unit.as_str());
    (unit_matches && names.any(|name| *name == series.name)).then_some((namespace, resource))
}

pub(crate) fn has_implicit_zeros(series: &Series) -> bool {
    zero_filled_resource(series).is_some()
}

/// When the implicit zeros of a series start, if it has any and its resource exists.
pub(crate) fn zeros_since_ms(broker: &Broker, series: &Series) -> Option<u64> {
    let (namespace, resource) = zero_filled_resource(series)?;
    let (account, region) = (series.account.parse().ok()?, series.region.parse().ok()?);
    (namespace.created_ms)(broker, account, &region, resource)
}

/// The first sampled series that a request selects. Every queue and stream has them, even without stored points.
pub(crate) fn sampled_series(broker: &Broker, list: &List) -> Vec<Series> {
    let (Ok(account), Ok(region)) = (list.account.parse(), list.region.parse()) else {
        return Vec::new();
    };
    let (position, mut found) = (list.position(), Vec::new());
    let only = list
        .dimensions
        .iter()
        .find_map(|filter| filter.value.as_ref());
    // The namespaces and their metrics are in the order of the listing.
    for namespace in [KINESIS, SQS] {
        for name in namespace
            .sampled
            .iter()
            .filter(|name| list.accepts_name(namespace.name, name))
        {
            let after = match position
                .as_ref()
                .map(|at| (at, (&*at.namespace, &*at.name).cmp(&(namespace.name, name))))
            {
                Some((_, Ordering::Greater)) => continue,
                Some((at, Ordering::Equal)) => match at.dimensions.first() {
                    Some((dimension, _)) if **dimension > *namespace.dimension => continue,
                    Some((dimension, resource)) if dimension == namespace.dimension => {
                        Some(resource.as_str())
                    }
                    _ => None,
                },
                _ => None,
            };
            let max = list.limit() - found.len();
            let resources: Vec<String> = match only {
                _ if max == 0 => return found,
                Some(resource) => Vec::from_iter(
                    (namespace.created_ms)(broker, account, &region, resource)
                        .map(|_| resource.clone()),
                ),
                None if namespace.name == SQS.name => {
                    let queues = broker.queues().list(account, &region, "", after, max);
                    queues.iter().map(|queue| queue.name.to_string()).collect()
                }
                None => {
                    let streams = broker.streams().list(account, &region, after, max);
                    streams
                        .iter()
                        .map(|stream| stream.row.name.clone())
                        .collect()
                }
            };
            let series = resources
                .iter()
                .map(|resource| namespace.series(account, &region, resource, name));
            found.extend(series.filter(|series| list.accepts(series, position.as_ref())));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lambda_counters_have_implicit_zeros() {
        for (name, unit, has_zeros) in [
            ("Throttles", "Count", true),
            ("DeadLetterErrors", "Count", true),
            ("DestinationDeliveryFailures", "Count", true),
            ("ConcurrentExecutions", "Count", false),
            ("IteratorAge", "Milliseconds", false),
        ] {
            let series = LAMBDA.series(AccountId::DEFAULT, &Region::us_east_1(), "f", name);
            assert_eq!(series.unit, unit, "{name}");
            assert_eq!(has_implicit_zeros(&series), has_zeros, "{name}");
        }
    }
}
