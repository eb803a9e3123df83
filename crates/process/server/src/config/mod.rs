//! The configuration of a node: a TOML file, overrides from the environment, and the defaults.
//!
//! `docs/reference/settings.md` describes every key. Errors report the line number and the expected value.

mod delivery;
mod dev;
mod encryption;
mod environment;
mod exposure;
mod fields;
mod file;
mod listen;
mod peers;
mod queues;
mod read;
#[cfg(test)]
mod reference_tests;
mod remotes;
mod s3;
mod scrub;
mod sso;
#[cfg(test)]
mod tests;
mod tiering;
mod time_zones;
mod tls;
mod trace;
mod upgrade;
mod values;
#[cfg(test)]
mod variable_tests;
mod variables;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use levada_gateway::{AdminCallers, AuthMode, Origin, RootKey};
use levada_host::Token;
use levada_types::{AccountId, Region};
use thiserror::Error;

pub use delivery::{Delivery, Mail, Secret, Sms, SmsBody};
pub use dev::Dev;
pub(crate) use dev::TEMPORARY_PREFIX;
pub use encryption::{Encryption, MasterKeySource};
pub use environment::{OptionOverride, unknown_variables, variables};
use listen::Listen;
pub use peers::{PEER_NAME_DEFAULT, PeerSecret, PeerTls, Peers};
pub use s3::S3;
pub use tiering::Tiering;
pub use time_zones::TimeZoneSource;
pub use tls::Tls;
pub use trace::{Collector, Trace};
pub use values::member as member_address;

/// Where clients are served by default: the port that local AWS tools expect.
const HTTP_LISTEN_DEFAULT: SocketAddr =
    SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 4566);
const DATA_DIR_DEFAULT: &str = "./levada-data";
/// The default number of partitions in a new cluster.
const PARTITIONS_DEFAULT: u32 = 24;
/// More partitions would cost memory and heartbeats without any gain on current hardware.
const PARTITIONS_MAX: u32 = 1_024;
/// On AWS, a queue's name can be reused 60 s after its deletion.
const DELETED_NAME_WAIT_SECS_MAX: u32 = 60;
/// The minimum length of a token. Attempts are not rate-limited, so it must resist guessing.
const TOKEN_BYTES_MIN: usize = 24;
/// The lengths of an access key ID that AWS's tools accept.
const ACCESS_KEY_CHARS_MIN: usize = 16;
const ACCESS_KEY_CHARS_MAX: usize = 128;
/// The minimum length of a secret key. Attempts are not rate-limited, so it must resist guessing.
const SECRET_KEY_CHARS_MIN: usize = 32;
const ON_DEMAND_WINDOW_SECS_DEFAULT: u32 = 60;
const ON_DEMAND_WINDOW_SECS_MAX: u32 = 900;

