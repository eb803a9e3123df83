//! The HTTP client of the CLI, the agent, the function runner, SQL and the camera. It knows AWS's protocols and a node's admin API,
//! and nothing of how a node works. `docs/guides/cli.md` is its manual.
//!
//! - `settings` decides endpoint, region and credentials from flags, variables and the files that `profile` parses.
//! - `chain` obtains a profile's credentials, and `provider` caches and refreshes them.
//! - `transport` signs and sends one request; `client` adds credentials and retries.
//! - `oidc` runs the flows of single sign-on.
//!
//! It follows no redirect, contacts no metadata service, and puts no secret into an error.

mod chain;
mod client;
mod endpoint;
mod error;
mod limits;
mod message;
pub mod oidc;
pub mod profile;
mod provider;
mod settings;
pub mod sign;
mod signals;
mod source;
mod tilde_expansion;
mod transport;
pub mod xml;

pub use client::Client;
pub use endpoint::Endpoint;
pub use error::{Error, root_cause};
pub use message::{JsonService, QueryService, Request, Response};
pub use reqwest::{Body, Response as StreamingResponse};
pub use settings::{Options, Origin, Settings};
pub use sign::Credentials;
pub use signals::Signals;
pub use source::CredentialSource;
pub use tilde_expansion::expand_home;
