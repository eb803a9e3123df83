//! One node as a process: its configuration, wiring, logs, metrics and shutdown.
//!
//! The `levada` binary calls [`Config::load`] and [`serve`]. This crate produces the content of the admin endpoints,
//! and the gateway serves it.

// A request is one future, and each layer adds a level to its type. rustc's default limit is 128.
#![recursion_limit = "256"]

mod auth;
mod backups;
mod certificate_expiry;
mod certs;
pub mod config;
pub use auth::OPERATOR_TOKEN_FILE;
pub use levada_cluster::backup;
pub use levada_cluster::{master, readdress};
pub use levada_gateway::{BACKUP_TOKEN, OPERATOR_TOKEN};

mod console;
mod dev;
pub mod doctor;
mod files;
mod function_host;
mod greeting;
mod hidden_buckets;
mod in_process;
mod lag;
mod logs;
mod memory;
mod operations;
mod options;
mod pages;
mod peer_tls;
mod process;
mod prometheus;
mod quotas;
mod remotes;
mod resource_types;
mod restart;
mod route_memory;
mod scrub;
mod serve;
mod services;
mod signals;
mod startup;
mod status;
mod templates;
mod tiering;
mod time_zones;
mod tls;
mod topology;
mod trace;
mod transports;
mod upgrade;

pub use certs::{CertsError, create as create_certificates, create_secret as create_peer_secret};
pub use config::{Config, ConfigError, OptionOverride, PEER_NAME_DEFAULT, Peers};
pub use in_process::serve_in_process;
pub use logs::{start_logs, warn_of_unknown_variables};
pub use peer_tls::PeerTlsError;
pub use serve::{Ending, ListenError, ServeError, serve};
pub use templates::check_template_file;
pub use tiering::open_tier_store;
pub use tls::TlsStartError;
pub use transports::TransportsError;
