//! The interface between CloudFormation and the resource types, each of which lives with its service.
//!
//! A type is a struct of properties that implements [`ResourceType`]. It stores no state and retries nothing: the engine
//! records each step, and repeats it after a crash.

mod context;
mod lenient;
mod properties;
mod resource_type;

pub use context::{Optional, Output, Session, StackContext, encode, entries, invalid};
pub use lenient::{UNRESOLVED, read as read_properties};
pub use properties::{Attributes, JsonText, Shape, TagList, attribute_changes, attributes};
pub use resource_type::{Findings, Handler, Physical, Provider, ResourceType, Retention, Schema};
