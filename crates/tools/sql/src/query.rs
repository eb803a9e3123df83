//! What is to be run, and how: all that the command says.

use std::path::PathBuf;

use levada_client::Client;
use levada_flink::Address;

use crate::declare::{Access, From};
use crate::local::Place;
use crate::show::Form;

/// Where queries run.
#[derive(Clone, Debug)]
pub enum Engine {
    /// In a Flink of this command's own.
    Here(Place),
    /// On a cluster, by its SQL gateway.
    Cluster(Address),
}

/// What is to be run, and how.
#[derive(Clone, Debug)]
pub struct Query {
    /// What the text is called in complaints about it.
    pub file: String,
    /// The statements.
    pub text: String,
    /// How Flink comes to the streams.
    pub access: Access,
    /// The external object store of `s3://` paths. The default is the broker's built-in buckets.
    pub store: Option<Client>,
    /// From where on they are read.
    pub from: From,
    /// Where the statements run.
    pub engine: Engine,
    /// Tasks of each step, if not as many as the streams need.
    pub parallelism: Option<usize>,
    /// Whether streams are made that are written and missing.
    pub makes: bool,
    /// The savepoint that the first job starts from.
    pub savepoint: Option<String>,
    /// Where jobs in a Flink of this command's own are remembered when they end, so that they go on the next time.
    pub state: Option<PathBuf>,
    /// How rows are shown.
    pub form: Form,
}
