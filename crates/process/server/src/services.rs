//! The list of services, and how each is built from the configuration.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_analytics::{Engine, Location};
use levada_broker::Broker;
use levada_firehose::Stores;
use levada_flink::{Cluster, FlinkError, SqlGateway};
use levada_host::Service;
use levada_host::buckets::ObjectLocation;
use levada_s3::ExternalStore;
use levada_sns::deliver::{EgressSettings, NodeSigner};
use levada_wire::Api;
use tokio::sync::mpsc;
use tracing::error;

use crate::config::{self, Config};
use crate::lag::ConsumerLag;
use crate::quotas::QuotaAdmin;
use crate::remotes::RemoteAdmin;
use crate::topology::TopologyAdmin;
use crate::trace::TraceAdmin;

/// The inputs for building services.
pub(crate) struct Setup<'a> {
    pub(crate) config: &'a Config,
    pub(crate) node: &'a levada_node::Node,
    pub(crate) broker: Broker,
    pub(crate) signer: NodeSigner,
    pub(crate) stacks: Arc<levada_cloudformation::CloudFormation>,
    pub(crate) egress: EgressSettings,
    pub(crate) senders: levada_sns::transport::Senders,
    pub(crate) audit_records: Option<mpsc::Receiver<Bytes>>,
}

type Constructor = fn(&mut Setup<'_>) -> Arc<dyn Service>;

/// An ambiguous request goes to the first service that matches it.
#[rustfmt::skip]
static SERVICES: &[(&Api, Constructor)] = &[
    (&levada_sqs::API, |_| Arc::new(levada_sqs::Sqs)),
    (&levada_sns::API, sns),
    (&levada_kinesis::API, |_| Arc::new(levada_kinesis::Kinesis)),
    (&levada_dynamodb::API, |_| Arc::new(levada_dynamodb::DynamoDb)),
    (&levada_cloudwatch::API, |setup| Arc::new(levada_cloudwatch::CloudWatch::new(setup.broker.clone()))),
    (&levada_sts::API, |_| Arc::new(levada_sts::Sts)),
    (&levada_iam::API, |_| Arc::new(levada_iam::Iam)),
    (&levada_kms::API, |_| Arc::new(levada_kms::Kms)),
    (&levada_cloudtrail::API, |setup| Arc::new(levada_cloudtrail::CloudTrail::new(setup.audit_records.take()))),
    (&levada_firehose::API, firehose),
    (&levada_glue::API, |_| Arc::new(levada_glue::Glue)),
    (&levada_analytics::API, analytics),
    (&levada_lambda::API, |setup| Arc::new(levada_lambda::Lambda::new(setup.broker.clone()))),
    (&levada_logs::API, |_| Arc::new(levada_logs::Logs::default())),
    (&levada_video::API, |setup| Arc::new(levada_video::Video::new(setup.broker.clone()))),
    (&levada_events::API, |_| Arc::new(levada_events::EventBridge::default())),
    (&levada_scheduler::API, |_| Arc::new(levada_scheduler::Scheduler)),
    (&levada_pipes::API, |_| Arc::new(levada_pipes::Pipes)),
    (&levada_dynamodbstreams::API, |_| Arc::new(levada_dynamodbstreams::DynamoDbStreams)),
    (&levada_ssm::API, |_| Arc::new(levada_ssm::Ssm)),
    (&levada_cloudformation::API, |setup| setup.stacks.clone()),
    (&levada_tagging::API, |_| Arc::new(levada_tagging::Tagging)),
    (&levada_s3::API, s3),
];

pub(crate) fn apis() -> Vec<&'static Api> {
    SERVICES.iter().map(|(api, _)| *api).collect()
}

pub(crate) fn build(mut setup: Setup<'_>) -> Vec<Arc<dyn Service>> {
    let mut services: Vec<_> = SERVICES.iter().map(|(_, new)| new(&mut setup)).collect();
    services.push(Arc::new(QuotaAdmin));
    services.push(Arc::new(RemoteAdmin));
    services.push(Arc::new(TraceAdmin::new()));
    services.push(Arc::new(TopologyAdmin::default()));
    services.push(Arc::new(ConsumerLag::new(setup.broker.clone())));
    services
}

fn sns(setup: &mut Setup<'_>) -> Arc<dyn Service> {
    let sns = Arc::new(levada_sns::Sns::new(levada_sns::SnsOptions {
        fan_out: levada_sns::FanOutLimits::default(),
        signer: Arc::new(setup.signer.clone()),
        signs_for_queues: setup.config.delivery.sign_for_queues,
        has_peers: setup.config.peers.is_some(),
        egress: setup.egress,
        senders: setup.senders.clone(),
    }));
    // A strong reference would form a cycle through the service's broker.
    let weak = Arc::downgrade(&sns);
    setup.node.report_signing_percent(move || {
        weak.upgrade()
            .map_or(0, |sns| (sns.signing_utilization() * 100.0) as u32)
    });
    sns
}

fn firehose(setup: &mut Setup<'_>) -> Arc<dyn Service> {
    let s3 = setup.config.s3.clone();
    Arc::new(levada_firehose::Firehose::new(move || stores(s3.clone())))
}

fn analytics(setup: &mut Setup<'_>) -> Arc<dyn Service> {
    let engine = engine(setup.config).inspect_err(
        |error| error!(%error, "failed to set up the Flink client; stream applications cannot run"),
    );
    Arc::new(levada_analytics::Analytics::new(engine.ok()))
}

fn s3(setup: &mut Setup<'_>) -> Arc<dyn Service> {
    let config = setup.config;
    let external = config.external_store_source().map(|source| -> Box<dyn ExternalStore> {
        tracing::info!("{source} selects an external object store; to use built-in buckets instead, set s3.built_in = true");
        Box::new(External(stores(config.s3.clone())))
    });
    Arc::new(levada_s3::S3::new(config.s3.max_bytes, external))
}

struct External(Stores);

impl ExternalStore for External {
    fn get<'a>(
        &'a self,
        location: ObjectLocation<'a>,
        bytes_max: usize,
    ) -> BoxFuture<'a, Result<Bytes, (String, bool)>> {
        self.0.get(
            location.bucket,
            location.key,
            location.version.map(str::to_owned),
            bytes_max,
        )
    }
}

/// The object store that the configuration or AWS's environment variables name.
fn stores(s3: config::S3) -> Stores {
    Stores::new(Box::new(move |name| {
        s3.variable(name, |name| std::env::var(name).ok())
    }))
}

fn engine(config: &Config) -> Result<Engine, FlinkError> {
    let stores = Arc::new(stores(config.s3.clone()));
    Ok(Engine {
        cluster: config.flink.rest.clone().map(Cluster::new).transpose()?,
        gateway: config
            .flink
            .sql_gateway
            .clone()
            .map(SqlGateway::new)
            .transpose()?,
        fetch: Arc::new(move |location: Location, bytes_max| {
            let stores = Arc::clone(&stores);
            Box::pin(async move {
                let (bucket, key) = (location.bucket(), &location.key);
                stores
                    .get(bucket, key, location.version.clone(), bytes_max)
                    .await
            })
        }),
    })
}
