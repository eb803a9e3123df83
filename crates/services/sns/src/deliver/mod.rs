//! Delivery to subscription endpoints. This node runs a worker for each non-empty partition of a delivery queue that it
//! leads, and signs the notifications.

mod direct;
mod dispatch;
mod egress;
mod held;
mod inbox;
mod limits;
mod metrics;
mod outbound_message;
mod outbox;
mod schedule;
mod settings;
mod signer;
mod stats;
mod wakeup;
mod worker;
mod workers;

use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use levada_broker::Broker;
use levada_host::Host;
use levada_host::prometheus::Page;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::debug;

pub(crate) use self::direct::{PhoneMessage, PushOutcome};
use self::dispatch::Dispatcher;
use self::egress::Egress;
pub use self::egress::EgressSettings;
use self::metrics::StatsByProtocol;
pub(crate) use self::outbox::RETENTION as OUTBOX_RETENTION;
pub use self::signer::NodeSigner;
use crate::certificates;
use crate::document_signer::DocumentSigner;
use crate::fan_out::FanOutWorker;
use crate::replays::run_replays;
use crate::signer::MessageSigner;
use crate::transport::Senders;

/// The delay before another attempt to store the certificate.
const CERTIFICATE_RETRY_DELAY: Duration = Duration::from_secs(1);

/// This node's outbound deliveries.
pub(crate) struct Deliveries {
    settings: EgressSettings,
    senders: Senders,
    /// Created on first use, because the host is built after its services.
    egress: OnceLock<Egress>,
    stats: Arc<StatsByProtocol>,
    /// The number of delivery queues that wait for a worker.
    waiting: Arc<AtomicUsize>,
    pending_fan_outs: AtomicUsize,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Deliveries {
    pub(crate) fn new(settings: EgressSettings, senders: Senders) -> Self {
        Self {
            settings,
            senders,
            egress: OnceLock::new(),
            stats: Arc::default(),
            waiting: Arc::default(),
            pending_fan_outs: AtomicUsize::new(0),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
        }
    }

    /// Delivers messages, replays archives and expires the outbox, until it is dropped or [stopped](Self::stop).
    pub(crate) async fn run(&self, host: &Arc<Host>, signer: &Arc<DocumentSigner>) -> Infallible {
        let egress = self.egress(host).clone();
        let transport = Dispatcher::new(Arc::clone(host), egress.clone(), Arc::clone(signer));
        let stop = self.stop.child_token();
        let _stop_on_drop = stop.clone().drop_guard();
        let workers = workers::run(
            Arc::clone(host),
            Arc::new(transport),
            Arc::clone(&self.stats),
            Arc::clone(&self.waiting),
            stop.clone(),
        );
        let host = Arc::clone(host);
        let maintenance = stop.run_until_cancelled_owned(async move {
            tokio::join!(run_replays(host), egress.outbox.expire());
        });
        // Spawned, so that the workers can still release their messages after this future is dropped.
        let result = tokio::try_join!(self.tasks.spawn(workers), self.tasks.spawn(maintenance));
        if let Err(error) = result
            && let Ok(panic) = error.try_into_panic()
        {
            std::panic::resume_unwind(panic);
        }
        std::future::pending().await
    }

    /// Runs the fan-out of messages that were stored for later distribution. `denied` counts the copies that queue
    /// policies deny.
    pub(crate) async fn fan_out(
        &self,
        host: &Host,
        denied: &AtomicU64,
        page_max: usize,
    ) -> Infallible {
        FanOutWorker {
            host,
            denied,
            page_max,
            waiting: &self.waiting,
            backlog: &self.pending_fan_outs,
        }
        .run()
        .await
    }

    /// Stops receiving, waits briefly for attempts in flight, and releases the other messages for the next leader.
    pub(crate) async fn stop(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }

    /// Makes one attempt to deliver a message that was published without a topic.
    pub(crate) async fn send_to_phone(&self, host: &Host, message: PhoneMessage) -> PushOutcome {
        // Boxed, so that it does not enlarge the future of every publish.
        Box::pin(direct::send(self.egress(host), message)).await
    }

    pub(crate) fn write_metrics(&self, page: &mut Page) {
        metrics::write_metrics(page, &self.stats);
        page.single(
            "levada_sns_pending_fan_outs",
            "gauge",
            "Messages of large topics that this node has yet to send to all subscriptions",
            self.pending_fan_outs.load(Ordering::Relaxed),
        );
    }

    fn egress(&self, host: &Host) -> &Egress {
        self.egress
            .get_or_init(|| Egress::new(host.broker().clone(), self.senders.clone(), self.settings))
    }
}

/// Returns an endpoint without its user name and password, for display and logs.
pub(crate) fn redacted_endpoint(endpoint: &str) -> String {
    match levada_outbound::Endpoint::parse(endpoint) {
        Ok(url) if url.user().is_some() => url.without_user(),
        _ => endpoint.to_owned(),
    }
}

/// Puts this node's signing certificate in the shared store. Until that succeeds, only this node can serve it.
pub(crate) async fn share_certificate(broker: &Broker, signer: &dyn MessageSigner) {
    let name = signer.certificate_name();
    loop {
        let published = certificates::publish(broker, &name, signer.certificate_pem());
        match published.await {
            Ok(()) => return,
            Err(error) => {
                debug!(%error, "failed to publish the signing certificate to the cluster; retrying")
            }
        }
        tokio::time::sleep(CERTIFICATE_RETRY_DELAY).await;
    }
}
