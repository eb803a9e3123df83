//! `metrics/list`: searches metric names and dimensions. It requires the permission of `ListMetrics`.
//!
//! In the request, `prefix` selects a namespace, `name` a metric, `text` words that must all occur, and `after` an offset.

use levada_admin_model::metrics::{Metric, MetricList, PAGE};
use levada_host::admin::{AdminCall, AdminResult, Request, ViewError};

use crate::builtin::{KINESIS, SQS, unit};
use crate::store::Metrics;

/// Limits on the work of one search, and on the size of its response.
const WORDS_MAX: usize = 16;
const NAMESPACES_MAX: usize = 200;

pub(crate) async fn list(call: AdminCall<'_>, metrics: &Metrics) -> AdminResult {
    let (scope, request) = call.scope().await?;
    let mut filter = Filter::new(&request)?;
    let (broker, account, region) = (&scope.broker, scope.account, &scope.region);
    let reader = metrics.reader().await?;
    for series in reader
        .list(crate::store::rpc::List {
            account: account.to_string(),
            region: region.to_string(),
            stored_only: true,
            ..Default::default()
        })
        .await?
    {
        let is_sampled = [SQS, KINESIS]
            .iter()
            .any(|of| of.name == series.namespace && of.sampled.contains(&series.name.as_str()));
        if !is_sampled {
            filter.add_if_matching(
                &series.namespace,
                &series.name,
                &series.dimensions,
                &series.unit,
            );
        }
    }
    // Every queue and stream has the sampled metrics. Listing those from the local catalog avoids fetching each series
    // from the store's owner.
    let (streams, queues) = (
        broker.streams().list(account, region, None, usize::MAX),
        broker.queues().list(account, region, "", None, usize::MAX),
    );
    let streams = streams
        .iter()
        .map(|stream| (KINESIS, stream.row.name.clone()));
    for (namespace, resource) in
        streams.chain(queues.iter().map(|queue| (SQS, queue.name.to_string())))
    {
        let dimensions = [(namespace.dimension.to_owned(), resource)];
        for name in namespace.sampled {
            filter.add_if_matching(namespace.name, name, &dimensions, unit(name));
        }
    }
    Ok(serde_json::json!(filter.list))
}

/// Counts the matching metrics and collects one page of them.
struct Filter<'a> {
    request: &'a Request,
    words: Vec<String>,
    offset: usize,
    list: MetricList,
}

impl<'a> Filter<'a> {
    fn new(request: &'a Request) -> Result<Self, ViewError> {
        let words: Vec<_> = request
            .text
            .split_whitespace()
            .take(WORDS_MAX + 1)
            .map(str::to_lowercase)
            .collect();
        if words.len() > WORDS_MAX {
            return Err(ViewError::Malformed(format!(
                "specify at most {WORDS_MAX} search words"
            )));
        }
        let offset = request.after.as_deref().unwrap_or("0").parse::<usize>();
        let offset =
            offset.map_err(|_| ViewError::Malformed("the offset must be a number".to_owned()))?;
        Ok(Self {
            request,
            words,
            offset,
            list: MetricList::default(),
        })
    }

    fn add_if_matching(
        &mut self,
        namespace: &str,
        name: &str,
        dimensions: &[(String, String)],
        unit: &str,
    ) {
        let occurs = |word: &String| {
            let values = dimensions.iter().map(|(_, value)| value.as_str());
            values
                .chain([name, namespace])
                .any(|text| text.to_lowercase().contains(word.as_str()))
        };
        if self.request.name.as_ref().is_some_and(|only| only != name)
            || !self.words.iter().all(occurs)
        {
            return;
        }
        let list = &mut self.list;
        if let Some(count) = list.namespaces.get_mut(namespace) {
            *count += 1;
        } else if list.namespaces.len() < NAMESPACES_MAX {
            list.namespaces.insert(namespace.to_owned(), 1);
        }
        if self
            .request
            .prefix
            .as_ref()
            .is_some_and(|only| only != namespace)
        {
            return;
        }
        list.total += 1;
        if list.total > self.offset && list.metrics.len() < PAGE {
            list.metrics.push(Metric {
                namespace: namespace.to_owned(),
                name: name.to_owned(),
                dimensions: dimensions.to_vec(),
                unit: unit.to_owned(),
            });
        }
    }
}
