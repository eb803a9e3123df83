//! HTTP types that the gateway and the services share.

pub mod body;
pub mod endpoint;
pub mod hostnames;
pub mod memory;
pub mod rate_limiter;
pub mod response;
pub mod transfer;

use http::Method;

/// Whether a method is GET or HEAD.
pub fn is_read_only(method: &Method) -> bool {
    matches!(*method, Method::GET | Method::HEAD)
}
