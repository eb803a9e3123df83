//! The HTTP server: connections, authentication, the audit log, and dispatch to services.
//!
//! One port speaks HTTP/1.1 and HTTP/2 with prior knowledge, another the same over TLS. [`listen`] accepts connections and bounds
//! what a client can cost; [`Gateway`] handles their requests. It knows services only as [`levada_host::Service`], and the
//! node's own admin operations only as [`Admin`].

mod admin;
mod admin_access;
mod admin_dispatch;
mod affinity;
mod api_call;
mod audit;
mod authentication;
mod browsers;
mod connection;
mod console;
mod deployments;
mod dispatch;
mod emulators;
mod endpoints;
mod fairness;
mod front;
pub mod limits;
mod listener;
mod login;
mod metrics;
mod node_operations;
mod options;
mod pages;
mod quotas;
mod reset;
mod slots;
mod streams;
mod tls;
mod watched_io;
mod welcome;

pub use admin::{Admin, AdminResponse, Operation};
pub use admin_access::{BACKUP_TOKEN, OPERATOR_TOKEN};
pub use browsers::{InvalidOrigin, Origin};
pub use console::{Console, ConsoleApi, ConsoleError, ConsoleResponse, PageRequest, Visitor};
pub use front::Gateway;
pub use levada_identity::{AuthMode, ModeSetting, RootKey};
pub use listener::{Listening, bind, listen, serve_stream};
pub use metrics::{ActionMetrics, LATENCY_BOUNDS_MICROS, Outcome, RequestMetrics};
pub use options::{AdminCallers, GatewayOptions};
pub use tls::{Tls, TlsError, Validity, read_authorities, read_certified};
