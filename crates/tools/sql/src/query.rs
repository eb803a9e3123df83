//! A script and the options for running it.

use std::path::PathBuf;

use levada_client::Client;
use levada_flink::Address;

use crate::declare::{Access, From};
use crate::local::FlinkInstallation;
use crate::show::Form;

/// Where queries run.
#[derive(Clone, Debug)]
pub enum Engine {
    /// In a local Flink that the command starts.
    Here(FlinkInstallation),
    /// On a cluster, by its SQL gateway.
    Cluster(Address),
}

/// A script and its options.
#[derive(Clone, Debug)]
pub struct Query {
    /// The script's name in error messages.
    pub file: String,
    /// The statements.
    pub text: String,
    /// How Flink connects to the broker.
    pub access: Access,
    /// The external object store of `s3://` paths. The default is the broker's built-in buckets.
    pub store: Option<Client>,
    /// The position at which streams are read.
    pub from: From,
    /// Where the statements run.
    pub engine: Engine,
    /// Overrides the parallelism that is derived from the streams.
    pub parallelism: Option<usize>,
    /// Whether missing output streams are created.
    pub creates_streams: bool,
    /// The savepoint that the first job starts from.
    pub savepoint: Option<String>,
    /// The directory in which local jobs store their savepoints, to resume in the next run.
    pub state: Option<PathBuf>,
    /// How rows are shown.
    pub form: Form,
}
