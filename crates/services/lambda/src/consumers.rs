//! Event source mappings as consumers of streams.

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_broker::RouteError;
use levada_engine::proto::ShardRow;
use levada_host::Host;
use levada_host::auth::resource::Arn;
use levada_host::consumers::{
    Consumer, ConsumerKind, ConsumerState, ShardPosition, StartingPosition,
};
use levada_types::AccountId;

use crate::dispatch::dispatcher::fetch_status;
use crate::dispatch::pool::{OK, PROBLEM_PREFIX};
use crate::metrics::Metric;
use crate::model::function::Function;
use crate::model::mapping::{self, Mapping, SourceKind};
use crate::model::name::ResourceKey;
use crate::source_policy::authorize_source;
use crate::workers::checkpoint::Progress;
use crate::workers::context::mapping_problem;

/// How long after its batching window a record counts as overdue.
const OVERDUE_MS: u64 = 10_000;

/// Lists the mappings that read streams, for one account or for all accounts.
pub(crate) fn list(host: &Host, account: Option<AccountId>) -> Vec<Consumer> {
    let prefix = account.map(|account| format!("{account}/"));
    let rows = host
        .broker()
        .catalog()
        .documents(&prefix.unwrap_or_default());
    rows.into_iter()
        .filter_map(|(_, mapping)| consumer(host, mapping))
        .collect()
}

/// Describes a mapping as a stream consumer. `None` for a mapping on a queue.
pub(crate) fn consumer(host: &Host, mapping: Mapping) -> Option<Consumer> {
    if mapping.source == SourceKind::Queue {
        return None;
    }
    let key = ResourceKey::parse(&mapping.function)?;
    let is_own = Arn::parse(&mapping.source_arn).is_some_and(|arn| arn.account == key.account);
    let is_allowed = || {
        let function = host
            .broker()
            .catalog()
            .document::<Function>(&mapping.function);
        function.is_some_and(|function| authorize_source(host, &key, &function, &mapping).is_ok())
    };
    Some(Consumer {
        kind: ConsumerKind::Lambda,
        account: key.account,
        region: key.region.clone(),
        name: match mapping.scope() {
            Some(qualifier) => format!("{}:{qualifier}", key.name),
            None => key.name.clone(),
        },
        id: Some(mapping.uuid.clone()),
        arn: key.arn(),
        stream: mapping.source_id,
        is_enabled: mapping.is_enabled,
        is_denied: !is_own && !is_allowed(),
        state: Box::new(State { key, mapping }),
    })
}

struct State {
    /// The key of the mapping's function.
    key: ResourceKey,
    mapping: Mapping,
}

impl ConsumerState for State {
    fn checkpoint(&self, shard: &ShardRow) -> Option<(String, String)> {
        let start = Progress::start(&self.mapping, shard.number);
        Some((start.reader, start.name))
    }

    fn position(
        &self,
        shard: &ShardRow,
        checkpoint: Option<&Bytes>,
    ) -> Result<ShardPosition, RouteError> {
        Progress::start(&self.mapping, shard.number).position(shard, checkpoint)
    }

    fn starting_position(&self) -> Option<StartingPosition> {
        Some(StartingPosition {
            timestamp_ms: match self.mapping.start {
                mapping::StartingPosition::Horizon => return None,
                mapping::StartingPosition::Latest => None,
                mapping::StartingPosition::At(ms) => Some(ms),
            },
            created_ms: self.mapping.created_ms,
            positions: self.mapping.starts.clone(),
        })
    }

    fn error<'a>(&'a self, host: &'a Host) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let Self { key, mapping } = self;
            let Some(function) = host
                .broker()
                .catalog()
                .document::<Function>(&mapping.function)
            else {
                return Some("The function does not exist.".to_owned());
            };
            let mut status = fetch_status(host.broker(), key).await.ok()?;
            let result = mapping_problem(host, &function, mapping)
                .or_else(|| status.results.remove(&mapping.uuid))
                .filter(|result| !["", OK].contains(&result.as_str()));
            let is_stopped = status.stats.idle + status.stats.busy == 0;
            let error = result
                .as_deref()
                .map(|text| text.trim_start_matches(PROBLEM_PREFIX));
            error
                .or(is_stopped.then_some("The function is not running."))
                .map(str::to_owned)
        })
    }

    /// Records `IteratorAge`. Invocations record it too, but it would otherwise have no data while the function is not
    /// invoked.
    fn record_lag(&self, host: &Host, age_ms: u64) {
        if age_ms > u64::from(self.mapping.window_secs) * 1_000 + OVERDUE_MS {
            Metric::ITERATOR_AGE.record(host, &self.key, age_ms);
        }
    }
}
