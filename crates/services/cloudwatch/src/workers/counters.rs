//! Converts the broker's request and delivery counters into built-in metrics.

use levada_broker::{Broker, DestinationKind, SampleKind, SampleSource, Samples};
use levada_types::ResourceId;

use crate::builtin::{FIREHOSE, KINESIS, SNS, SQS};
use crate::point::Point;
use crate::series::Series;

/// Drains the counters. Those of deleted resources are discarded.
pub(crate) fn take(broker: &Broker) -> Vec<(Series, Point)> {
    let taken = broker.drain_samples().into_iter();
    let points = taken.filter_map(|((counted, of), samples)| {
        Some((series(broker, counted, &of)?, point(samples)))
    });
    points.collect()
}

#[expect(clippy::cast_precision_loss, reason = "counts of a minute")]
fn point(samples: Samples) -> Point {
    let count = samples.count as f64;
    Point {
        sum: samples.sum as f64,
        minimum: samples.min as f64,
        maximum: samples.max as f64,
        ..Point::from_samples(0.0, count)
    }
}

fn series(broker: &Broker, counted: SampleKind, of: &SampleSource) -> Option<Series> {
    let metric = metric(counted);
    match of {
        SampleSource::Name(key) => {
            let mut parts = key.splitn(3, '/');
            let (account, region) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
            Some(FIREHOSE.series(account, &region, parts.next()?, metric))
        }
        SampleSource::Id(number) => match counted {
            SampleKind::Received
            | SampleKind::EmptyReceive
            | SampleKind::SentBytes
            | SampleKind::Deduplicated => {
                let queue = broker.queues().get(ResourceId(*number))?;
                let name = queue.name.as_str();
                Some(SQS.series(queue.account, &queue.region, name, metric))
            }
            SampleKind::Read
            | SampleKind::ReadBytes
            | SampleKind::ReadAge
            | SampleKind::ReadThrottled
            | SampleKind::WriteThrottled => {
                let stream = broker.streams().get(*number)?;
                let (name, region) = (&stream.row.name, &stream.region);
                Some(KINESIS.series(stream.account, region, name, metric))
            }
            _ => {
                let topic = broker.topics().get(*number)?;
                Some(SNS.series(topic.account, &topic.region, &topic.row.name, metric))
            }
        },
    }
}

const fn metric(counted: SampleKind) -> &'static str {
    match counted {
        SampleKind::Received => "NumberOfMessagesReceived",
        SampleKind::EmptyReceive => "NumberOfEmptyReceives",
        SampleKind::SentBytes => "SentMessageSize",
        SampleKind::Deduplicated | SampleKind::DeduplicatedByTopic => {
            "NumberOfDeduplicatedSentMessages"
        }
        SampleKind::Published => "NumberOfMessagesPublished",
        SampleKind::PublishedBytes => "PublishSize",
        SampleKind::Notified => "NumberOfNotificationsDelivered",
        SampleKind::NotNotified => "NumberOfNotificationsFailed",
        SampleKind::FilteredOut => "NumberOfNotificationsFilteredOut",
        SampleKind::Redriven => "NumberOfNotificationsRedrivenToDlq",
        SampleKind::NotRedriven => "NumberOfNotificationsFailedToRedriveToDlq",
        SampleKind::Read => "GetRecords.Records",
        SampleKind::ReadBytes => "GetRecords.Bytes",
        SampleKind::ReadAge => "GetRecords.IteratorAgeMilliseconds",
        SampleKind::ReadThrottled => "ReadProvisionedThroughputExceeded",
        SampleKind::WriteThrottled => "WriteProvisionedThroughputExceeded",
        SampleKind::Ingested => "IncomingRecords",
        SampleKind::IngestedBytes => "IncomingBytes",
        SampleKind::DeliveryAttempt(to) => delivery_metrics(to)[0],
        SampleKind::Delivered(to) => delivery_metrics(to)[1],
        SampleKind::DeliveredBytes(to) => delivery_metrics(to)[2],
        SampleKind::DeliveryAge(to) => delivery_metrics(to)[3],
    }
}

const fn delivery_metrics(to: DestinationKind) -> [&'static str; 4] {
    macro_rules! names {
        ($to:literal) => {
            [
                concat!("DeliveryTo", $to, ".Success"),
                concat!("DeliveryTo", $to, ".Records"),
                concat!("DeliveryTo", $to, ".Bytes"),
                concat!("DeliveryTo", $to, ".DataFreshness"),
            ]
        };
    }
    match to {
        DestinationKind::Bucket => names!("S3"),
        DestinationKind::HttpEndpoint => names!("HttpEndpoint"),
        DestinationKind::OpenSearch => names!("AmazonOpenSearchService"),
        DestinationKind::Splunk => names!("Splunk"),
        DestinationKind::Warehouse => names!("Redshift"),
    }
}
