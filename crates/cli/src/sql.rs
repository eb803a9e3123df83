//! `levada sql`: SQL over streams, by Apache Flink on this machine or on a cluster.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal as _};
use std::path::PathBuf;

use clap::Args;
use levada_client::{Client, Settings};
use levada_sql::{Access, Engine, FlinkInstallation, Form, From as Beginning, Query, SqlError};
use levada_types::read_text_from;
use thiserror::Error;

use crate::connection::{ProfileArgs, resolve, variable};
use crate::display::print;
use crate::functions::launcher;

/// The placeholder that is sent if no key is set.
const ANY_KEY: &str = "any";
/// Maximum size of a SQL file.
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;

pub(crate) const EXAMPLES: &str = "Examples:
  levada sql -e 'SELECT * FROM orders'
  levada sql standing.sql --chart
  levada sql standing.sql --cluster http://flink:8083   # run on a Flink cluster through its SQL Gateway

A table is declared automatically for each stream, delivery stream and CSV file ('drivers.csv')
that the query uses, with inferred columns. Use --declare to see the declarations.";

/// What is run, and where.
#[derive(Args)]
pub(crate) struct Options {
    /// File with the Flink SQL statements to run, or `-` for standard input.
    #[arg(value_name = "FILE", required_unless_present_any = ["execute", "stop", "pom"])]
    file: Option<PathBuf>,
    /// SQL statements to run, instead of a file.
    #[arg(
        short,
        long,
        value_name = "SQL",
        conflicts_with = "file",
        allow_hyphen_values = true
    )]
    execute: Option<String>,
    /// Plot the query's numeric results over time in the terminal.
    #[arg(long, conflicts_with = "json")]
    chart: bool,
    /// Print each row as one line of JSON. This is the default when the output is not a terminal.
    #[arg(long)]
    json: bool,
    /// Position to start reading streams from: `start`, `latest`, or a time such as
    /// 2026-12-24T18:00:00Z.
    #[arg(long, value_name = "POSITION", default_value = "start", value_parser = parse_from)]
    from: Beginning,
    /// Create the query's output streams if they do not exist.
    #[arg(long)]
    create: bool,
    /// Print the generated CREATE TABLE statements without running the query.
    #[arg(long)]
    declare: bool,
    /// Number of parallel Flink tasks per operator; a Flink cluster needs enough free task slots
    /// [default: derived from the input streams]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    parallelism: Option<u16>,
    /// Run the query on a Flink cluster through the SQL Gateway at this URL. The gateway has no
    /// authentication, so keep it on a private network.
    #[arg(long, value_name = "URL")]
    cluster: Option<String>,
    /// Stop the Flink job with this ID and print the path of a savepoint to resume from.
    #[arg(long, value_name = "JOB", requires = "cluster", conflicts_with_all = ["file", "execute"])]
    stop: Option<String>,
    /// Directory or bucket URL to write the savepoint to; all Flink nodes must be able to access it
    /// [default: the Flink cluster's savepoint directory]
    #[arg(long, value_name = "URL", requires = "stop")]
    savepoints: Option<String>,
    /// Resume the query from this Flink savepoint.
    #[arg(long, value_name = "PATH", requires = "cluster")]
    savepoint: Option<String>,
    /// Directory in which a local INSERT query saves its state when stopped, and from which it
    /// resumes. On a Flink cluster, use --stop and --savepoint instead.
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "cluster")]
    state: Option<PathBuf>,
    /// URL of a Levada node, which must also be reachable from Flink [default:
    /// AWS_ENDPOINT_URL_KINESIS, then LEVADA_ENDPOINT, AWS_ENDPOINT_URL, the profile's
    /// endpoint_url, http://127.0.0.1:4566]
    #[arg(long, visible_alias = "endpoint-url", value_name = "URL")]
    endpoint: Option<String>,
    /// AWS region of the streams [default: AWS_REGION, then AWS_DEFAULT_REGION, the profile's
    /// region, us-east-1]
    #[arg(long, value_name = "REGION")]
    region: Option<String>,
    #[command(flatten)]
    aws: ProfileArgs,
    /// Directory of the local Flink installation [default: ~/.cache/levada/flink]
    #[arg(long, value_name = "DIRECTORY", env = "LEVADA_FLINK")]
    flink: Option<PathBuf>,
    /// Print a Maven pom.xml that downloads Flink and its connectors.
    #[arg(long)]
    pom: bool,
}