/// A node's configuration, complete and checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The directory of the node's durable state.
    pub data_dir: PathBuf,
    /// The account of callers whose access key is not itself an account number.
    pub account: AccountId,
    /// The region of callers whose signature names none.
    pub region: Region,
    /// The base of queue URLs. If it is `None`, the request's `Host` header is used.
    pub public_url: Option<String>,
    /// The address of the plaintext HTTP listener.
    pub http_listen: SocketAddr,
    /// Whether another machine can reach one of the node's ports, directly or through the proxy in `public_url`.
    pub is_reachable: bool,
    /// The origins that may call the node from a browser (CORS).
    pub cors_origins: Vec<Origin>,
    /// The TLS listener for clients, if there is one.
    pub tls: Option<Tls>,
    /// The cluster settings. `None` for a single node.
    pub peers: Option<Peers>,
    /// The number of partitions in a new cluster.
    pub partitions: u32,
    /// How long the name of a deleted queue cannot be reused, in seconds.
    pub deleted_name_wait_secs: u32,
    /// Whether the shards of new streams have AWS's throughput limits.
    pub kinesis_limits: bool,
    /// How long the traffic of an on-demand stream is measured before its shards are split or merged, in seconds.
    pub on_demand_window_secs: u32,
    /// Outbound delivery for topic subscriptions.
    pub delivery: Delivery,
    /// The auth mode, if the cluster has no stored one. With `None`, it depends on whether other machines can reach the
    /// node.
    pub auth: Option<AuthMode>,
    /// An access key for the root of the node's account.
    pub root_key: Option<RootKey>,
    /// Single sign-on, if it is configured.
    pub sso: Option<levada_host::Sso>,
    /// The URL of the Kubernetes API server, if the node runs in a pod.
    pub kubernetes_api: Option<String>,
    /// Which clients may call the admin API.
    pub admin_callers: AdminCallers,
    /// The token that lets remote clients create backups.
    pub backup_token: Option<Token>,
    /// The token that lets remote clients read metrics.
    pub metrics_token: Option<Token>,
    /// The token that object stores send with their event notifications.
    pub store_token: Option<Token>,
    /// The file of the audit log.
    pub audit_file: Option<PathBuf>,
    /// The stream that receives the audit log.
    pub audit_stream: Option<String>,
    /// The memory that the node may use, if that is less than its cgroup or the machine has.
    pub memory_limit: Option<u64>,
    /// Service workers do not run, so that an operator can remove a resource that makes them fail.
    pub pause_workers: bool,
    /// Where the time zone database comes from.
    pub time_zones: TimeZoneSource,
    /// A CloudFormation template to deploy before the node reports ready.
    pub template: Option<PathBuf>,
    /// Whether to start a function host beside the node.
    pub run_functions: bool,
    /// Whether that host downloads an AWS SDK that the machine lacks.
    pub download_sdks: bool,
    /// That host's `--sandbox` option.
    pub function_sandbox: &'static str,
    /// Development mode.
    pub dev: Dev,
    /// The web console.
    pub console: Console,
    /// Encryption at rest, if it is enabled.
    pub encryption: Option<Encryption>,
    /// Whether the operator has declared that the data directory is on an encrypted disk.
    pub has_encrypted_disk: bool,
    /// The object store whose buckets delivery streams write to.
    pub s3: S3,
    /// Tiered storage, if it is enabled.
    pub tiering: Option<Tiering>,
    /// The background verification of stored data.
    pub scrub: levada_node::ScrubOptions,
    /// When an upgrade becomes final.
    pub upgrade: levada_node::UpgradeOptions,
    /// Message tracing.
    pub trace: Trace,
    /// The Flink cluster that runs stream applications.
    pub flink: Flink,
    /// Logging.
    pub log: Log,
    /// Queues that are created before the node reports ready.
    pub queues: levada_sqs::DeclaredQueues,
    /// The endpoints that pipes can forward to.
    pub remotes: Vec<levada_host::remote::Remote>,
}

/// The Flink cluster that runs stream applications.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flink {
    /// The address of its REST API.
    pub rest: Option<levada_flink::Address>,
    /// The address of its SQL gateway.
    pub sql_gateway: Option<levada_flink::Address>,
}

/// The console at `/console`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Console {
    /// Whether the console is served.
    pub enabled: bool,
    /// Whether the console allows changes. Otherwise it is read-only.
    pub changes: bool,
}

/// The logging settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Log {
    /// A level, or directives such as `levada=debug,openraft=info`.
    pub filter: String,
    /// The output format.
    pub format: LogFormat,
}

/// The format of a log line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// An invalid configuration. Each error states the location and the expected value.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration file {path}: {error}")]
    Unreadable {
        /// The file.
        path: String,
        /// The I/O error.
        error: String,
    },
    /// The file's content is invalid.
    #[error("invalid configuration file {path}:\n{error}")]
    InvalidFile {
        /// The file.
        path: String,
        /// Line, column, the line itself, and what was expected.
        error: String,
    },
    /// A command-line option is invalid.
    #[error("{name} is {value:?}: expected {expected}")]
    Option {
        /// The option.
        name: &'static str,
        /// Its value.
        value: String,
        /// What was expected.
        expected: String,
    },
    /// An environment variable is invalid.
    #[error("the environment variable {name} is {value:?}: expected {expected}")]
    Variable {
        /// The variable.
        name: &'static str,
        /// Its value.
        value: String,
        /// What was expected.
        expected: String,
    },
    /// Each setting is valid, but their combination is not.
    #[error("{0}")]
    Inconsistent(String),
}

