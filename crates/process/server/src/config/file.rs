//! The structure of the TOML file. Every key is optional, and unknown keys are rejected. Values are validated during
//! parsing, so that an error has its line number.

use std::path::PathBuf;

use levada_gateway::{AdminCallers, AuthMode, Origin};
use levada_types::{AccountId, Region};

use super::listen::Listen;
use super::{LogFormat, fields};

/// The whole file.
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct File {
    #[serde(deserialize_with = "fields::path")]
    pub(super) data_dir: Option<PathBuf>,
    #[serde(deserialize_with = "fields::account")]
    pub(super) account: Option<AccountId>,
    #[serde(deserialize_with = "fields::region")]
    pub(super) region: Option<Region>,
    #[serde(deserialize_with = "fields::base_url")]
    pub(super) public_url: Option<String>,
    #[serde(deserialize_with = "fields::partitions")]
    pub(super) partitions: Option<u32>,
    #[serde(deserialize_with = "fields::auth")]
    pub(super) auth: Option<AuthMode>,
    #[serde(deserialize_with = "fields::memory_limit")]
    pub(super) memory_limit: Option<u64>,
    pub(super) pause_workers: Option<bool>,
    #[serde(deserialize_with = "fields::path")]
    pub(super) time_zone_dir: Option<PathBuf>,
    #[serde(deserialize_with = "fields::path")]
    pub(super) template: Option<PathBuf>,
    pub(super) run_functions: Option<bool>,
    pub(super) download_sdks: Option<bool>,
    pub(super) function_sandbox: Option<String>,
    pub(super) dev: super::dev::Table,
    pub(super) root: Root,
    pub(super) sso: super::sso::Table,
    pub(super) http: Http,
    pub(super) peers: Peers,
    pub(super) sqs: Sqs,
    pub(super) kinesis: Kinesis,
    pub(super) sns: super::delivery::SnsTable,
    pub(super) delivery: super::delivery::Table,
    pub(super) admin: Admin,
    pub(super) audit: Audit,
    pub(super) console: Console,
    pub(super) encryption: Encryption,
    pub(super) s3: S3,
    pub(super) tiering: super::tiering::Table,
    pub(super) scrub: super::scrub::Table,
    pub(super) upgrade: super::upgrade::Table,
    pub(super) trace: super::trace::Table,
    pub(super) flink: Flink,
    pub(super) log: Log,
    pub(super) remotes: Vec<super::remotes::Table>,
    pub(super) queues: Vec<super::queues::Table>,
}

/// `[http]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Http {
    #[serde(deserialize_with = "fields::listen")]
    pub(super) listen: Option<Listen>,
    #[serde(deserialize_with = "fields::origins")]
    pub(super) cors_origins: Vec<Origin>,
    pub(super) tls: Tls,
}

/// `[http.tls]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Tls {
    #[serde(deserialize_with = "fields::listen")]
    pub(super) listen: Option<Listen>,
    #[serde(deserialize_with = "fields::path")]
    pub(super) certificate: Option<PathBuf>,
    #[serde(deserialize_with = "fields::path")]
    pub(super) key: Option<PathBuf>,
    #[serde(deserialize_with = "fields::flag")]
    pub(super) self_signed: Option<bool>,
}

/// `[peers]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Peers {
    #[serde(deserialize_with = "fields::listen")]
    pub(super) listen: Option<Listen>,
    #[serde(deserialize_with = "fields::member")]
    pub(super) address: Option<String>,
    #[serde(deserialize_with = "fields::members")]
    pub(super) members: Vec<String>,
    #[serde(deserialize_with = "fields::flag")]
    pub(super) rejoin: Option<bool>,
    #[serde(deserialize_with = "fields::zone")]
    pub(super) zone: Option<String>,
    #[serde(deserialize_with = "fields::repair_after_secs")]
    pub(super) repair_after_secs: Option<u32>,
    #[serde(deserialize_with = "fields::repair_mib_per_sec")]
    pub(super) repair_mib_per_sec: Option<u32>,
    #[serde(deserialize_with = "fields::path")]
    pub(super) secret_file: Option<PathBuf>,
    pub(super) secret: Option<String>,
    pub(super) tls: PeerTls,
}

/// `[peers.tls]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct PeerTls {
    #[serde(deserialize_with = "fields::path")]
    pub(super) certificate: Option<PathBuf>,
    #[serde(deserialize_with = "fields::path")]
    pub(super) key: Option<PathBuf>,
    #[serde(deserialize_with = "fields::path")]
    pub(super) ca: Option<PathBuf>,
    pub(super) name: Option<String>,
    #[serde(deserialize_with = "fields::flag")]
    pub(super) allow_plain: Option<bool>,
}

/// `[root]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Root {
    pub(super) access_key: Option<String>,
    pub(super) secret_key: Option<String>,
}

/// `[admin]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Admin {
    #[serde(deserialize_with = "fields::callers")]
    pub(super) callers: Option<AdminCallers>,
    pub(super) backup_token: Option<String>,
    pub(super) metrics_token: Option<String>,
    pub(super) store_token: Option<String>,
}

/// `[audit]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Audit {
    #[serde(deserialize_with = "fields::path")]
    pub(super) file: Option<PathBuf>,
    #[serde(deserialize_with = "fields::stream_name")]
    pub(super) stream: Option<String>,
}

/// `[console]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Console {
    #[serde(deserialize_with = "fields::flag")]
    pub(super) enabled: Option<bool>,
    #[serde(deserialize_with = "fields::flag")]
    pub(super) changes: Option<bool>,
}

/// `[encryption]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Encryption {
    #[serde(deserialize_with = "fields::path")]
    pub(super) key_file: Option<PathBuf>,
    pub(super) key: Option<String>,
    #[serde(deserialize_with = "fields::path")]
    pub(super) old_key_file: Option<PathBuf>,
    pub(super) kms_key: Option<String>,
    pub(super) kms_endpoint: Option<String>,
    pub(super) disk: Option<bool>,
}

/// `[s3]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct S3 {
    pub(super) built_in: Option<bool>,
    #[serde(deserialize_with = "super::tiering::bytes")]
    pub(super) max_bytes: Option<u64>,
    #[serde(deserialize_with = "fields::base_url")]
    pub(super) endpoint: Option<String>,
    #[serde(deserialize_with = "fields::region")]
    pub(super) region: Option<Region>,
    pub(super) access_key: Option<String>,
    pub(super) secret_key: Option<String>,
    pub(super) buckets: Option<Vec<String>>,
}

/// `[flink]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Flink {
    #[serde(deserialize_with = "fields::flink_address")]
    pub(super) rest: Option<levada_flink::Address>,
    #[serde(deserialize_with = "fields::flink_address")]
    pub(super) sql_gateway: Option<levada_flink::Address>,
}

/// `[sqs]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Sqs {
    #[serde(deserialize_with = "fields::deleted_name_wait_secs")]
    pub(super) deleted_name_wait_secs: Option<u32>,
}

/// `[kinesis]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Kinesis {
    #[serde(deserialize_with = "fields::flag")]
    pub(super) limits: Option<bool>,
    #[serde(deserialize_with = "fields::on_demand_window_secs")]
    pub(super) on_demand_window_secs: Option<u32>,
}

/// `[log]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Log {
    #[serde(rename = "level")]
    pub(super) filter: Option<String>,
    #[serde(deserialize_with = "fields::format")]
    pub(super) format: Option<LogFormat>,
}
