//! Tests of the gateway through real sockets: invalid input, normal calls and shutdown.

mod bad_input;
mod browsers;
mod calls;
mod draining;
mod http2;
mod support;
mod tls;
