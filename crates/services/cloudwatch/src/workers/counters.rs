//! Converts the broker's request and delivery counters into built-in metrics.

use levada_broker::{Broker, Counted, CountedOf, DeliveredTo, Samples};
use levada_types::QueueId;

use crate::builtin::{FIREHOSE, KINESIS, SNS, SQS};
use crate::point::Point;
use crate::series::Series;

/// Drains the counters. Those of deleted resources are discarded.
pub(crate) fn take(broker: &Broker) -> Vec<(Series, Point)> {
    let taken = broker.take_counts().into_iter();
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
        minimum: samples.least as f64,
        maximum: samples.greatest as f64,
        ..Point::of(0.0, count)
    }
}

fn series(broker: &Broker, counted: Counted, of: &CountedOf) -> Option<Series> {
    let metric = metric(counted);
    match of {
        CountedOf::Name(key) => {
            let mut parts = key.splitn(3, '/');
            let (account, region) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
            Some(FIREHOSE.series(account, &region, parts.next()?, metric))
        }
        CountedOf::Number(number) => match counted {
            Counted::Received
            | Counted::EmptyReceive
            | Counted::SentBytes
            | Counted::Deduplicated => {
                let queue = broker.queue(QueueId(*number))?;
                let name = queue.name.as_str();
                Some(SQS.series(queue.account, &queue.region, name, metric))
            }
            Counted::Read
            | Counted::ReadBytes
            | Counted::ReadAge
            | Counted::ReadThrottled
            | Counted::WriteThrottled => {
                let stream = broker.numbered_stream(*number)?;
                let (name, region) = (&stream.row.name, &stream.region);
                Some(KINESIS.series(stream.account, region, name, metric))
            }
            _ => {
                let topic = broker.topic(*number)?;
                Some(SNS.series(topic.account, &topic.region, &topic.row.name, metric))
            }
        },
    }
}

const fn metric(counted: Counted) -> &'static str {
    match counted {
        Counted::Received => "NumberOfMessagesReceived",
        Counted::EmptyReceive => "NumberOfEmptyReceives",
        Counted::SentBytes => "SentMessageSize",
        Counted::Deduplicated | Counted::DeduplicatedByTopic => "NumberOfDeduplicatedSentMessages",
        Counted::Published => "NumberOfMessagesPublished",
        Counted::PublishedBytes => "PublishSize",
        Counted::Notified => "NumberOfNotificationsDelivered",
        Counted::NotNotified => "NumberOfNotificationsFailed",
        Counted::FilteredOut => "NumberOfNotificationsFilteredOut",
        Counted::Redriven => "NumberOfNotificationsRedrivenToDlq",
        Counted::NotRedriven => "NumberOfNotificationsFailedToRedriveToDlq",
        Counted::Read => "GetRecords.Records",
        Counted::ReadBytes => "GetRecords.Bytes",
        Counted::ReadAge => "GetRecords.IteratorAgeMilliseconds",
        Counted::ReadThrottled => "ReadProvisionedThroughputExceeded",
        Counted::WriteThrottled => "WriteProvisionedThroughputExceeded",
        Counted::Taken => "IncomingRecords",
        Counted::TakenBytes => "IncomingBytes",
        Counted::DeliveryTried(to) => delivery_metrics(to)[0],
        Counted::Delivered(to) => delivery_metrics(to)[1],
        Counted::DeliveredBytes(to) => delivery_metrics(to)[2],
        Counted::DeliveryAge(to) => delivery_metrics(to)[3],
    }
}

const fn delivery_metrics(to: DeliveredTo) -> [&'static str; 4] {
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
        DeliveredTo::Bucket => names!("S3"),
        DeliveredTo::HttpEndpoint => names!("HttpEndpoint"),
        DeliveredTo::OpenSearch => names!("AmazonOpenSearchService"),
        DeliveredTo::Splunk => names!("Splunk"),
        DeliveredTo::Warehouse => names!("Redshift"),
    }
}
