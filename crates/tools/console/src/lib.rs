//! The console's pages: what is wrong now, and what to do about it.
//!
//! [`Console::answer`] makes a page of a request and of [`Documents`], which are those that the commands show: a figure here is
//! the one that `levada queues list` has. Names, bodies and attributes are strangers' data, and stand in a page as text. The
//! crate knows no node, no HTTP server and no file: who may look is judged before it is called, and the server answers what it asks.

mod api;
mod assets;
mod chart;
mod console;
mod documents;
mod form;
mod forms;
mod indent;
mod inventory;
mod kept;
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
pub use documents::{Answering, ApiRequest, Documents, Refusal, Scope, Sending};
pub use inventory::{QueuePage, QueueRow};
pub use request::{Answer, Request, Who};
