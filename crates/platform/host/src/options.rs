//! The node's settings that services read.

use std::time::Duration;

use levada_client::CredentialSource;
use levada_outbound::{BadUrl, Endpoint};
use levada_types::{AccountId, Region};

use crate::auth::buckets::BucketRules;
use crate::time_zones::TimeZones;
use crate::trace::Rate;

/// The node's settings that services read.
#[derive(Clone, Debug)]
pub struct Options {
    /// The account of callers whose access key is not itself an account number.
    pub default_account: AccountId,
    /// The region of callers whose signature names none.
    pub default_region: Region,
    /// The base of queue URLs, such as `https://queues.example.com`. If it is `None`, the request's `Host` header is
    /// used.
    pub public_url: Option<String>,
    /// How long the name of a deleted queue cannot be reused, in milliseconds; at most 60,000.
    pub deleted_name_wait_ms: u64,
    /// The token that object stores send with their event notifications.
    pub store_token: Option<Token>,
    /// Which buckets each account may use.
    pub buckets: BucketRules,
    /// The stream of the default account that receives audit records.
    pub audit_stream: Option<String>,
    /// Whether the shards of new streams have AWS's throughput limits.
    pub kinesis_limits: bool,
    /// Whether this node encrypts its stored data.
    pub has_master_key: bool,
    /// Whether the operator has declared that the data directory is on an encrypted disk.
    pub has_encrypted_disk: bool,
    /// Why callers other than this machine's programs can reach the node, if they can. Uploaded code then runs only under `enforce`.
    pub exposure: Option<&'static str>,
    /// How long a call waits for a node that is starting, before it fails with status 503.
    pub start_wait_max: Duration,
    /// The sampling rate of accounts that have not set one.
    pub trace_rate: Rate,
    /// Whether the node runs with `--dev`.
    pub is_dev: bool,
    /// Whether the node starts a function host for the default account.
    pub runs_functions: bool,
    /// The endpoints that pipes can forward to.
    pub remotes: Vec<Remote>,
    /// Single sign-on, if it is configured.
    pub sso: Option<Sso>,
    /// The URL of the Kubernetes API server, if the node runs in a pod.
    pub kubernetes_api: Option<String>,
    /// The time zone rules, which can change while the node runs.
    pub time_zones: TimeZones,
}

impl Options {
    /// Whether stored data is encrypted, by the node or by its disk.
    pub const fn is_encrypted_at_rest(&self) -> bool {
        self.has_master_key || self.has_encrypted_disk
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            default_account: AccountId::DEFAULT,
            default_region: Region::us_east_1(),
            public_url: None,
            deleted_name_wait_ms: 0,
            store_token: None,
            buckets: BucketRules::default(),
            audit_stream: None,
            kinesis_limits: false,
            has_master_key: false,
            has_encrypted_disk: false,
            exposure: None,
            start_wait_max: Duration::ZERO,
            trace_rate: Rate::OFF,
            is_dev: false,
            runs_functions: false,
            remotes: Vec::new(),
            sso: None,
            kubernetes_api: None,
            time_zones: TimeZones::default(),
        }
    }
}

/// A secret token that grants a caller one kind of access.
#[derive(Clone, PartialEq, Eq)]
pub struct Token(pub String);

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("(secret)")
    }
}

/// The settings of single sign-on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sso {
    /// The provider's URL.
    pub issuer: String,
    /// The console's client.
    pub client_id: String,
    /// Its secret, if it is a confidential client.
    pub client_secret: Option<Token>,
    /// The public client of `levada login`.
    pub cli_client_id: String,
    /// The scopes to request, including `openid`.
    pub scopes: Vec<String>,
    /// The accounts whose roles are offered.
    pub accounts: Vec<AccountId>,
}

impl Sso {
    /// Whether a URL names the provider.
    pub fn is_issuer(&self, url: &str) -> bool {
        self.issuer.trim_end_matches('/') == url.trim_end_matches('/')
    }
}

/// An endpoint that pipes can forward to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remote {
    /// Its name in ARNs.
    pub name: String,
    /// Its URL, which can contain `{service}` and `{region}`.
    pub url: String,
    /// The credentials that sign all requests.
    pub credentials: CredentialSource,
    /// The URL at which roles are assumed, if it is not that of the service `sts` at `url`.
    pub sts_url: Option<String>,
    /// The local accounts that may use it.
    pub accounts: Vec<AccountId>,
}

impl Remote {
    /// The URL for a service in a region.
    ///
    /// # Errors
    /// It is not an HTTP URL.
    pub fn endpoint(&self, service: &str, region: &str) -> Result<Endpoint, BadUrl> {
        Endpoint::parse(
            &self
                .url
                .replace("{service}", service)
                .replace("{region}", region),
        )
    }
}