/// Why the command failed.
#[derive(Debug, Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Client(#[from] levada_client::Error),
    #[error("{}: {error}", .file.display())]
    File { file: PathBuf, error: io::Error },
    #[error("invalid SQL Gateway URL {0:?}: {1}")]
    Gateway(String, levada_flink::BadAddress),
    #[error(
        "temporary credentials cannot be used with --cluster because they would expire while the \
         job runs; use an IAM user's access key"
    )]
    Temporary,
    #[error(transparent)]
    Sql(#[from] SqlError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

fn parse_from(text: &str) -> Result<Beginning, String> {
    match text {
        "start" => Ok(Beginning::Start),
        "latest" => Ok(Beginning::Latest),
        time if time.len() == 20 && time.ends_with('Z') && time.as_bytes()[10] == b'T' => {
            Ok(Beginning::Time(time.to_owned()))
        }
        _ => Err("expected start, latest, or a time such as 2026-12-24T18:00:00Z".to_owned()),
    }
}

/// Runs the command.
pub(crate) fn run(options: Options) -> Result<(), Error> {
    if options.pom {
        return Ok(print(levada_sql::POM)?);
    }
    // Use one thread: Flink's process is killed when this thread exits, so it must live until the end.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let ended = runtime.block_on(run_query(options));
    runtime.shutdown_timeout(crate::RUNTIME_SHUTDOWN_MAX);
    ended
}

async fn run_query(options: Options) -> Result<(), Error> {
    let gateway = options.cluster.as_ref().map(|url| {
        levada_flink::Address::parse(url).map_err(|error| Error::Gateway(url.clone(), error))
    });
    let gateway = gateway.transpose()?;
    if let (Some(job), Some(gateway)) = (&options.stop, &gateway) {
        let savepoint =
            levada_sql::stop(gateway.clone(), job, options.savepoints.as_deref()).await?;
        return Ok(print(&format!("{savepoint}\n"))?);
    }
    let (file, text) = read(options.file, options.execute)?;
    let client = Client::new(&resolve(levada_client::Options {
        endpoint: options.endpoint,
        service: Some("kinesis"),
        region: options.region,
        // A cluster receives the secret key, so the user has to choose it.
        skip_default_credentials: gateway.is_some(),
        ..options.aws.options()
    })?)?
    .with_retries();
    let credentials = client.credentials().await?.unwrap_or_default();
    if gateway.is_some() && credentials.session_token.is_some() {
        return Err(Error::Temporary);
    }
    let store = if text.contains("s3://") {
        store_client(&options.aws)?
    } else {
        None
    };
    let is_for_people = io::stdout().is_terminal() && !options.json;
    let query = Query {
        file,
        text,
        access: Access {
            endpoint: client.endpoint().url().to_owned(),
            region: client.region().to_owned(),
            trust_store: client.trust_store()?,
            credentials,
            by_environment: gateway.is_none(),
        },
        store,
        from: options.from,
        engine: gateway.map_or_else(
            || Engine::Here(flink_installation(options.flink)),
            Engine::Cluster,
        ),
        parallelism: options.parallelism.map(usize::from),
        creates_streams: options.create,
        savepoint: options.savepoint,
        state: options.state,
        form: match (options.chart, is_for_people) {
            (true, _) => Form::Chart,
            (false, true) => Form::Table,
            (false, false) => Form::Json,
        },
    };
    let mut out = io::stdout();
    let ended = match options.declare {
        true => levada_sql::declare(&query, &client, &mut out).await,
        false => levada_sql::run(&query, &client, &mut out).await,
    };
    match ended {
        // A reader that closes the pipe early, as `head` does, is no error.
        Err(SqlError::Io(error)) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        ended => Ok(ended?),
    }
}

/// Returns the script and its name for error messages.
fn read(file: Option<PathBuf>, execute: Option<String>) -> Result<(String, String), Error> {
    let Some(file) = file else {
        return Ok(("-e".to_owned(), execute.unwrap_or_default()));
    };
    let text = if file.as_os_str() == "-" {
        read_text_from(io::stdin(), FILE_BYTES_MAX)
    } else {
        std::fs::File::open(&file).and_then(|open| read_text_from(open, FILE_BYTES_MAX))
    };
    match text {
        Ok(text) => Ok((file.display().to_string(), text)),
        Err(error) => Err(Error::File { file, error }),
    }
}

/// Locates Flink and Java.
fn flink_installation(flink: Option<PathBuf>) -> FlinkInstallation {
    let home = variable("HOME").map(PathBuf::from).unwrap_or_default();
    let java = variable("JAVA_HOME").map(|home| PathBuf::from(home).join("bin/java"));
    FlinkInstallation {
        flink: flink.unwrap_or_else(|| home.join(".cache/levada/flink")),
        java: java.unwrap_or_else(|| "java".into()),
        launcher: launcher(),
        settings: store(),
    }
}

/// A client for the external object store, if one is configured.
fn store_client(aws: &ProfileArgs) -> Result<Option<Client>, levada_client::Error> {
    let settings: BTreeMap<_, _> = store().into_iter().collect();
    let Some(endpoint) = settings.get("s3.endpoint") else {
        return Ok(None);
    };
    let options = levada_client::Options {
        endpoint: Some(endpoint.clone()),
        region: settings.get("s3.endpoint.region").cloned(),
        profile: None,
        ..aws.options()
    };
    let store_variable = |name: &str| match name {
        "AWS_ACCESS_KEY_ID" => settings.get("s3.access-key").cloned(),
        "AWS_SECRET_ACCESS_KEY" => settings.get("s3.secret-key").cloned(),
        "AWS_SESSION_TOKEN" if variable("LEVADA_S3_ACCESS_KEY").is_some() => None,
        _ => variable(name),
    };
    Client::new(&Settings::resolve(options, &store_variable)?).map(Some)
}

/// The Flink settings for `s3://` paths, from the variables that configure a node's object store. Without an endpoint,
/// Flink's defaults apply.
fn store() -> Vec<(&'static str, String)> {
    let either = |own: &str, aws: &str| variable(own).or_else(|| variable(aws));
    let Some(endpoint) = either("LEVADA_S3_ENDPOINT", "AWS_ENDPOINT_URL_S3") else {
        return Vec::new();
    };
    let region = either("LEVADA_S3_REGION", "AWS_REGION")
        .or_else(|| variable("AWS_DEFAULT_REGION"))
        .unwrap_or_else(|| "us-east-1".to_owned());
    let keys = [
        ("s3.access-key", "LEVADA_S3_ACCESS_KEY", "AWS_ACCESS_KEY_ID"),
        (
            "s3.secret-key",
            "LEVADA_S3_SECRET_KEY",
            "AWS_SECRET_ACCESS_KEY",
        ),
    ];
    let mut settings = vec![
        ("s3.endpoint", endpoint),
        ("s3.endpoint.region", region),
        ("s3.path.style.access", "true".to_owned()),
    ];
    settings.extend(
        keys.map(|(name, own, aws)| (name, either(own, aws).unwrap_or_else(|| ANY_KEY.to_owned()))),
    );
    settings
}
