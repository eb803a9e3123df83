//! Records what happens to sampled messages (ADR 77).
//!
//! The resource that accepts a message gets a [`Span`] from its [`Sampler`], and stores the span's context with the
//! message. Code that later handles a message with a context records a [`Step`] as its child. Each node retains its own
//! steps in bounded memory.

mod arrivals;
mod failures;
pub mod header;
mod history;
mod listing;
mod mismatches;
mod peers;
mod polls;
mod query;
mod resource_filter;
mod sampling;
mod search;
mod segment;
mod settings;
mod step;
mod tracer;

pub use levada_admin_model::trace::StepKind;
pub use levada_types::SpanContext;
pub use mismatches::Rejection;
pub use peers::search_member;
pub use query::{Digest, Found, Poll, Query, Selection};
pub use resource_filter::ResourceFilter;
pub use sampling::Sampler;
pub use settings::{Rate, Settings};
pub use step::{Location, Span, Step};
pub use tracer::{StepBuilder, Tracer, subscription_target};
