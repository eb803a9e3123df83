//! Makes one attempt to deliver records on a route.

use std::sync::Arc;

use futures::future::join_all;
use levada_types::{SpanContext, boxed};

use super::authorization::invalid_target;
use super::error::{DeliveryError, DeliveryResult, ErrorKind};
use super::loops;
use super::record::Record;
use super::route::{AuthorizationCache, LoopGuard, Route, TargetInfo};
use super::target::{Target, Write};
use crate::auth::caller::Caller;
use crate::auth::resource::Resource;
use crate::host::Host;
use crate::quotas::{Charge, RouteTraffic};
use crate::remote;
use crate::trace::{Span, StepKind};

impl Host {
    /// Delivers a record. The caller decides about a retry.
    ///
    /// # Errors
    /// The target has not confirmed the record.
    #[boxed]
    pub async fn deliver(&self, route: &Route<'_>, record: Record) -> DeliveryResult {
        if route.sender.loop_guard != LoopGuard::None {
            // There is a result for each record.
            return self.deliver_batch(route, vec![record]).await.remove(0);
        }
        self.deliver_admitted(route, record).await
    }

    async fn deliver_admitted(&self, route: &Route<'_>, mut record: Record) -> DeliveryResult {
        let parent = record
            .span
            .or_else(|| self.tracer.invocation_in(&record.trace, route.account));
        let span = parent.map(|parent| self.tracer.child(parent));
        record.span = span.map(|span| span.context);
        let (service, result) = match self.target_kind(route) {
            Some((service, kind)) => (service, self.attempt(kind, route, record).await),
            None => ("unknown", Err(invalid_target(route))),
        };
        self.record_result(route, service, span, &result);
        result
    }

    /// Records an attempt to deliver a traced record. [`Self::deliver`] calls it itself.
    pub fn trace_delivery(&self, span: Span, route: &Route<'_>, error: Option<&DeliveryError>) {
        let kind = match error.map(|error| error.kind) {
            None => StepKind::Delivered,
            Some(ErrorKind::Denied) => StepKind::Denied,
            Some(_) => StepKind::Failed,
        };
        let message = error.map_or("", |error| &error.message);
        let status = error.and_then(|error| error.report.as_ref()?.status);
        let detail = status.map(|status| format!("The response had status {status}. {message}"));
        self.tracer
            .finish(span, kind, route.source)
            .account(route.account)
            .target(route.target)
            .detail(detail.as_deref().unwrap_or(message).trim_end())
            .record();
    }

    /// Delivers records concurrently, so that they share commits, and returns a result for each. They can arrive in any order.
    #[boxed]
    pub async fn deliver_batch(
        &self,
        route: &Route<'_>,
        records: Vec<Record>,
    ) -> Vec<DeliveryResult> {
        if route.sender.loop_guard == LoopGuard::None {
            return self.deliver_all(route, records).await;
        }
        let (mut admitted, mut results) = (Vec::new(), Vec::new());
        for mut record in records {
            let span = record.span;
            results.push(match loops::count_hop(route, &mut record, self.now_ms()) {
                Ok(()) => {
                    admitted.push(record);
                    None
                }
                Err(error) => Some(self.reject(route, span, error)),
            });
        }
        let mut delivered = self.deliver_rate_limited(route, admitted).await.into_iter();
        let results = results.into_iter();
        results
            .filter_map(|result| result.or_else(|| delivered.next()))
            .collect()
    }

    /// Applies the account's rate quotas. A batch counts as one request.
    async fn deliver_rate_limited(
        &self,
        route: &Route<'_>,
        records: Vec<Record>,
    ) -> Vec<DeliveryResult> {
        if !self.quotas.is_enabled() || records.is_empty() {
            return self.deliver_all(route, records).await;
        }
        let sizes: Vec<_> = records.iter().map(Record::size).collect();
        let admitted = RouteTraffic {
            requests: 1,
            bytes: sizes.iter().sum(),
        };
        if let Err(error) =
            loops::wait_for_rate_limit(&self.quotas, &self.deliveries, route, admitted).await
        {
            let records = records.iter();
            return records
                .map(|record| self.reject(route, record.span, error.clone()))
                .collect();
        }
        let results = self.deliver_all(route, records).await;
        let mut delivered = RouteTraffic::default();
        for (size, _) in sizes
            .iter()
            .zip(&results)
            .filter(|(_, result)| result.is_ok())
        {
            (delivered.requests, delivered.bytes) = (1, delivered.bytes + size);
        }
        self.quotas.settle_route(route.account, admitted, delivered);
        results
    }

