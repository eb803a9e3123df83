//! Connects Amazon SNS to the node.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use futures::future::{BoxFuture, join};
use levada_host::admin::{AdminCall, AdminOperation, AdminResult};
use levada_host::auth::resource::{Arn, Resource};
use levada_host::ports::{self, Ports};
use levada_host::prometheus::Page;
use levada_host::tags::Taggable;
use levada_host::topology::Topology;
use levada_host::web::endpoint::{Endpoint, EndpointRequest};
use levada_host::web::response::HttpResponse;
use levada_host::{ConditionKey, Context, Failure, Host, Pending, Response, Service};
use levada_wire::{Api, ApiRequest};

use crate::authorization::authorize_account_action;
use crate::deliver::{Deliveries, EgressSettings, share_certificate};
use crate::document_signer::DocumentSigner;
use crate::signer::MessageSigner;
use crate::state::State;
use crate::tagging::Tagging;
use crate::{actions, admin, codec};

pub use codec::API;

/// Amazon SNS.
pub struct Sns {
    pub(crate) state: State,
    /// The signer of envelopes that are delivered to queues, or `None` if they are not signed.
    envelope_signer: Option<DocumentSigner>,
    endpoint_signer: Arc<DocumentSigner>,
    has_peers: bool,
}

impl Sns {
    /// Creates the service.
    pub fn new(options: SnsOptions) -> Self {
        Self {
            envelope_signer: options
                .signs_for_queues
                .then(|| DocumentSigner::for_receivers(Arc::clone(&options.signer))),
            endpoint_signer: Arc::new(DocumentSigner::for_endpoints(Arc::clone(&options.signer))),
            has_peers: options.has_peers,
            state: State {
                signer: options.signer,
                fan_out: options.fan_out,
                deliveries: Deliveries::new(options.egress, options.senders),
                denied_by_queues: AtomicU64::new(0),
            },
        }
    }

    /// The recent utilization of the signing threads for queues or of those for endpoints, whichever is higher, from 0
    /// to 1.
    pub fn signing_utilization(&self) -> f64 {
        self.signers()
            .map(DocumentSigner::utilization)
            .fold(0.0, f64::max)
    }

    fn signers(&self) -> impl Iterator<Item = &DocumentSigner> {
        self.envelope_signer.iter().chain([&*self.endpoint_signer])
    }
}

impl Service for Sns {
    fn api(&self) -> &'static Api {
        &API
    }

    fn condition_keys(&self) -> &'static [ConditionKey] {
        &[
            ConditionKey::Supported("sns:Endpoint"),
            ConditionKey::Supported("sns:Protocol"),
        ]
    }

    fn call<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let request = codec::Request::from_form(codec::Action::ALL[request.action], &request.form)?;
        authorize_account_action(cx, &request)?;
        Ok(Box::pin(async move {
            let response = actions::call(&self.state, cx.host, cx.caller, request).await?;
            Ok(Response::Encoded(
                response.encode(cx.protocol, cx.request_id),
            ))
        }))
    }

    fn topology(&self) -> Option<&dyn Topology> {
        Some(&admin::topology::Topics)
    }

    fn admin_operations(&self) -> &'static [AdminOperation] {
        admin::OPERATIONS
    }

    fn admin<'a>(&'a self, call: AdminCall<'a>) -> BoxFuture<'a, AdminResult> {
        Box::pin(admin::call(call))
    }

    fn provide(self: Arc<Self>, ports: &mut Ports) {
        ports.targets.insert("sns", self.clone());
        ports.topics = Some(self);
    }

    fn endpoint(&self) -> Option<Endpoint> {
        Some(Endpoint {
            prefix: actions::CERTIFICATE_PREFIX,
            is_read_only: true,
            allows_any_origin: false,
        })
    }

    fn serve<'a>(
        &'a self,
        host: &'a Host,
        request: EndpointRequest<'a>,
    ) -> BoxFuture<'a, HttpResponse> {
        Box::pin(actions::certificate_page(
            host,
            &*self.state.signer,
            request.head.uri.path(),
        ))
    }

    fn resource<'a>(&'a self, host: &'a Host, arn: &'a Arn<'a>) -> Pending<'a, Option<Resource>> {
        Box::pin(async move {
            let topic = host
                .broker()
                .topics()
                .find(arn.account, &arn.region, arn.resource)
                .await?;
            Ok(topic.map(|topic| Resource {
                policy: topic.row.attributes.get("Policy").cloned(),
                tags: topic.row.tags.clone(),
            }))
        })
    }

    fn write_metrics(&self, page: &mut Page) {
        self.state.write_metrics(page);
        page.single(
            "levada_sns_signatures_total",
            "counter",
            "RSA signatures computed for SNS notifications",
            self.signers().map(DocumentSigner::signatures).sum::<u64>(),
        );
        page.single(
            "levada_sns_signing_utilization",
            "gauge",
            "Recent utilization of the SNS signing threads, from 0 to 1",
            format!("{:.3}", self.signing_utilization()),
        );
    }

    fn run<'a>(&'a self, host: &'a Arc<Host>) -> BoxFuture<'a, Infallible> {
        let deliveries = &self.state.deliveries;
        Box::pin(async {
            join(
                deliveries.run(host, &self.endpoint_signer),
                deliveries.fan_out(
                    host,
                    &self.state.denied_by_queues,
                    self.state.fan_out.page_subscriptions_max,
                ),
            )
            .await
            .0
        })
    }

    fn on_ready<'a>(&'a self, host: &'a Host) -> BoxFuture<'a, ()> {
        Box::pin(async {
            if self.has_peers {
                share_certificate(host.broker(), &*self.state.signer).await;
            }
        })
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.state.deliveries.stop())
    }

    fn taggable(&self) -> Option<&dyn Taggable> {
        Some(&Tagging)
    }
}

/// The settings of SNS.
pub struct SnsOptions {
    /// This node's signing key.
    pub signer: Arc<dyn MessageSigner>,
    /// Whether envelopes for queues are signed. A signature takes milliseconds of CPU time.
    pub signs_for_queues: bool,
    /// Whether other nodes need this node's certificate.
    pub has_peers: bool,
    /// Which messages are stored in the outbox.
    pub egress: EgressSettings,
    /// Limits for splitting the fan-out of a large publish.
    pub fan_out: crate::FanOutLimits,
    /// The configured protocols.
    pub senders: crate::transport::Senders,
}

impl ports::Topics for Sns {
    fn sign<'a>(
        &'a self,
        message: &'a mut levada_wire::message::StoredMessage,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async {
            if let Some(signer) = &self.envelope_signer {
                signer.sign(message).await;
            }
        })
    }
}
