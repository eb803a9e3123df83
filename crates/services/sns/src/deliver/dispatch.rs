//! Passes a message from a delivery queue to the shared delivery path, or to the protocol of its endpoint.

use std::sync::Arc;

use levada_host::Host;
use levada_host::delivery::{
    Credit, DeliveryError, ErrorKind, Grant, Grantee, Record, Route, unqualified,
};
use levada_host::trace::StepKind;
use levada_identity::AuthMode;
use levada_outbound::{EndpointHealth, FUNCTION_NOT_FOUND, Report, Verdict};
use levada_wire::message::StoredMessage;
use tokio::time::timeout;

use super::egress::Egress;
use super::outbound_message::OutboundMessage;
use super::worker::Transport;
use crate::document_signer::DocumentSigner;
use crate::limits::HTTP_DELIVERY_TIMEOUT;
use crate::queue_policy::SENDER;
use crate::transport::Outbound;

pub(super) struct Dispatcher {
    host: Arc<Host>,
    egress: Egress,
    signer: Arc<DocumentSigner>,
}

impl Dispatcher {
    pub(super) fn new(host: Arc<Host>, egress: Egress, signer: Arc<DocumentSigner>) -> Self {
        Self {
            host,
            egress,
            signer,
        }
    }

    /// Returns the route to a Lambda function, or `None` if the function is not hosted in this cluster.
    fn function_route<'a>(&self, message: &OutboundMessage, route: Route<'a>) -> Option<Route<'a>> {
        let subscriber = message.row.account.parse().unwrap_or(route.account);
        let checked = Route {
            grantee: Some(Grantee::AnyOf(subscriber)),
            grant: Grant::Always,
            ..route
        };
        let base = Route {
            target: unqualified(route.target),
            ..checked
        };
        let function = self
            .host
            .resolve_target(&base)
            .filter(|function| function.exists)?;
        // As in `Subscribe`, a cross-account function needs a grant only in `enforce` mode.
        let has_consent =
            function.owner == subscriber || self.host.identity().mode() != AuthMode::Enforce;
        Some(if has_consent { route } else { checked })
    }

    /// Traces an attempt that `Host::deliver` has not traced.
    fn trace_attempt(&self, message: &OutboundMessage, report: Report) -> Report {
        if let Some(parent) = message.span {
            let kind = if report.verdict == Verdict::Delivered {
                StepKind::Delivered
            } else {
                StepKind::Failed
            };
            self.host
                .tracer
                .step(parent, kind, &message.topic.arn())
                .target(&message.row.protocol)
                .detail(&report.detail)
                .record();
        }
        report
    }

    async fn deliver_to_target(
        &self,
        route: &Route<'_>,
        message: &OutboundMessage,
        outbound: &Outbound,
        mut record: Record,
    ) -> Report {
        record.span = message.span;
        record.credit = Credit::of_payload(message.topic.account, &message.payload);
        if let Ok(stored) = StoredMessage::from_payload(message.payload.clone()) {
            record.trace = String::from_utf8_lossy(&stored.trace_header).into_owned();
        }
        let Ok(result) = timeout(HTTP_DELIVERY_TIMEOUT, self.host.deliver(route, record)).await
        else {
            return self.trace_attempt(message, Report::retry(None, "the delivery timed out"));
        };
        let Err(error) = result else {
            self.egress
                .store_copy(outbound, || message.entry_info())
                .await;
            return Report::delivered(None, "stored in the target");
        };
        if let Some(report) = error.report {
            return *report;
        }
        // A missing delivery stream may still be being created.
        let is_pending =
            error.kind == ErrorKind::NotFound && matches!(outbound, Outbound::Firehose { .. });
        if error.kind.is_transient() || is_pending {
            Report::retry(None, error)
        } else {
            Report::permanent_failure(None, error)
        }
    }
}

impl Transport for Dispatcher {
    type Message = OutboundMessage;

    async fn deliver(&self, message: &OutboundMessage, health: EndpointHealth) -> Report {
        let (outbound, endpoint) = match message.prepare(self.host.broker(), &self.signer).await {
            Ok(prepared) => prepared,
            Err(report) => return self.trace_attempt(message, report),
        };
        let source = message.topic.arn();
        // No grant is needed, because access to the endpoint was checked when the subscription was created.
        let route = Route {
            grant: Grant::Never,
            ..SENDER.route(message.topic.account, &source, &message.row.endpoint)
        };
        let kind = match &outbound {
            Outbound::Firehose { data, .. } => {
                let route = Route {
                    role: message.row.attribute("SubscriptionRoleArn"),
                    ..route
                };
                return self
                    .deliver_to_target(&route, message, &outbound, Record::new(data.clone()))
                    .await;
            }
            Outbound::Lambda(invocation) => match self.function_route(message, route) {
                Some(route) => {
                    return self
                        .deliver_to_target(
                            &route,
                            message,
                            &outbound,
                            Record::new(invocation.payload.clone()),
                        )
                        .await;
                }
                None => "lambda",
            },
            Outbound::Http(post) => {
                let record = match post.request(health) {
                    Ok(request) => Record {
                        http: Some(Box::new(request)),
                        ..Record::new(post.body.clone())
                    },
                    Err(report) => return report,
                };
                let route = Route {
                    target: &super::redacted_endpoint(route.target),
                    ..route
                };
                return self
                    .deliver_to_target(&route, message, &outbound, record)
                    .await;
            }
            Outbound::Mail(_) => "email",
            Outbound::Sms(_) => "sms",
            Outbound::Push(_) => "application",
        };
        let lacks_lambda_endpoint = self.egress.lacks_lambda_endpoint(&outbound);
        // A dead-letter queue takes precedence over the outbox.
        let report = if lacks_lambda_endpoint && message.row.attribute("RedrivePolicy").is_some() {
            Report::permanent_failure(None, FUNCTION_NOT_FOUND)
        } else {
            let attempt = self
                .egress
                .attempt(&outbound, endpoint.as_ref(), health, || {
                    message.entry_info()
                });
            levada_outbound::on_behalf_of(route.account, attempt).await
        };
        if lacks_lambda_endpoint {
            let error = ErrorKind::NotFound.error(FUNCTION_NOT_FOUND);
            self.host.deliveries.record(&route, kind, Some(&error), 1);
            if let Some(parent) = message.span {
                self.host
                    .trace_delivery(self.host.tracer.child(parent), &route, Some(&error));
            }
        } else if matches!(outbound, Outbound::Lambda(_)) {
            self.host.deliveries.record(
                &route,
                kind,
                DeliveryError::from_report(&report).as_ref(),
                1,
            );
        } else if report.verdict != Verdict::NotTried {
            // Only count the attempt. The delivery queue already records the last error, and the endpoint address may
            // be personal or secret.
            self.host.deliveries.count(
                SENDER.service,
                kind,
                DeliveryError::from_report(&report).map(|error| error.kind),
                1,
            );
        }
        self.trace_attempt(message, report)
    }
}