impl Config {
    /// Loads the configuration from an optional file and from the environment, which `variable` reads.
    pub fn load(
        path: Option<&Path>,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, ConfigError> {
        Self::load_with(path, variable, &[])
    }

    /// Like [`Self::load`], with command-line options that override both.
    pub fn load_with(
        path: Option<&Path>,
        variable: impl Fn(&str) -> Option<String>,
        options: &[OptionOverride],
    ) -> Result<Self, ConfigError> {
        complete(layered(path, &variable, options)?, &variable)
    }

    /// Like [`Self::load_with`], for `--dev`.
    pub fn load_dev(
        path: Option<&Path>,
        variable: impl Fn(&str) -> Option<String>,
        options: &[OptionOverride],
    ) -> Result<Self, ConfigError> {
        dev::complete(layered(path, &variable, options)?, &variable)
    }

    /// Whether the node or its disk encrypts the data.
    pub(crate) const fn is_encrypted_at_rest(&self) -> bool {
        self.encryption.is_some() || self.has_encrypted_disk
    }

    /// The directory for keys and caches, which a reset retains.
    pub(crate) fn persistent_dir(&self) -> &Path {
        self.dev.directory.as_ref().unwrap_or(&self.data_dir)
    }
}

/// The file, overridden by the environment and then by the options.
fn layered(
    path: Option<&Path>,
    variable: &impl Fn(&str) -> Option<String>,
    options: &[OptionOverride],
) -> Result<file::File, ConfigError> {
    let mut file = path.map(read::read).transpose()?.unwrap_or_default();
    environment::overlay(&mut file, variable)?;
    environment::overlay_options(&mut file, options)?;
    Ok(file)
}

fn sandbox_mode(text: Option<&str>) -> Result<&'static str, ConfigError> {
    let text = text.unwrap_or("auto");
    let mode = ["auto", "required", "off"]
        .into_iter()
        .find(|mode| mode.eq_ignore_ascii_case(text));
    mode.ok_or_else(|| {
        ConfigError::Inconsistent(format!(
            "function_sandbox is {text:?}: expected auto, required or off"
        ))
    })
}

/// Fills in the defaults, and checks the constraints between settings.
fn complete(
    file: file::File,
    variable: &impl Fn(&str) -> Option<String>,
) -> Result<Config, ConfigError> {
    let data_dir = file.data_dir.unwrap_or_else(|| DATA_DIR_DEFAULT.into());
    let http_listen = listen_at(file.http.listen.as_ref(), HTTP_LISTEN_DEFAULT);
    let tls = tls::complete(file.http.tls, http_listen, &data_dir)?;
    let peers = peers::complete(file.peers, variable)?;
    let account = file.account.unwrap_or(AccountId::DEFAULT);
    let region = file.region.unwrap_or_else(Region::us_east_1);
    // A single node applies a queue's deletion immediately. In a cluster, other nodes may lag.
    let deleted_name_wait_secs = peers.as_ref().map_or(0, |_| DELETED_NAME_WAIT_SECS_MAX);
    let is_reachable = std::iter::once(http_listen)
        .chain(tls.as_ref().map(|tls| tls.listen))
        .chain(peers.as_ref().map(|peers| peers.listen))
        .any(|address| !address.ip().is_loopback())
        || exposure::is_remote_url(file.public_url.as_deref());
    let delivery = delivery::complete(file.sns, file.delivery, is_reachable)?;
    Ok(Config {
        trace: trace::complete(file.trace, peers.is_none() && !is_reachable)?,
        is_reachable,
        tls,
        data_dir,
        queues: queues::complete(file.queues, account, &region)?,
        account,
        region,
        public_url: file.public_url,
        http_listen,
        cors_origins: file.http.cors_origins,
        peers,
        partitions: file.partitions.unwrap_or(PARTITIONS_DEFAULT),
        deleted_name_wait_secs: file
            .sqs
            .deleted_name_wait_secs
            .unwrap_or(deleted_name_wait_secs),
        kinesis_limits: file.kinesis.limits.unwrap_or(false),
        on_demand_window_secs: file
            .kinesis
            .on_demand_window_secs
            .unwrap_or(ON_DEMAND_WINDOW_SECS_DEFAULT),
        auth: file.auth,
        root_key: root_key(file.root)?,
        sso: sso::complete(file.sso, account)?,
        kubernetes_api: sso::kubernetes_api(variable),
        admin_callers: file.admin.callers.unwrap_or_default(),
        backup_token: token("admin.backup_token", file.admin.backup_token)?,
        metrics_token: token("admin.metrics_token", file.admin.metrics_token)?,
        store_token: token("admin.store_token", file.admin.store_token)?,
        audit_file: file.audit.file,
        audit_stream: file.audit.stream,
        time_zones: TimeZoneSource::new(file.time_zone_dir, variable("TZDIR")),
        template: file.template,
        run_functions: file.run_functions.unwrap_or(false),
        download_sdks: file.download_sdks.unwrap_or(true),
        function_sandbox: sandbox_mode(file.function_sandbox.as_deref())?,
        dev: file.dev.into(),
        memory_limit: file.memory_limit,
        pause_workers: file.pause_workers.unwrap_or(false),
        console: Console {
            enabled: file.console.enabled.unwrap_or(true),
            changes: file.console.changes.unwrap_or(false),
        },
        has_encrypted_disk: file.encryption.disk.unwrap_or(false),
        encryption: encryption::complete(file.encryption)?,
        s3: s3::complete(file.s3)?,
        tiering: tiering::complete(file.tiering)?,
        scrub: scrub::complete(file.scrub),
        upgrade: upgrade::complete(&file.upgrade),
        flink: Flink {
            rest: file.flink.rest,
            sql_gateway: file.flink.sql_gateway,
        },
        log: Log {
            filter: file.log.filter.unwrap_or_else(|| "info".to_owned()),
            format: file.log.format.unwrap_or_default(),
        },
        remotes: remotes::complete(file.remotes, delivery.trust.as_deref(), variable)?,
        delivery,
    })
}

