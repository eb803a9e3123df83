//! The services of one simulated process.

use std::sync::Arc;

use levada_broker::{Broker, OwnerKind};
use levada_firehose::{Firehose, Stores};
use levada_host::ports::Ports;
use levada_host::trace::Rate;
use levada_host::{Caller, Host, Options, Process, Service};
use levada_identity::{AuthMode, Identity, ModeSetting};
use levada_outbound::{
    Client, ClientSettings, Endpoint, Guard, GuardSettings, Roots, Sockets, Transports,
};
use levada_sns::deliver::EgressSettings;
use levada_sns::transport::{Push, PushAddresses, Senders};
use levada_sns::{FanOutLimits, MessageSigner, Sns, SnsOptions};
use levada_types::{AccountId, Region};
use levada_wire::Api;

use super::destinations::{Destinations, URL};
use super::ledger::Flow;

pub(crate) struct Services {
    host: Arc<Host>,
    destinations: Destinations,
    process_id: u64,
}

impl Services {
    /// Creates the services and spawns their workers.
    pub(crate) fn start(broker: Broker, destinations: Destinations) -> Self {
        let connector = destinations.clone();
        let stores = move || {
            let variable = |name: &str| {
                Some(
                    if name.contains("ENDPOINT") {
                        URL
                    } else {
                        "simulated"
                    }
                    .to_owned(),
                )
            };
            Stores::new(Box::new(variable)).with_connector(connector.clone())
        };
        let senders = outbound(&destinations);
        let resource_types = [
            levada_sqs::RESOURCE_TYPES,
            levada_sns::RESOURCE_TYPES,
            levada_kinesis::RESOURCE_TYPES,
            levada_lambda::RESOURCE_TYPES,
        ];
        let services: Vec<Arc<dyn Service>> = vec![
            Arc::new(levada_sqs::Sqs),
            Arc::new(levada_kinesis::Kinesis),
            Arc::new(levada_dynamodb::DynamoDb),
            Arc::new(levada_scheduler::Scheduler),
            Arc::new(levada_pipes::Pipes),
            Arc::new(levada_lambda::Lambda::new(broker.clone())),
            Arc::new(levada_events::EventBridge::default()),
            Arc::new(levada_logs::Logs::default()),
            Arc::new(levada_cloudwatch::CloudWatch::new(broker.clone())),
            Arc::new(levada_s3::S3::new(u64::MAX, None)),
            Arc::new(ExternalBuckets),
            Arc::new(levada_cloudformation::CloudFormation::new(
                &resource_types.concat(),
            )),
            Arc::new(Firehose::new(stores)),
            Arc::new(Sns::new(SnsOptions {
                signer: Arc::new(NoSigner),
                signs_for_queues: false,
                has_peers: false,
                fan_out: FanOutLimits {
                    direct_copies_max: 20,
                    page_subscriptions_max: 3,
                },
                senders: senders.clone(),
                egress: EgressSettings {
                    has_push_addresses: false,
                    stores_copies: false,
                },
            })),
        ];
        let mode = ModeSetting {
            configured: Some(AuthMode::Open),
            ..ModeSetting::default()
        };
        let identity = Identity::new(broker.clone(), mode, None, AccountId::DEFAULT);
        let options = Options {
            public_url: Some(URL.to_owned()),
            trace_rate: Rate::from_percent(50.0),
            remotes: super::pipes::remotes(),
            ..Options::default()
        };
        let host = Host::new(
            options,
            Process::new(broker.memory().clone()),
            broker,
            identity,
            senders.transports,
            services.clone(),
        );
        let status = host.clone();
        tokio::spawn(async move { status.deliveries.run().await });
        for service in services {
            let host = host.clone();
            tokio::spawn(async move { service.run(&host).await });
        }
        Self {
            host,
            destinations,
            process_id: rand::random(),
        }
    }

    /// Executes an API request, and returns the response body or the error.
    pub(super) fn call(
        &self,
        request: http::Request<bytes::Bytes>,
    ) -> impl Future<Output = Result<String, String>> + use<> {
        let host = self.host.clone();
        async move {
            let caller = Caller::internal(AccountId::DEFAULT, Region::us_east_1());
            let response = host
                .call(&caller, request)
                .await
                .map_err(|error| format!("{error:?}"))?;
            let body = [&response.body[..], &response.rest.concat()].concat();
            let body = String::from_utf8_lossy(&body).into_owned();
            if response.status < 300 {
                Ok(body)
            } else {
                Err(body)
            }
        }
    }

    /// Reads cluster time. The future must run on the node's runtime, because each runtime has its own monotonic clock.
    pub(super) fn now_ms(&self) -> impl Future<Output = u64> + use<> {
        let host = self.host.clone();
        async move { host.now_ms() }
    }

    /// Copies the drop counters to the ledgers, as a metrics scraper would.
    pub(super) fn save_drop_counters(&self) {
        for dropped in self.host.broker().dropped() {
            let flow = Flow::from_resource(&dropped.resource)
                .expect("every resource is named after its flow");
            let key = (self.process_id, dropped.resource.clone(), dropped.reason);
            self.destinations
                .lock()
                .ledger(flow)
                .dropped
                .insert(key, dropped);
        }
    }
}

impl Drop for Services {
    fn drop(&mut self) {
        self.save_drop_counters();
        // These RPC handlers and the broker refer to each other, and would outlive a simulated process.
        for kind in [OwnerKind::Functions, OwnerKind::Metrics] {
            self.host
                .broker()
                .peers()
                .set_owner_handler(kind, Arc::new(|_| Box::pin(std::future::pending())));
        }
    }
}

fn outbound(destinations: &Destinations) -> Senders {
    let settings = ClientSettings {
        roots: Roots::Only(Vec::new()),
        ..ClientSettings::default()
    };
    let guard = Arc::new(Guard::new(GuardSettings::default()));
    let client = Client::new(&settings, guard, Sockets::default()).expect("the settings are valid");
    let client = client.with_transport(Arc::new(destinations.clone()));
    Senders {
        mailer: None,
        sms: None,

        push: Push::new(client.clone(), &PushAddresses::default()).expect("the defaults are valid"),
        transports: Transports {
            client,
            function_endpoint: Endpoint::parse(URL).ok(),
        },
    }
}

/// Hides the built-in buckets from Firehose, so that it writes to the simulated store, which can fail.
struct ExternalBuckets;

impl Service for ExternalBuckets {
    fn api(&self) -> &'static Api {
        static API: Api = Api::new("external-buckets", &[]);
        &API
    }

    fn provide(self: Arc<Self>, ports: &mut Ports) {
        ports.buckets = None;
    }
}

/// Avoids RSA, which would take longer than the rest of a seed.
#[derive(Debug)]
struct NoSigner;

impl MessageSigner for NoSigner {
    fn sign(&self, _: &str, _: u8) -> Option<String> {
        Some("AAAA".to_owned())
    }

    fn certificate_name(&self) -> String {
        "simulated.pem".to_owned()
    }

    fn certificate_pem(&self) -> String {
        String::new()
    }
}
