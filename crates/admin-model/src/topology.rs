//! The resources of an account and the paths that messages take between them.

use serde::{Deserialize, Serialize};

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
    Schedule,
    Pipe,
    Topic,
    Queue,
    Stream,
    Function,
    DeliveryStream,
    LogGroup,
    Alarm,
    /// A destination outside the account, or one that the caller may not list.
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
            Self::Schedule => "schedule",
            Self::Pipe => "pipe",
            Self::Topic => "topic",
            Self::Queue => "queue",
            Self::Stream => "stream",
            Self::Function => "function",
            Self::DeliveryStream => "delivery stream",
            Self::LogGroup => "log group",
            Self::Alarm => "alarm",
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
    pub oldest_age_ms: Option<u64>,
    /// All messages ever accepted, if the service counts them.
    pub accepted: Option<u64>,
    /// Why the resource is failing now.
    pub error: Option<String>,
}

impl Node {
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
    /// Whether it is disabled or not yet confirmed.
    pub is_disabled: bool,
    /// Messages that wait for delivery.
    pub backlog: Option<u64>,
    pub oldest_age_ms: Option<u64>,
    /// The last error, while deliveries are failing.
    pub error: Option<String>,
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
