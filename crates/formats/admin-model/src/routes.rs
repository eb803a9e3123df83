//! The routes that use a table, an API destination or a remote, and the AWS requests that pause and resume them.
//!
//! These resources have no paused state of their own. Pausing one stops the routes whose records wait in their source.

use serde::{Deserialize, Serialize};

use crate::common::LastError;
use crate::topology::Kind;

/// The request of `topology/routes`, whose response has one [`Usage`] for each resource.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct UsageRequest {
    pub access_key: String,
    /// The ARNs of tables or API destinations, or the names of remotes.
    pub resources: Vec<String>,
    /// Whether to list the routes, in addition to their totals.
    pub with_routes: bool,
    /// Whether a large account's response may be up to a minute old.
    pub allow_stale: bool,
}

/// The routes that use one resource. The totals cover the routes that the caller may list.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Usage {
    pub total: usize,
    pub paused: usize,
    pub failing: usize,
    /// The sum of the known backlogs.
    pub backlog: Option<u64>,
    pub last_error: Option<LastError>,
    /// Failing routes come first. Lists of resources omit them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<RouteSummary>,
    /// Further routes, which the caller may not list or which exceed the size of a response.
    pub unlisted: usize,
    /// Whether routes may be missing, because a service was unavailable or has more resources than it reports.
    pub is_incomplete: bool,
}

/// A pipe, rule, function or stream that is connected to the resource.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RouteSummary {
    pub kind: Kind,
    pub name: String,
    pub arn: String,
    pub region: String,
    /// The ARN that it uses. At a remote, that is a queue, topic or stream.
    pub resource: String,
    /// Whether it reads from the resource, instead of delivering to it.
    pub is_consumer: bool,
    /// The UUID of a function's event source mapping.
    pub mapping: Option<String>,
    pub is_paused: bool,
    pub is_failing: bool,
    /// Records that wait for it. Unknown for a remote source.
    pub backlog: Option<u64>,
    /// A successful delivery clears it.
    pub last_error: Option<LastError>,
}

/// A request to one of AWS's REST APIs, in the region of its route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateRequest {
    pub service: &'static str,
    pub method: &'static str,
    pub path: String,
    pub body: &'static str,
}

/// Whether to pause or to resume routes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Switch {
    Pause,
    Resume,
}

impl RouteSummary {
    /// The type and name, as in `pipe orders`.
    pub fn label(&self) -> String {
        format!("{} {}", self.kind.noun(), self.name)
    }

    /// `paused`, `failing` or `running`.
    pub const fn state(&self) -> &'static str {
        match (self.is_paused, self.is_failing) {
            (true, _) => "paused",
            (_, true) => "failing",
            _ => "running",
        }
    }

    /// The request that pauses or resumes the route. `None` if pausing it would lose records.
    pub fn request(&self, switch: Switch) -> Option<StateRequest> {
        let (verb, body) = match switch {
            Switch::Pause => ("stop", r#"{"Enabled":false}"#),
            Switch::Resume => ("start", r#"{"Enabled":true}"#),
        };
        match (self.kind, &self.mapping) {
            (Kind::Pipe, _) => Some(StateRequest {
                service: "pipes",
                method: "POST",
                path: format!("/v1/pipes/{}/{verb}", self.name),
                body: "",
            }),
            (_, Some(uuid)) => Some(StateRequest {
                service: "lambda",
                method: "PUT",
                path: format!("/2015-03-31/event-source-mappings/{uuid}"),
                body,
            }),
            _ => None,
        }
    }

    /// Why a route without a [request](Self::request) keeps running, and what to do instead.
    fn obstacle(&self) -> &'static str {
        match self.kind {
            Kind::Rule => {
                "A disabled rule discards new events. To hold events for up to 24 hours, lower the destination's rate limit; to discard them, disable the rule."
            }
            Kind::Stream => {
                "A disabled Kinesis destination misses changes. Pause the consumers of that stream instead."
            }
            _ => "It cannot be paused without losing records. Change its configuration instead.",
        }
    }
}

impl Usage {
    /// `unknown`, `unused`, `failing`, `paused`, `partly paused` or `running`.
    pub const fn state(&self) -> &'static str {
        match self.total {
            0 if self.unlisted > 0 || self.is_incomplete => "unknown",
            0 => "unused",
            _ if self.failing > 0 => "failing",
            total if self.paused == total => "paused",
            _ if self.paused > 0 => "partly paused",
            _ => "running",
        }
    }

    /// The routes that `switch` pauses or resumes, each with its request. A pipe that uses the resource twice appears
    /// once.
    pub fn plan(&self, switch: Switch) -> Vec<(&RouteSummary, StateRequest)> {
        let mut seen = std::collections::BTreeSet::new();
        self.routes
            .iter()
            .filter(|route| route.is_paused == (switch == Switch::Resume))
            .filter_map(|route| Some((route, route.request(switch)?)))
            .filter(|(route, request)| seen.insert((&route.region, request.path.clone())))
            .collect()
    }

    /// Messages for the user about the routes that `switch` cannot pause or resume.
    pub fn exceptions(&self, switch: Switch) -> Vec<String> {
        let mut groups = std::collections::BTreeMap::<_, Vec<&RouteSummary>>::new();
        for route in &self.routes {
            if switch == Switch::Pause && !route.is_paused && route.request(switch).is_none() {
                groups.entry(route.obstacle()).or_default().push(route);
            }
        }
        let running = groups
            .into_iter()
            .map(|(obstacle, routes)| format!("Not paused: {}. {obstacle}", labels(routes)));
        running.chain(self.caveats()).collect()
    }

    /// Messages for the user about the routes that the response omits.
    pub fn caveats(&self) -> Vec<String> {
        let unlisted = (self.unlisted > 0).then(|| {
            format!(
                "Some routes are not included ({}). Listing them requires pipes:ListPipes, events:ListRules or levada:functions/list.",
                self.unlisted
            )
        });
        let incomplete = self.is_incomplete.then(|| {
            "Some routes may be missing: a partition is unavailable, or a service has too many resources.".to_owned()
        });
        unlisted.into_iter().chain(incomplete).collect()
    }
}

/// The names of the first few routes, and the number of the remaining ones.
pub fn labels<'a>(routes: impl IntoIterator<Item = &'a RouteSummary>) -> String {
    const NAMED_MAX: usize = 10;
    let mut routes = routes.into_iter();
    let named: Vec<String> = routes
        .by_ref()
        .take(NAMED_MAX)
        .map(RouteSummary::label)
        .collect();
    match routes.count() {
        0 => named.join(", "),
        others => format!("{} and {others} more", named.join(", ")),
    }
}
