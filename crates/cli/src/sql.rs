//! `levada sql`: SQL over streams, by Apache Flink on this machine or on a cluster.

use std::io::{self, IsTerminal as _, Read as _};
use std::path::PathBuf;

use clap::Args;
use levada_client::Client;
use levada_sql::{Access, Engine, Form, From as Beginning, Place, Query, SqlError};
use thiserror::Error;

use crate::connection::{ProfileArgs, resolve, variable};
use crate::functions::launcher;
use crate::words::print;

/// What is sent as a key if none is set.
const ANY_KEY: &str = "any";
/// Bytes of a file of SQL.
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;

pub(crate) const EXAMPLES: &str = "\
Examples:
  levada sql -e 'SELECT * FROM orders'
  levada sql standing.sql --chart
  levada sql standing.sql --cluster http://flink:8083      on a cluster, by its SQL gateway

Tables are declared by themselves for the streams that a query names. docs/guides/sql.md has examples, and what a window waits for.";

/// What is run, and where.
#[derive(Args)]
pub(crate) struct Options {
    /// A file with Flink SQL; - is the standard input.
    #[arg(value_name = "FILE", required_unless_present_any = ["execute", "stop", "pom"])]
    file: Option<PathBuf>,
    /// The SQL itself.
    #[arg(
        short,
        long,
        value_name = "SQL",
        conflicts_with = "file",
        allow_hyphen_values = true
    )]
    execute: Option<String>,
    /// Draw the figures of a query over time.
    #[arg(long, conflicts_with = "json")]
    chart: bool,
    /// Print an object a line, as is done where the output is no terminal.
    #[arg(long)]
    json: bool,
    /// Where streams are read from: `start`, `latest`, or a time such as 2026-12-24T18:00:00Z.
    #[arg(long, value_name = "WHERE", default_value = "start", value_parser = parse_from)]
    from: Beginning,
    /// Make the streams that are written and missing.
    #[arg(long)]
    create: bool,
    /// Print the tables as they would be declared, and run nothing.
    #[arg(long)]
    declare: bool,
    /// Tasks of each step, if not as many as the streams need: a cluster must have room for them.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    parallelism: Option<u16>,
    /// Run on the cluster of this SQL gateway of Flink. What is given to it is run without a question, so it should be in your own network.
    #[arg(long, value_name = "URL")]
    cluster: Option<String>,
    /// Stop a job of the cluster, and print the savepoint that it can go on from.
    #[arg(long, value_name = "JOB", requires = "cluster", conflicts_with_all = ["file", "execute"])]
    stop: Option<String>,
    /// Where the savepoint is written, if the cluster does not say it: a directory or a bucket that all of its machines reach.
    #[arg(long, value_name = "URL", requires = "stop")]
    savepoints: Option<String>,
    /// Go on from a savepoint.
    #[arg(long, value_name = "PATH", requires = "cluster")]
    savepoint: Option<String>,
    /// A directory in which a query that writes is remembered when it is ended: started again with it, it goes on where it was. On a cluster that
    /// is done by --stop and --savepoint.
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "cluster")]
    state: Option<PathBuf>,
    /// The broker, as Flink reaches it [default: AWS_ENDPOINT_URL_KINESIS, LEVADA_ENDPOINT, AWS_ENDPOINT_URL, the profile's
    /// endpoint_url, http://127.0.0.1:4566]
    #[arg(long, alias = "endpoint-url", value_name = "URL")]
    endpoint: Option<String>,
    /// The region [default: AWS_REGION, AWS_DEFAULT_REGION, the profile's region, us-east-1]
    #[arg(long, value_name = "REGION")]
    region: Option<String>,
    #[command(flatten)]
    aws: ProfileArgs,
    /// Where Flink is on this machine; ~/.cache/levada/flink if not given.
    #[arg(long, value_name = "DIRECTORY", env = "LEVADA_FLINK")]
    flink: Option<PathBuf>,
    /// Print the project by which Maven puts a Flink there.
    #[arg(long)]
    pom: bool,
}

/// What went wrong.
#[derive(Debug, Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Client(#[from] levada_client::Error),
    #[error("{}: {error}", .file.display())]
    File { file: PathBuf, error: io::Error },
    #[error("{}: {why}", .file.display())]
    Text { file: PathBuf, why: String },
    #[error("the SQL gateway {0:?} cannot be used: {1}")]
    Gateway(String, levada_flink::BadAddress),
    #[error(
        "temporary keys cannot be given to a cluster, as they end before its job does: take those of a user"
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
        _ => Err("it is start, latest, or a time such as 2026-12-24T18:00:00Z".to_owned()),
    }
}

/// Runs the command.
pub(crate) fn run(options: Options) -> Result<(), Error> {
    if options.pom {
        return Ok(print(levada_sql::POM)?);
    }
    // One thread: it is the one whose end Flink's process hears of, so it has to be there until the end.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let ended = runtime.block_on(ask(options));
    runtime.shutdown_timeout(crate::RUNTIME_SHUTDOWN_MAX);
    ended
}

async fn ask(options: Options) -> Result<(), Error> {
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
        from: options.from,
        engine: gateway.map_or_else(|| Engine::Here(place(options.flink)), Engine::Cluster),
        parallelism: options.parallelism.map(usize::from),
        makes: options.create,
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

/// The text that is run, and what it is called.
fn read(file: Option<PathBuf>, execute: Option<String>) -> Result<(String, String), Error> {
    let Some(file) = file else {
        return Ok(("-e".to_owned(), execute.unwrap_or_default()));
    };
    let mut bytes = Vec::new();
    let is_input = file.as_os_str() == "-";
    let read = if is_input {
        io::stdin().take(FILE_BYTES_MAX).read_to_end(&mut bytes)
    } else {
        std::fs::File::open(&file)
            .and_then(|open| open.take(FILE_BYTES_MAX).read_to_end(&mut bytes))
    };
    match read {
        Err(error) => return Err(Error::File { file, error }),
        Ok(length) if length as u64 == FILE_BYTES_MAX => {
            let why = format!("it is longer than {FILE_BYTES_MAX} bytes");
            return Err(Error::Text { file, why });
        }
        Ok(_) => {}
    }
    match levada_types::text_of(bytes) {
        Ok(text) => Ok((file.display().to_string(), text)),
        Err(error) => Err(Error::Text {
            file,
            why: error.to_string(),
        }),
    }
}

/// Where Flink and Java are.
fn place(flink: Option<PathBuf>) -> Place {
    let home = variable("HOME").map(PathBuf::from).unwrap_or_default();
    let java = variable("JAVA_HOME").map(|home| PathBuf::from(home).join("bin/java"));
    Place {
        flink: flink.unwrap_or_else(|| home.join(".cache/levada/flink")),
        java: java.unwrap_or_else(|| "java".into()),
        launcher: launcher(),
        settings: store(),
    }
}

/// The store that `s3://` in a query means, by the variables that name it to a node. Without an endpoint Flink's own ways decide.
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
