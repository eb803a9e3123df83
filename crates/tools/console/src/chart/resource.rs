//! The standard charts of each type of resource.

use levada_admin_model::topology::{Kind, Node};
use maud::{Html, html};

use super::query::{Dimension, Metric, Query, fetch};
use super::range::{Window, heading};
use super::{Chart, Series};
use crate::view::View;

/// The unit of counters, whose sums are scaled to one minute.
const RATE: &str = "per minute";

/// A chart's title, unit and statistic, and the label and metric of each line.
type Panel = (
    &'static str,
    &'static str,
    &'static str,
    &'static [(&'static str, &'static str)],
);

#[rustfmt::skip]
const QUEUE: &[Panel] = &[
    ("Messages", RATE, "Sum", &[("Sent", "NumberOfMessagesSent"), ("Received", "NumberOfMessagesReceived"), ("Deleted", "NumberOfMessagesDeleted"), ("Deduplicated", "NumberOfDeduplicatedSentMessages")]),
    ("Backlog", "messages", "Maximum", &[
        ("Available", "ApproximateNumberOfMessagesVisible"),
        ("In flight", "ApproximateNumberOfMessagesNotVisible"),
        ("Delayed", "ApproximateNumberOfMessagesDelayed"),
    ]),
    ("Age of oldest message", "Seconds", "Maximum", &[("Age", "ApproximateAgeOfOldestMessage")]),
];
#[rustfmt::skip]
const TOPIC: &[Panel] = &[
    ("Messages", RATE, "Sum", &[
        ("Published", "NumberOfMessagesPublished"),
        ("Delivered", "NumberOfNotificationsDelivered"),
        ("Filtered out", "NumberOfNotificationsFilteredOut"),
        ("Deduplicated", "NumberOfDeduplicatedSentMessages"),
    ]),
    ("Errors", RATE, "Sum", &[("Failed", "NumberOfNotificationsFailed"), ("Dead letters", "NumberOfNotificationsRedrivenToDlq")]),
];
#[rustfmt::skip]
const STREAM: &[Panel] = &[
    ("Records", RATE, "Sum", &[("Written", "IncomingRecords"), ("Read", "GetRecords.Records")]),
    ("Iterator age", "Milliseconds", "Maximum", &[("Age", "GetRecords.IteratorAgeMilliseconds")]),
    ("Throttling errors", RATE, "Sum", &[("Writes", "WriteProvisionedThroughputExceeded"), ("Reads", "ReadProvisionedThroughputExceeded")]),
];
#[rustfmt::skip]
const FUNCTION: &[Panel] = &[
    ("Invocations", RATE, "Sum", &[("Invocations", "Invocations"), ("Filtered out", "FilteredOutEventCount")]),
    ("Errors", RATE, "Sum", &[("Errors", "Errors"), ("Throttles", "Throttles"), ("Destination", "DestinationDeliveryFailures")]),
    ("Duration", "Milliseconds", "Average", &[("Average", "Duration")]),
];
#[rustfmt::skip]
const RULE: &[Panel] = &[
    ("Invocations", RATE, "Sum", &[("Invocations", "Invocations"), ("Failed", "FailedInvocations")]),
];
#[rustfmt::skip]
const EVENT_BUS: &[Panel] = &[("Events", RATE, "Sum", &[("Matched", "MatchedEvents"), ("Unmatched", "UnmatchedEvents")])];
#[rustfmt::skip]
const LOG_GROUP: &[Panel] = &[("Log events", RATE, "Sum", &[("Incoming", "IncomingLogEvents")])];

/// One line for each type of Firehose destination. Only lines with data are drawn.
macro_rules! destinations {
    ($metric:literal $(, $first:expr)?) => {
        &[
            $($first,)?
            ("To S3", concat!("DeliveryToS3.", $metric)),
            ("To HTTP", concat!("DeliveryToHttpEndpoint.", $metric)),
            ("To OpenSearch", concat!("DeliveryToAmazonOpenSearchService.", $metric)),
            ("To Splunk", concat!("DeliveryToSplunk.", $metric)),
            ("To Redshift", concat!("DeliveryToRedshift.", $metric)),
        ]
    };
}
#[rustfmt::skip]
const DELIVERY_STREAM: &[Panel] = &[
    ("Records", RATE, "Sum", destinations!("Records", ("Incoming", "IncomingRecords"))),
    ("Age of oldest record", "Seconds", "Maximum", destinations!("DataFreshness")),
    ("Successful deliveries", "ratio", "Average", destinations!("Success")),
];

