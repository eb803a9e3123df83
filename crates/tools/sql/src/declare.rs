//! Generates the `CREATE TABLE` statements of streams for Flink's connectors.

use std::fmt::Write as _;
use std::time::Duration;

use levada_client::Credentials;

use crate::columns::Columns;
use crate::tokens::{quote, text};

/// Maximum days of an interval, because Flink accepts three digits.
const INTERVAL_DAYS_MAX: u64 = 999;

/// How Flink connects to the broker.
#[derive(Clone, Debug)]
pub struct Access {
    /// The broker's URL, as Flink's machines reach it.
    pub endpoint: String,
    /// The region of the streams.
    pub region: String,
    /// The credentials. An access key alone suffices for a broker without authentication.
    pub credentials: Credentials,
    /// Whether Flink reads the credentials from its environment instead of the table options.
    pub by_environment: bool,
    /// The DER certificates that a local Flink trusts; empty for Java's own.
    pub trust_store: Vec<Vec<u8>>,
}

/// The position at which a stream is read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum From {
    /// The oldest retained record.
    Start,
    /// Only new records.
    Latest,
    /// A time, as ISO 8601 has it in UTC: `2026-12-24T18:00:00Z`.
    Time(String),
}

/// A column for the time of a record.
pub(crate) struct Time {
    /// Its name.
    pub(crate) name: String,
    /// The SQL expression that computes it. `None` uses the arrival time.
    pub(crate) sql: Option<String>,
    /// How long windows wait for late records.
    pub(crate) wait: Duration,
}

impl Access {
    /// The credentials as environment variables of a Flink process.
    pub(crate) fn variables(&self) -> Vec<(&'static str, String)> {
        let keys = &self.credentials;
        let mut variables = vec![
            ("AWS_ACCESS_KEY_ID", keys.access_key.clone()),
            ("AWS_SECRET_ACCESS_KEY", keys.secret_key.clone()),
        ];
        variables.extend(
            keys.session_token
                .clone()
                .map(|token| ("AWS_SESSION_TOKEN", token)),
        );
        variables
    }

    /// The options of a connector. Each connector has its own key for the stream's name.
    fn options(
        &self,
        connector: &str,
        named: &'static str,
        name: &str,
    ) -> Vec<(&'static str, String)> {
        let mut options = vec![
            ("connector", connector.to_owned()),
            (named, name.to_owned()),
            ("aws.region", self.region.clone()),
            ("aws.endpoint", self.endpoint.clone()),
            ("format", "json".to_owned()),
        ];
        if self.by_environment {
            options.push(("aws.credentials.provider", "ENV_VAR".to_owned()));
        } else {
            options.push(("aws.credentials.provider", "BASIC".to_owned()));
            options.push((
                "aws.credentials.basic.accesskeyid",
                self.credentials.access_key.clone(),
            ));
            options.push((
                "aws.credentials.basic.secretkey",
                self.credentials.secret_key.clone(),
            ));
        }
        options
    }

    /// The table of a stream that is read.
    pub(crate) fn source(
        &self,
        table: &str,
        stream: &str,
        columns: &Columns,
        time: &Time,
        from: &From,
    ) -> String {
        let mut sql = format!("CREATE TEMPORARY TABLE {} (\n", quote(table));
        for (name, of) in columns.iter() {
            // Writing to a String does not fail.
            let _ = writeln!(sql, "  {} {of},", quote(name));
        }
        let name = quote(&time.name);
        let _ = match &time.sql {
            Some(expression) => writeln!(sql, "  {name} AS {expression},"),
            None => writeln!(
                sql,
                "  {name} TIMESTAMP_LTZ(3) METADATA FROM 'timestamp' VIRTUAL,"
            ),
        };
        let _ = writeln!(
            sql,
            "  WATERMARK FOR {name} AS {name} - {}",
            interval(time.wait)
        );
        let mut options = self.options("kinesis", "stream", stream);
        options.push(("json.ignore-parse-errors", "true".to_owned()));
        // The `watermark` module relies on this assigner.
        options.push(("scan.shard-assigner", "uniform".to_owned()));
        match from {
            From::Start => options.push(("scan.stream.initpos", "TRIM_HORIZON".to_owned())),
            From::Latest => options.push(("scan.stream.initpos", "LATEST".to_owned())),
            From::Time(time) => {
                options.push(("scan.stream.initpos", "AT_TIMESTAMP".to_owned()));
                options.push(("scan.stream.initpos-timestamp", time.clone()));
                options.push((
                    "scan.stream.initpos-timestamp-format",
                    "yyyy-MM-dd'T'HH:mm:ssX".to_owned(),
                ));
            }
        }
        with(sql, &options)
    }

