//! The web console's pages and forms.
//!
//! [`Console::handle`] renders a page from a request and from [`Documents`], the same documents that the CLI shows.
//! Names, bodies and attributes are untrusted, and are always escaped. The crate does no networking or file I/O: the
//! server authorizes each request first, and supplies the documents.

mod api;
mod assets;
mod chart;
mod console;
mod document_cache;
mod documents;
mod form;
mod forms;
mod indent;
mod inventory;
mod layout;
mod navigation;
mod notice;
mod pages;
mod reason;
mod redrive;
mod request;
mod resources;
mod topology;
mod view;
mod widgets;
pub mod words;

pub use console::Console;
pub use documents::{ApiRequest, DocumentFuture, Documents, PageError, ResponseFuture, Scope};
pub use forms::all as forms;
pub use inventory::{QueuePage, QueueRow};
pub use request::{PageResponse, Request, Viewer};
