//! Entry points for fuzz targets. Those that take two inputs split their argument at the first line feed.

use bytes::Bytes;
use levada_host::time_zones::{Database, Zone};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::destination::key::KeyTemplate;
use crate::parquet::{Column, Conversion, Schema};
use crate::query::Query;
use crate::record::Record;
use crate::sinks::redshift::Redshift;
use crate::store::KeyForm;

const AT_MS: u64 = 1_772_600_767_089;

fn split(data: &[u8]) -> (String, &[u8]) {
    let mut parts = data.splitn(2, |byte| *byte == b'\n');
    let first = String::from_utf8_lossy(parts.next().unwrap_or_default());
    (first.into_owned(), parts.next().unwrap_or_default())
}

fn shape<T: DeserializeOwned + Default>(json: Value) -> T {
    serde_json::from_value(json).unwrap_or_default()
}

fn convert(kind: &str, deserializer: &Value, record: &[u8]) {
    let conversion = Conversion::new(&shape(json!({
        "SchemaConfiguration": { "DatabaseName": "d", "TableName": "t" },
        "InputFormatConfiguration": { "Deserializer": deserializer },
    })));
    if let (Ok(conversion), Ok(schema)) = (
        conversion,
        Schema::new(vec![Column {
            name: "a".to_owned(),
            r#type: kind.to_owned(),
        }]),
    ) {
        let mut records = std::iter::once(Record::new(Bytes::copy_from_slice(record), AT_MS));
        // A conversion must never fail as a whole, because that would block the delivery stream.
        assert_eq!(
            conversion
                .convert(&schema, &Database::embedded(), &mut records, usize::MAX)
                .err(),
            None
        );
    }
}

/// Fuzzes jq evaluation. The input is a query, then a record.
pub fn jq(data: &[u8]) {
    let (code, record) = split(data);
    let record = Record::new(Bytes::copy_from_slice(record), AT_MS);
    let _ = Query::parse(&code).and_then(|query| query.with_compiled(|query| query.run(&record)));
}

/// Fuzzes key templates. The input is a prefix, an error prefix or a channel's template.
pub fn prefix(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let keys = [
        KeyTemplate::new(&text, Some("e/"), "", Zone::default()),
        KeyTemplate::new("", Some(&text), "", Zone::default()),
        KeyTemplate::for_channel(&text, &Default::default(), "e/", ""),
    ];
    for key in keys.into_iter().flatten() {
        for evaluated in [
            key.data_key("s", 1, AT_MS),
            key.error_key("failed", "s", 1, AT_MS),
        ] {
            let written = KeyForm::Minimal.apply(&evaluated);
            assert_eq!(KeyForm::Encoded.apply(&written), written);
        }
    }
}

/// Fuzzes the parser of Hive types.
pub fn hive_type(data: &[u8]) {
    convert(&String::from_utf8_lossy(data), &Value::Null, b"{}");
}

/// Fuzzes Parquet conversion. The input is the Hive type of the column `a`, then a record.
pub fn parquet_rows(data: &[u8]) {
    let (kind, record) = split(data);
    convert(&kind, &json!({ "OpenXJsonSerDe": {} }), record);
}

/// Fuzzes timestamp parsing. The input is a Joda-Time pattern, then a timestamp.
pub fn timestamp_format(data: &[u8]) {
    let (pattern, text) = split(data);
    let record = json!({ "a": String::from_utf8_lossy(text) }).to_string();
    convert(
        "timestamp",
        &json!({ "HiveJsonSerDe": { "TimestampFormats": [pattern] } }),
        record.as_bytes(),
    );
}

/// Fuzzes the parser of JDBC URLs.
pub fn jdbc_url(data: &[u8]) {
    let url = String::from_utf8_lossy(data);
    let settings = json!({ "ClusterJDBCURL": url, "CopyCommand": { "DataTableName": "t" } });
    let _ = Redshift::new(&shape(settings));
}

/// Fuzzes the parser of Lambda processor responses.
pub fn function_response(data: &[u8]) {
    let _ = crate::processors::function::parse_response(data);
}
