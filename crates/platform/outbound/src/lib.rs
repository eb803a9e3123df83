//! Requests to endpoints outside the cluster: a pooled HTTP client, the guard on its addresses, and the limits on its sockets.
//!
//! See `docs/internals/adr/0032-delivery.md`.

// SNS's tests also compile `mock_server`, so it refers to this crate by name.
#[cfg(test)]
extern crate self as levada_outbound;

mod client;
mod guard;
mod http_auth;
pub mod in_doubt;
mod lambda;
pub mod limits;
#[cfg(test)]
#[allow(dead_code, reason = "SNS's tests use the rest")]
mod mock_server;
mod post;
mod report;
mod sockets;

pub use self::client::{
    BadUrl, Call, CallError, CallResponse, Client, ClientSettings, ConnectError, Endpoint, Roots,
    TlsSettingsError, Transport, Version,
};
pub use self::guard::{Allowed, Guard, GuardSettings, NoAddress, Origin, ParseAllowedError};
pub use self::lambda::{FUNCTION_NOT_FOUND, Invocation};
pub use self::post::HttpPost;
pub use self::report::{EndpointAction, Report, Verdict};
pub use self::sockets::{EndpointHealth, NoSocket, Permit, Sockets, on_behalf_of};

/// The outbound connections that a node's services share.
#[derive(Clone, Debug)]
pub struct Transports {
    /// Sends all HTTP requests.
    pub client: Client,
    /// Runs the functions that the cluster does not run itself.
    pub function_endpoint: Option<Endpoint>,
}
