//! Records what happens to sampled messages (ADR 77).
//!
//! The resource that accepts a message asks its [`Sampler`] for a [`Span`], and stores the span's context with the message. Code that
//! later handles a message with a context records a [`Step`] as its child. Each node retains its own steps in bounded memory.

mod arrivals;
pub mod header;
mod history;
mod mismatches;
mod sampling;
mod settings;
mod step;
mod tracer;

pub use history::{Found, Query, STEPS_MAX};
pub use levada_admin_model::trace::StepKind;
pub use levada_types::SpanContext;
pub use mismatches::Rejection;
pub use sampling::Sampler;
pub use settings::{Rate, Settings};
pub use step::{Location, Span, Step};
pub use tracer::{StepBuilder, Tracer, subscription_target};
