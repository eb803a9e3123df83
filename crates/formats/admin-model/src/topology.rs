//! The resources of an account and the paths that messages take between them.

use serde::{Deserialize, Serialize};

use crate::queues::BlockedGroup;

/// Resources and their connections.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Graph {
    pub nodes: Vec<Node>,
    pub edges: Vec<Edge>,
}

/// The type of a resource.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    Bucket,
    EventBus,
    Rule,
    /// A schedule group.
    Schedule,
    SingleSchedule,
    Pipe,
    Topic,
    Queue,
    Stream,
    Function,
    DeliveryStream,
    LogGroup,
    Alarm,
    Stack,
    Table,
    ApiDestination,
    /// Any other destination, such as a URL or an email address.
    #[default]
    #[serde(other)]
    External,
}

impl Kind {
    /// The name of the type in a sentence.
    pub const fn noun(self) -> &'static str {
        match self {
            Self::Bucket => "bucket",
            Self::EventBus => "event bus",
            Self::Rule => "rule",
            Self::Schedule => "schedule group",
            Self::SingleSchedule => "schedule",
            Self::Table => "table",
            Self::ApiDestination => "API destination",
            Self::Pipe => "pipe",
            Self::Topic => "topic",
            Self::Queue => "queue",
            Self::Stream => "stream",
            Self::Function => "function",
            Self::DeliveryStream => "delivery stream",
            Self::LogGroup => "log group",
            Self::Alarm => "alarm",
            Self::Stack => "stack",
            Self::External => "endpoint",
        }
    }
}

/// A resource.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Node {
    /// The ARN, or the address of an external endpoint.
    pub id: String,
    pub kind: Kind,
    pub region: String,
    pub name: String,
    /// Messages that wait in the resource itself.
    pub backlog: Option<u64>,
    pub in_flight: Option<u64>,
    pub delayed: Option<u64>,
    pub oldest_age_ms: Option<u64>,
    /// All messages ever accepted, if the service counts them.
    pub accepted: Option<u64>,
    /// Why the resource is failing now.
    pub error: Option<String>,
    /// Whether it is a function without a running process.
    pub is_stopped: bool,
    /// The FIFO group of a queue that has been blocked for the longest time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blocked_group: Option<Box<BlockedGroup>>,
    /// The ARN of the resource whose metric a firing alarm watches.
    #[serde(skip)]
    pub watches: Option<String>,
    /// Whether it is a function that discards the asynchronous events that fail.
    #[serde(skip)]
    pub lacks_dead_letter: bool,

    // Services leave the remaining fields unset.
    /// Accepted messages per second.
    pub rate: Option<f64>,
    /// The change in stored messages per second.
    pub growth: Option<f64>,
    /// The highest severity of its findings.
    pub severity: Option<Severity>,
    /// The names of the firing alarms on its metrics.
    pub alarms: Vec<String>,
    pub is_dead_letter_queue: bool,
    /// Whether only its ID is known: it is external, missing, or not visible to the caller.
    pub is_placeholder: bool,
    pub is_missing: bool,
    /// Connected resources that the response omits.
    pub hidden_neighbors: usize,
}

impl Node {
    /// Messages in any state.
    pub fn stored(&self) -> u64 {
        [self.backlog, self.in_flight, self.delayed]
            .into_iter()
            .flatten()
            .sum()
    }

    /// A node with only the information that its ARN or address contains.
    pub fn placeholder(id: &str) -> Self {
        let (kind, region, name) = match id.splitn(6, ':').collect::<Vec<_>>()[..] {
            ["arn", partition, service, region, _, resource]
                if !partition.starts_with("aws-remote-") =>
            {
                let (kind, name) = match (service, resource.split_once([':', '/'])) {
                    ("sqs", None) => (Kind::Queue, resource),
                    ("sns", None) => (Kind::Topic, resource),
                    ("s3", None) => (Kind::Bucket, resource),
                    ("kinesis", Some(("stream", name))) => (Kind::Stream, name),
                    ("lambda", Some(("function", name))) => (Kind::Function, name),
                    ("firehose", Some(("deliverystream", name))) => (Kind::DeliveryStream, name),
                    ("logs", Some(("log-group", name))) => (Kind::LogGroup, name),
                    ("events", Some(("event-bus", name))) => (Kind::EventBus, name),
                    ("dynamodb", Some(("table", name))) => (Kind::Table, name),
                    ("pipes", Some(("pipe", name))) => (Kind::Pipe, name),
                    ("scheduler", Some(("schedule-group", name))) => (Kind::Schedule, name),
                    ("scheduler", Some(("schedule", path))) => {
                        (Kind::SingleSchedule, crate::schedules::display_name(path))
                    }
                    ("events", Some(("api-destination", name))) => (Kind::ApiDestination, name),
                    ("events", Some(("rule", name))) => (Kind::Rule, name),
                    _ => (Kind::External, resource),
                };
                (kind, region, name)
            }
            _ => (Kind::External, "", id),
        };
        Self {
            is_placeholder: true,
            ..Self::new(kind, id.to_owned(), region, name)
        }
    }