    /// Records a delivery that loop detection has rejected.
    fn reject(
        &self,
        route: &Route<'_>,
        parent: Option<SpanContext>,
        error: DeliveryError,
    ) -> DeliveryResult {
        loops::report(&self.deliveries, route, &error.message);
        let (kind, result) = (self.target_kind(route), Err(error));
        let span = parent.map(|parent| self.tracer.child(parent));
        self.record_result(
            route,
            kind.map_or("unknown", |(service, _)| service),
            span,
            &result,
        );
        result
    }

    async fn deliver_all(&self, route: &Route<'_>, records: Vec<Record>) -> Vec<DeliveryResult> {
        if remote::is_remote(route.target) {
            return self.forward(route, records).await;
        }
        let cache = AuthorizationCache::default();
        let route = Route {
            cache: route.cache.or(Some(&cache)),
            ..*route
        };
        join_all(
            records
                .into_iter()
                .map(|record| self.deliver_admitted(&route, record)),
        )
        .await
    }

    /// Delivers records to a remote endpoint in batch requests.
    async fn forward(&self, route: &Route<'_>, records: Vec<Record>) -> Vec<DeliveryResult> {
        let spans: Vec<_> = records
            .iter()
            .map(|record| record.span.map(|parent| self.tracer.child(parent)))
            .collect();
        let results = match self
            .check_delivery(route, None)
            .and_then(|_| remote::Resource::from_route(self, route))
        {
            Ok(resource) => resource.send(&records).await,
            Err(error) => vec![Err(error.at_remote()); records.len()],
        };
        for (result, span) in results.iter().zip(spans) {
            self.record_result(route, remote::KIND, span, result);
        }
        results
    }

    fn record_result(
        &self,
        route: &Route<'_>,
        service: &'static str,
        span: Option<Span>,
        result: &DeliveryResult,
    ) {
        self.deliveries
            .record(route, service, result.as_ref().err(), 1);
        if let Some(span) = span {
            self.trace_delivery(span, route, result.as_ref().err());
        }
    }

    async fn attempt(
        &self,
        kind: &dyn Target,
        route: &Route<'_>,
        record: Record,
    ) -> DeliveryResult {
        let target = self.authorize_cached(route, &record).await?;
        // A write could reach a target that has just been created, whose policy has not been checked.
        if !target.exists && !target.is_external {
            return Err(kind.not_found(route));
        }
        // A role's write belongs to the role's account, which must also be allowed to use the target's KMS key.
        let account = if route.sender.principal.is_some() {
            target.owner
        } else {
            route.account
        };
        let mut caller = Caller::internal(account, target.region.clone()).with_trace(&record.trace);
        caller.span = record.span;
        if self.quotas.limits_storage(target.owner) {
            let may_overdraw = route.sender.may_overdraw || target.owner != route.account;
            caller.charge = Some(Charge::new(target.owner, record.credit, may_overdraw).into());
        }
        let write = Write {
            host: self,
            route,
            target: &target,
            caller: &caller,
        };
        if target.is_external || !kind.stores(&record) {
            return kind.write(write, record).await;
        }
        let bytes = record.size() as usize;
        self.writes
            .run(route.account, bytes, kind.write(write, record))
            .await
    }

    async fn authorize_cached(
        &self,
        route: &Route<'_>,
        record: &Record,
    ) -> Result<Arc<TargetInfo>, DeliveryError> {
        let now = (self.broker().catalog().generation(), self.now_ms() / 1_000);
        if let Some(target) = route.cache.and_then(|cache| cache.get(now)) {
            return Ok(target);
        }
        // A cache must not retain a copy of the policy for each route.
        let target = Arc::new(TargetInfo {
            resource: Resource::default(),
            ..self.authorize_delivery(route, Some(record)).await?
        });
        if let Some(cache) = route
            .cache
            .filter(|_| target.exists && target.keys.is_empty())
        {
            cache.set(now, Arc::clone(&target));
        }
        Ok(target)
    }
}