/// Checks that a token is long enough and valid in an HTTP header. The error does not quote it.
fn token(setting: &str, token: Option<String>) -> Result<Option<Token>, ConfigError> {
    let is_acceptable = |token: &String| {
        token.len() >= TOKEN_BYTES_MIN && token.bytes().all(|b| b.is_ascii_graphic())
    };
    if token.as_ref().is_some_and(|token| !is_acceptable(token)) {
        return Err(ConfigError::Inconsistent(format!(
            "{setting} must have at least {TOKEN_BYTES_MIN} characters, all printable ASCII without spaces; generate a token with `openssl rand -hex 32`"
        )));
    }
    Ok(token.map(Token))
}

/// Checks the root key, whose ID and secret must be set together. The error does not quote the secret.
fn root_key(root: file::Root) -> Result<Option<RootKey>, ConfigError> {
    let inconsistent = |text: String| Err(ConfigError::Inconsistent(text));
    let (access_key, secret) = match (root.access_key, root.secret_key) {
        (None, None) => return Ok(None),
        (Some(access_key), Some(secret)) => (access_key, secret),
        (Some(_), None) => {
            return inconsistent(
                "root.access_key is set but root.secret_key is not; set both or neither".into(),
            );
        }
        (None, Some(_)) => {
            return inconsistent(
                "root.secret_key is set but root.access_key is not; set both or neither".into(),
            );
        }
    };
    let is_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    if !(ACCESS_KEY_CHARS_MIN..=ACCESS_KEY_CHARS_MAX).contains(&access_key.len())
        || !access_key.chars().all(is_name)
    {
        return inconsistent(format!(
            "root.access_key must have {ACCESS_KEY_CHARS_MIN} to {ACCESS_KEY_CHARS_MAX} letters, digits and underscores"
        ));
    }
    if secret.len() < SECRET_KEY_CHARS_MIN || !secret.bytes().all(|b| b.is_ascii_graphic()) {
        return inconsistent(format!(
            "root.secret_key must have at least {SECRET_KEY_CHARS_MIN} characters, all printable ASCII without spaces; generate a secret with `openssl rand -hex 20`"
        ));
    }
    Ok(Some(RootKey { access_key, secret }))
}

/// The configured address, with a default for an omitted host or port.
fn listen_at(written: Option<&Listen>, default: SocketAddr) -> SocketAddr {
    written.map_or(default, |listen| listen.or(default))
}
