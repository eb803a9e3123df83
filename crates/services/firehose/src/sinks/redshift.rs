//! Loads staged objects into Redshift with COPY, over PostgreSQL's protocol.
//!
//! Source: "Configure destination settings" and "Amazon Redshift" in the Firehose developer guide.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use levada_host::delivery::ErrorKind;
use levada_outbound::{Client, Endpoint, Origin};
use rustls::pki_types::ServerName;
use serde::Serialize;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_postgres::config::SslMode;
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};
use tokio_rustls::TlsConnector;

use crate::record::Record;
use crate::shapes::{CopyCommand, DestinationSettings};
use crate::workers::context::SENDER;
use crate::workers::output::Output;
use crate::workers::retry::{AttemptError, Attempts};

const PORT: u16 = 5439;
/// The prefix of the manifests that list objects that failed to load.
const MANIFEST_PREFIX: &str = "errors/manifests/";
/// How long the TLS handshake and the login may take.
const LOGIN_TIME_MAX: Duration = Duration::from_secs(30);
/// How long a COPY may take.
const COPY_TIME_MAX: Duration = Duration::from_secs(15 * 60);

pub(crate) struct Redshift {
    /// The cluster's address. Only the host and the port are used.
    endpoint: Endpoint,
    database: String,
    ssl_mode: SslMode,
    user: String,
    password: String,
    role: String,
    command: CopyCommand,
}

#[derive(Serialize)]
struct Manifest {
    entries: [ManifestEntry; 1],
}

#[derive(Serialize)]
struct ManifestEntry {
    url: String,
    mandatory: bool,
}

impl Redshift {
    pub(crate) fn new(settings: &DestinationSettings) -> Result<Self, String> {
        let url = settings.cluster_jdbcurl.as_deref().unwrap_or_default();
        let invalid = || {
            format!(
                "Invalid ClusterJDBCURL: expected a URL such as jdbc:redshift://warehouse.example.com:{PORT}/db."
            )
        };
        let rest = url
            .strip_prefix("jdbc:redshift://")
            .or_else(|| url.strip_prefix("jdbc:postgresql://"));
        let (host, database) = rest
            .and_then(|rest| rest.split_once('/'))
            .ok_or_else(invalid)?;
        let (database, parameters) = database.split_once(['?', ';']).unwrap_or((database, ""));
        let has_port = host
            .rsplit_once(':')
            .is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        let endpoint = if has_port {
            format!("http://{host}")
        } else {
            format!("http://{host}:{PORT}")
        };
        if database.is_empty() {
            return Err(invalid());
        }
        Ok(Self {
            endpoint: Endpoint::parse(&endpoint).map_err(|_| invalid())?,
            database: database.to_owned(),
            ssl_mode: ssl_mode(parameters),
            user: settings.username.clone().unwrap_or_default(),
            password: settings.password.clone().unwrap_or_default(),
            role: settings.role_arn.clone().unwrap_or_default(),
            command: settings.copy_command.clone().unwrap_or_default(),
        })
    }

    pub(crate) fn address(&self) -> String {
        format!("redshift://{}/{}", self.endpoint.authority(), self.database)
    }

    fn statement(&self, bucket: &str, key: &str) -> String {
        let quoted = |text: &str| format!("'{}'", text.replace('\'', "''"));
        let columns = match self.command.data_table_columns.as_deref() {
            None | Some("") => String::new(),
            Some(columns) => format!(" ({columns})"),
        };
        format!(
            "COPY {}{columns} FROM {} CREDENTIALS {} {}",
            self.command.data_table_name,
            quoted(&format!("s3://{bucket}/{key}")),
            quoted(&format!("aws_iam_role={}", self.role)),
            self.command.copy_options.as_deref().unwrap_or_default()
        )
    }

    /// Loads an object, with retries. If they all fail, it writes a manifest for a later manual COPY.
    pub(crate) async fn load(
        &self,
        output: &mut Output<'_>,
        attempts: &mut Attempts,
        key: &str,
        records: &[Record],
    ) -> Result<(), AttemptError> {
        let (context, stream_key, bucket) =
            (output.context, output.stream_key, &output.sealed.bucket);
        let statement = self.statement(bucket, key);
        let count = |error| {
            context
                .host
                .deliveries
                .count(SENDER.service, "redshift", error, records.len())
        };
        let reason = loop {
            let copied = timeout(
                COPY_TIME_MAX,
                self.execute(&context.host.outbound.client, &statement),
            )
            .await;
            let Err(reason) = copied.unwrap_or_else(|_| Err("the COPY timed out".to_owned()))
            else {
                output.accepted(records);
                count(None);
                attempts.reset();
                return Ok(());
            };
            output.accepted(&[]);
            count(Some(ErrorKind::Failed));
            if !attempts.retry(context, stream_key, &reason, None).await? {
                break reason;
            }
        };
        tracing::warn!(stream = %stream_key, reason, key, "failed to load an object into Redshift");
        let entries = [ManifestEntry {
            url: format!("s3://{bucket}/{key}"),
            mandatory: true,
        }];
        let manifest = serde_json::to_vec(&Manifest { entries }).unwrap_or_default();
        output
            .put(
                bucket,
                &format!("{MANIFEST_PREFIX}{key}"),
                manifest.into(),
                None,
            )
            .await?;
        for record in records {
            output.checkpoint.done.insert(record.number);
        }
        output.rejections.add(records.len(), reason);
        Ok(())
    }