    /// The table of a stream or a delivery stream that is written. `columns` are names with types, both as SQL has them. Records whose first
    /// column is a text have it as their partition key.
    pub(crate) fn sink(
        &self,
        name: &str,
        is_delivery: bool,
        columns: &[(String, String)],
    ) -> String {
        let mut sql = format!("CREATE TEMPORARY TABLE {} (\n", quote(name));
        for (at, (column, of)) in columns.iter().enumerate() {
            let gap = if at == 0 { "" } else { ",\n" };
            let _ = write!(sql, "{gap}  {} {of}", quote(column));
        }
        sql.push('\n');
        let mut options = if is_delivery {
            self.options("firehose", "delivery-stream", name)
        } else {
            self.options("kinesis", "stream", name)
        };
        options.push(("json.timestamp-format.standard", "ISO-8601".to_owned()));
        let key = columns
            .first()
            .filter(|(_, of)| !is_delivery && (of.contains("CHAR") || of == "STRING"));
        let Some((key, _)) = key else {
            return with(sql, &options);
        };
        with(sql, &options).replacen(
            "\n) WITH (",
            &format!("\n) PARTITIONED BY ({}) WITH (", quote(key)),
            1,
        )
    }
}

/// Formats the watermark delay. It is at least 1 ms, because several records can have the same timestamp.
fn interval(wait: Duration) -> String {
    let (secs, ms) = (wait.as_secs(), wait.subsec_millis());
    match (secs, ms) {
        (0, 0) => "INTERVAL '0.001' SECOND".to_owned(),
        (0..100, 0) => format!("INTERVAL '{secs}' SECOND"),
        (0..100, _) => format!("INTERVAL '{secs}.{ms:03}' SECOND"),
        _ => format!(
            "INTERVAL '{} {:02}:{:02}:{:02}' DAY(3) TO SECOND",
            (secs / 86_400).min(INTERVAL_DAYS_MAX),
            secs / 3_600 % 24,
            secs / 60 % 60,
            secs % 60
        ),
    }
}

fn with(mut sql: String, options: &[(&str, String)]) -> String {
    sql.push_str(") WITH (");
    for (at, (name, value)) in options.iter().enumerate() {
        let gap = if at == 0 { "" } else { "," };
        let _ = write!(sql, "{gap}\n  {} = {}", text(name), text(value));
    }
    sql.push_str("\n)");
    sql
}

/// Masks the secrets in a declaration.
pub(crate) fn without_secrets(sql: &str) -> String {
    let lines = sql
        .lines()
        .map(|line| match line.split_once("secretkey' = ") {
            Some((name, value)) => {
                let comma = if value.ends_with(',') { "," } else { "" };
                format!("{name}secretkey' = '...'{comma}")
            }
            None => line.to_owned(),
        });
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn access(by_environment: bool) -> Access {
        Access {
            endpoint: "http://127.0.0.1:4566".to_owned(),
            region: "us-east-1".to_owned(),
            credentials: Credentials {
                access_key: "any".to_owned(),
                secret_key: "it's".to_owned(),
                session_token: None,
            },
            by_environment,
            trust_store: Vec::new(),
        }
    }

    #[test]
    fn source_declaration_includes_time_column() {
        let mut columns = Columns::default();
        columns.learn(&serde_json::from_str(r#"{"truck-id": "a", "at": 1}"#).unwrap());
        let time = Time {
            name: "rowtime".to_owned(),
            sql: Some("X".to_owned()),
            wait: Duration::from_millis(2_500),
        };
        let sql = access(true).source("trucks", "trucks", &columns, &time, &From::Start);
        let expected = "\
CREATE TEMPORARY TABLE `trucks` (
  `truck-id` STRING,
  `at` BIGINT,
  `rowtime` AS X,
  WATERMARK FOR `rowtime` AS `rowtime` - INTERVAL '2.500' SECOND
) WITH (
  'connector' = 'kinesis',
  'stream' = 'trucks',
  'aws.region' = 'us-east-1',
  'aws.endpoint' = 'http://127.0.0.1:4566',
  'format' = 'json',
  'aws.credentials.provider' = 'ENV_VAR',
  'json.ignore-parse-errors' = 'true',
  'scan.shard-assigner' = 'uniform',
  'scan.stream.initpos' = 'TRIM_HORIZON'
)";
        assert_eq!(sql, expected);
    }

    #[test]
    fn intervals_use_shortest_sql_form() {
        let formatted =
            [0, 1_000, 99_500, 93_784_000].map(|ms| interval(Duration::from_millis(ms)));
        let expected = [
            "'0.001' SECOND",
            "'1' SECOND",
            "'99.500' SECOND",
            "'1 02:03:04' DAY(3) TO SECOND",
        ];
        assert_eq!(formatted, expected.map(|words| format!("INTERVAL {words}")));
    }

    #[test]
    fn secrets_are_quoted_and_not_shown() {
        let columns = [("a".to_owned(), "STRING".to_owned())];
        let sql = access(false).sink("out", false, &columns);
        assert!(sql.contains("secretkey' = 'it''s',"), "{sql}");
        assert!(sql.contains("\n) PARTITIONED BY (`a`) WITH ("), "{sql}");
        let shown = without_secrets(&sql);
        assert!(
            shown.contains("secretkey' = '...',\n") && !shown.contains("it''s"),
            "{shown}"
        );
    }
}