    /// A healthy resource without counts.
    pub fn new(kind: Kind, arn: String, region: &str, name: &str) -> Self {
        Self {
            id: arn,
            kind,
            region: region.to_owned(),
            name: name.to_owned(),
            ..Self::default()
        }
    }
}

/// A connection, in the direction of its messages. Each end is a [`Node::id`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Edge {
    pub from: String,
    pub to: String,
    /// Whether it carries only messages that failed elsewhere.
    pub is_dead_letter: bool,
    /// Whether it supports a dead-letter queue or failure destination, and has none.
    #[serde(skip)]
    pub lacks_dead_letter: bool,
    /// Whether it is disabled or not yet confirmed.
    pub is_disabled: bool,
    /// Messages that wait for delivery.
    pub backlog: Option<u64>,
    pub oldest_age_ms: Option<u64>,
    /// The last error, while deliveries are failing.
    pub error: Option<String>,
    /// Why it would not work on AWS.
    pub note: Option<String>,
    /// The UUID of the event source mapping that it represents.
    #[serde(skip)]
    pub mapping: Option<String>,
}

impl Edge {
    /// A healthy connection without counts.
    pub fn new(from: &str, to: &str) -> Self {
        Self {
            from: from.to_owned(),
            to: to.to_owned(),
            ..Self::default()
        }
    }

    /// A connection to a dead-letter queue or another failure destination.
    pub fn dead_letter(from: &str, to: &str) -> Self {
        Self {
            is_dead_letter: true,
            ..Self::new(from, to)
        }
    }
}

/// `topology/graph`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Neighborhood {
    pub at_ms: u64,
    pub graph: Graph,
    /// Resources that match the request but exceed the size of a response.
    pub omitted: usize,
    /// Whether a service was unavailable, or has more resources than it reports.
    pub is_incomplete: bool,
}

/// `topology/checks`, for all regions. The counts include findings that exceed the size of a response.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Checks {
    pub at_ms: u64,
    pub findings: Vec<Check>,
    pub problems: usize,
    pub warnings: usize,
    /// Whether a service was unavailable, or has more resources than it reports.
    pub is_incomplete: bool,
    /// Whether resources were skipped because the caller may not list them.
    pub is_restricted: bool,
    /// Connections that work here, but would not on AWS.
    pub notes: Vec<String>,
    pub queues: QueueTotals,
    pub without_dead_letters: WithoutDeadLetters,
}

/// The queues and routes that have no dead-letter queue or failure destination. `examples` describes the first ones.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct WithoutDeadLetters {
    pub count: usize,
    pub examples: Vec<String>,
}

impl Checks {
    /// Descriptions of everything that the list of findings omits.
    pub fn caveats(&self) -> Vec<String> {
        let omitted = (self.problems + self.warnings).saturating_sub(self.findings.len());
        let caveats = [
            (omitted > 0, format!("findings of lower priority are not listed ({omitted})")),
            (self.is_incomplete, "some resources were not checked: a partition is unavailable, or a service has too many resources".to_owned()),
            (self.is_restricted, "resources that you are not permitted to list were not checked".to_owned()),
        ];
        caveats
            .into_iter()
            .filter_map(|(applies, text)| applies.then_some(text))
            .collect()
    }
}

/// A failed check.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Check {
    pub severity: Severity,
    pub summary: String,
    /// The last error, or the recommended action.
    pub detail: String,
    pub resource: Node,
}

/// The severity of a failed check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    #[default]
    Warning,
    Problem,
}

/// Sums over all queues. Rates are per second.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct QueueTotals {
    pub count: u64,
    pub available: u64,
    pub rate_in: Option<f64>,
    pub rate_out: Option<f64>,
    /// The queue with the oldest message, excluding dead-letter queues.
    pub oldest: Option<Node>,
}