    async fn execute(&self, client: &Client, statement: &str) -> Result<(), String> {
        let stream = client
            .dial(&self.endpoint, Origin::User)
            .await
            .map_err(|error| error.to_string())?;
        let tls = Tls {
            connector: client.tls(),
            host: self.endpoint.host().to_owned(),
        };
        let mut config = tokio_postgres::Config::new();
        config
            .ssl_mode(self.ssl_mode)
            .user(&self.user)
            .password(&self.password)
            .dbname(&self.database);
        let connected = timeout(LOGIN_TIME_MAX, config.connect_raw(stream, tls)).await;
        let connected = connected.map_err(|_| "the login to the warehouse timed out")?;
        let (session, connection) = connected.map_err(|error| error_message(&error))?;
        let running = async {
            let done = session.batch_execute(statement).await;
            drop(session);
            done
        };
        let (done, _) = tokio::join!(running, connection);
        done.map_err(|error| error_message(&error))
    }
}

/// The TLS mode that the parameters of a JDBC URL specify. Unknown or conflicting values require TLS.
fn ssl_mode(parameters: &str) -> SslMode {
    let mut mode = SslMode::Prefer;
    for parameter in parameters.to_ascii_lowercase().split(['&', ';', '?']) {
        let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        match (name.trim(), value.trim()) {
            ("ssl", "false") | ("sslmode", "disable") => mode = SslMode::Disable,
            ("sslmode", "allow" | "prefer") => {}
            ("ssl" | "sslmode", _) => return SslMode::Require,
            _ => {}
        }
    }
    mode
}

fn error_message(error: &tokio_postgres::Error) -> String {
    match error.as_db_error() {
        Some(error) => format!(
            "the warehouse returned {}: {}",
            error.code().code(),
            error.message()
        ),
        None => match std::error::Error::source(error) {
            Some(cause) => format!("{error}: {cause}"),
            None => error.to_string(),
        },
    }
}

/// Adapts rustls to tokio-postgres.
struct Tls {
    connector: TlsConnector,
    host: String,
}

struct TlsConnection(tokio_rustls::client::TlsStream<TcpStream>);

impl TlsConnect<TcpStream> for Tls {
    type Stream = TlsConnection;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<TlsConnection>> + Send>>;

    fn connect(self, stream: TcpStream) -> Self::Future {
        Box::pin(async move {
            let name = ServerName::try_from(self.host).map_err(io::Error::other)?;
            self.connector
                .connect(name, stream)
                .await
                .map(TlsConnection)
        })
    }
}

impl TlsStream for TlsConnection {
    fn channel_binding(&self) -> ChannelBinding {
        ChannelBinding::none()
    }
}

impl AsyncRead for TlsConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        to: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, to)
    }
}

impl AsyncWrite for TlsConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_statement_escapes_the_object_key_and_invalid_jdbc_urls_are_rejected() {
        let parse = |url: &str| {
            let settings = serde_json::json!({
                "ClusterJDBCURL": url, "RoleARN": "arn:role", "Username": "u", "Password": "p",
                "CopyCommand": { "DataTableName": "s.clicks", "DataTableColumns": "a, b", "CopyOptions": "JSON 'auto' GZIP" },
            });
            Redshift::new(&serde_json::from_value(settings).unwrap())
        };
        let table = parse("jdbc:redshift://w.example.com/db?ssl=true").unwrap();
        assert_eq!(table.address(), "redshift://w.example.com:5439/db");
        assert_eq!(
            table.statement("b", "it's"),
            "COPY s.clicks (a, b) FROM 's3://b/it''s' CREDENTIALS 'aws_iam_role=arn:role' JSON 'auto' GZIP"
        );
        for invalid in [
            "",
            "postgres://w/db",
            "jdbc:redshift://w",
            "jdbc:redshift://w/",
        ] {
            assert!(
                parse(invalid).err().unwrap().contains("jdbc:redshift://"),
                "{invalid}"
            );
        }
    }
}