/// The charts of one type of resource. The first line of the first panel is the incoming rate.
struct Dashboard {
    namespace: &'static str,
    dimension: &'static str,
    panels: &'static [Panel],
}

impl Dashboard {
    fn of(kind: Kind) -> Option<Self> {
        let (namespace, dimension, panels) = match kind {
            Kind::Queue => ("AWS/SQS", "QueueName", QUEUE),
            Kind::Topic => ("AWS/SNS", "TopicName", TOPIC),
            Kind::Stream => ("AWS/Kinesis", "StreamName", STREAM),
            Kind::Function => ("AWS/Lambda", "FunctionName", FUNCTION),
            Kind::DeliveryStream => ("AWS/Firehose", "DeliveryStreamName", DELIVERY_STREAM),
            Kind::Rule => ("AWS/Events", "RuleName", RULE),
            Kind::EventBus => ("AWS/Events", "EventBusName", EVENT_BUS),
            Kind::LogGroup => ("AWS/Logs", "LogGroupName", LOG_GROUP),
            _ => return None,
        };
        Some(Self {
            namespace,
            dimension,
            panels,
        })
    }

    fn metric(&self, resource: &str, name: &str) -> Metric {
        Metric {
            namespace: self.namespace.to_owned(),
            metric_name: name.to_owned(),
            dimensions: vec![Dimension {
                name: self.dimension.to_owned(),
                value: resource.to_owned(),
            }],
        }
    }
}

/// The Monitoring section of a resource's page.
pub(crate) async fn section(view: &View<'_>, kind: Kind, name: &str) -> Html {
    let Some(dashboard) = Dashboard::of(kind) else {
        return html! {};
    };
    let (window, mut queries) = (Window::completed(view), Vec::new());
    for (_, _, statistic, lines) in dashboard.panels {
        for (_, metric) in *lines {
            queries.push(Query::new(
                queries.len(),
                dashboard.metric(name, metric),
                statistic,
                window.period,
            ));
        }
    }
    let content = match fetch(view, window, &queries).await {
        Ok(series) => {
            let mut series = series.into_iter();
            html! { div.plots { @for panel in dashboard.panels { (chart(panel, window, &mut series).render()) } } }
        }
        Err(error) => html! { p.soft { "Charts are unavailable: " (error.why) } },
    };
    html! { section aria-labelledby="charts" { (heading(view, "Monitoring")) (content) } }
}

/// Takes one series for each line of the panel.
fn chart(
    &(title, unit, _, lines): &Panel,
    window: Window,
    results: &mut dyn Iterator<Item = Series>,
) -> Chart {
    let minutes = if unit == RATE {
        window.period as f64 / 60.0
    } else {
        1.0
    };
    let series = lines
        .iter()
        .zip(results)
        .map(|((label, _), series)| Series {
            label: (*label).to_owned(),
            values: series
                .values
                .into_iter()
                .map(|value| Some(value? / minutes))
                .collect(),
        });
    Chart {
        title: title.to_owned(),
        unit: unit.to_owned(),
        times: window.times(),
        series: series
            .filter(|series| series.values.iter().any(Option::is_some))
            .collect(),
        ..Chart::default()
    }
}

/// Gives nodes without a live rate the rate of the last complete minute, if the user may read metrics.
pub(crate) async fn add_rates(view: &View<'_>, nodes: &mut [Node]) {
    let end = view.now_ms / 60_000 * 60;
    let window = Window {
        start: end.saturating_sub(60),
        end,
        period: 60,
    };
    let (mut queries, mut rates) = (Vec::new(), Vec::new());
    for node in nodes {
        if let Some(dashboard) = Dashboard::of(node.kind)
            && let [(.., [(_, incoming), ..]), ..] = dashboard.panels
            && node.rate.is_none()
            && !node.is_placeholder
            && node.region == view.scope.region.as_str()
        {
            queries.push(Query::new(
                queries.len(),
                dashboard.metric(&node.name, incoming),
                "Sum",
                window.period,
            ));
            rates.push(&mut node.rate);
        }
    }
    if queries.is_empty() {
        return;
    }
    let results = fetch(view, window, &queries).await.unwrap_or_default();
    for (rate, series) in rates.into_iter().zip(results) {
        *rate = series
            .values
            .into_iter()
            .flatten()
            .next()
            .map(|sum| sum / 60.0);
    }
}
