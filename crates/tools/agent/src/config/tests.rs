//! Tests of both configuration formats and their errors.

use std::time::Duration;

use super::*;

fn variable(name: &str) -> Option<String> {
    match name {
        "AWS_ACCESS_KEY_ID" => Some("key".to_owned()),
        "AWS_SECRET_ACCESS_KEY" => Some("word".to_owned()),
        _ => None,
    }
}

fn load(text: &str) -> Result<Config, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    Config::load(file.path(), None, Options::default(), variable).map_err(|e| e.to_string())
}

#[test]
fn minimal_config_uses_defaults() {
    let config = load("[[flows]]\nfiles = '/var/log/*.log'\nstream = 'logs'\n").unwrap();
    assert_eq!(
        config.client.endpoint().to_string(),
        "http://127.0.0.1:4566"
    );
    assert_eq!(config.client.region(), "us-east-1");
    let flow = &config.flows[0];
    assert_eq!(flow.target, Target::Stream("logs".to_owned()));
    assert_eq!(flow.key, KeyRule::Random);
    assert!(!flow.starts_at_end && !flow.includes_line_ends);
    assert!(config.describe().contains("/var/log/*.log to stream logs"));
    assert!(!config.describe().contains("word"));
}

#[test]
fn every_key_is_read() {
    let config = load(
        r#"
        endpoint = "https://queues.example.com/"
        region = "eu-west-1"
        state_dir = "/var/lib/agent"
        poll_interval_ms = 100
        [[flows]]
        files = ["/a/*.log", "/b/*.log"]
        queue = "orders.fifo"
        partition_key = "field"
        partition_field = "host"
        start = "end"
        multiline_start = '^\d{4}-'
        multiline_wait_ms = 500
        torn_line_wait_ms = 5000
        max_record_bytes = 1000
        skip_header_lines = 1
        keep_line_ends = true
        single_line = true
        csv_to_json = { names = ["host", "text"], delimiter = ";" }
        max_buffer_age_ms = 10
        max_buffer_records = 10
        max_buffer_bytes = 20000
        [[flows]]
        files = "/a/*.log"
        stream = "logs"
        log_to_json = { format = "syslog" }
        "#,
    )
    .unwrap();
    assert_eq!(
        config.client.endpoint().to_string(),
        "https://queues.example.com"
    );
    let flow = &config.flows[0];
    assert!(flow.target.is_fifo() && flow.starts_at_end);
    assert_eq!(flow.key, KeyRule::Field("host".to_owned()));
    assert_eq!(flow.conversions.len(), 2);
    assert_eq!(
        flow.buffer,
        BufferBounds {
            records: 10,
            bytes: 20_000,
            age: Duration::from_millis(10)
        }
    );
    assert_ne!(flow.name, config.flows[1].name);
}

#[test]
fn invalid_settings_are_named_in_errors() {
    let flow = "[[flows]]\nfiles = '/a'\n";
    for (text, why) in [
        ("".to_owned(), "0 flows"),
        ("endpoint = 'queues'".to_owned(), "endpoint: queues"),
        (
            "endpoint = 'http://me:word@host'".to_owned(),
            "endpoint: the value is invalid",
        ),
        (
            format!("{flow}stream = 'a'\nqueue = 'b'"),
            "exactly one destination",
        ),
        (flow.to_owned(), "exactly one destination"),
        (format!("{flow}stream = 'a b'"), "not a valid stream name"),
        (format!("{flow}stream = 'a'\ncolour = 1"), "colour"),
        (format!("{flow}stream = 'a'\nstart = 'middle'"), "middle"),
        (
            format!("{flow}stream = 'a'\nmultiline_start = '('"),
            "multiline_start",
        ),
        (
            format!("{flow}stream = 'a'\nmax_buffer_records = 501"),
            "1 to 500",
        ),
        (
            format!("{flow}stream = 'a'\npartition_key = 'field'"),
            "partition_field",
        ),
        (
            format!("{flow}queue = 'a'\npartition_key = 'random'"),
            "a separate message group",
        ),
        (
            format!("{flow}queue = 'a'\nmax_record_bytes = 2000000"),
            "1048576",
        ),
        (
            format!("{flow}stream = 'a'\nlog_to_json = {{ format = 'x' }}"),
            "apache_common",
        ),
        (
            format!("{flow}stream = 'a'\n{flow}stream = 'a'"),
            "two flows",
        ),
        (
            "[[flows]]\nfiles = '/a/'\nstream = 'a'".to_owned(),
            "directory",
        ),
    ] {
        let error = load(&text).err().unwrap_or_default();
        assert!(error.contains(why), "{text}: {error}");
    }
}

const AMAZON: &str = r#"{
  "checkpointFile": "/tmp/checkpoints/main.log",
  "cloudwatch.emitMetrics": true,
  "kinesis.endpoint": "https://kinesis.us-west-2.amazonaws.com",
  "awsAccessKeyId": "ACCESSKEY",
  "awsSecretAccessKey": "SECRETKEY",
  "flows": [
    {
      "filePattern": "/tmp/one.log*",
      "kinesisStream": "one",
      "multiLineStartPattern": "\\d",
      "dataProcessingOptions": [
        {"optionName": "SINGLELINE"},
        {"optionName": "CSVTOJSON", "customFieldNames": ["a", "b"], "delimiter": "\\t"}
      ]
    },
    {
      "filePattern": "/tmp/two.log*",
      "kinesisStream": "two",
      "initialPosition": "START_OF_FILE",
      "partitionKeyOption": "DETERMINISTIC",
      "maxBufferAgeMillis": "1000",
      "maxBufferSizeRecords": 5,
      "skipHeaderLines": 1,
      "dataProcessingOptions": [{"optionName": "LOGTOJSON", "logFormat": "COMMONAPACHELOG"}]
    }
  ]
}"#;

#[test]
fn amazon_agent_json_is_parsed() {
    let config = load(AMAZON).unwrap();
    assert_eq!(config.client.region(), "us-west-2");
    assert_eq!(config.identity, "key ACCESSKEY");
    assert_eq!(config.state_dir, Path::new("/tmp/checkpoints/levada-agent"));
    assert_eq!(
        config.notes,
        ["the file: cloudwatch.emitMetrics is not supported and is ignored"]
    );
    let [one, two] = &config.flows[..] else {
        panic!("{:?}", config.flows)
    };
    assert!(one.starts_at_end && one.includes_line_ends && !two.starts_at_end);
    assert_eq!(one.buffer.age, Duration::from_secs(60));
    assert_eq!(
        (two.buffer.age, two.buffer.records),
        (Duration::from_secs(1), 5)
    );
    assert_eq!((&one.key, &two.key), (&KeyRule::Random, &KeyRule::Record));
    let start = one.splitter.start.as_ref().unwrap();
    assert!(start.is_match(b"1 a") && !start.is_match(b"a 1"));
    let converted = crate::convert::convert(&one.conversions, b"1\t2").map(|record| record.data);
    assert_eq!(converted.unwrap(), &br#"{"a":"1","b":"2"}"#[..]);
}

#[test]
fn amazon_endpoint_is_selected_by_flow_targets() {
    let file = |kinesis: &str, firehose: &str, flows: &[&str]| {
        let flow = |to: &&str| serde_json::json!({ "filePattern": "/tmp/a", *to: "one" });
        let flows: Vec<_> = flows.iter().map(flow).collect();
        serde_json::json!({ "kinesis.endpoint": kinesis, "firehose.endpoint": firehose, "flows": flows }).to_string()
    };
    let (stream, delivery) = ("kinesisStream", "deliveryStream");
    for (kinesis, firehose, flows, endpoint) in [
        ("", "http://here:1", &[delivery][..], "http://here:1"),
        ("http://here:1", "", &[delivery], "http://here:1"),
        (
            "http://there:1",
            "http://here:1",
            &[delivery],
            "http://here:1",
        ),
        (
            "http://here:1",
            "http://there:1",
            &[stream],
            "http://here:1",
        ),
        (
            "http://here:1",
            "http://here:1",
            &[stream, delivery],
            "http://here:1",
        ),
        ("", "", &[delivery], "http://127.0.0.1:4566"),
    ] {
        let config = load(&file(kinesis, firehose, flows)).unwrap();
        assert_eq!(config.client.endpoint().to_string(), endpoint);
    }
    let both = load(&file(
        "http://here:1",
        "http://there:1",
        &[stream, delivery],
    ));
    assert!(both.unwrap_err().contains("only one endpoint"));
    let aws = load(&file("", "firehose.eu-west-1.amazonaws.com", &[delivery]));
    assert_eq!(aws.unwrap().client.region(), "eu-west-1");
}

#[test]
fn unsupported_amazon_settings_are_reported() {
    for (from, to, why) in [
        ("SINGLELINE", "GZIP", "optionName: GZIP"),
        ("START_OF_FILE", "MIDDLE", "initialPosition: MIDDLE"),
        ("\"1000\"", "\"soon\"", "maxBufferAgeMillis"),
        ("\\\\d", "(?=x)", "multiline_start"),
        ("\"awsAccessKeyId\"", "\"assumeRoleARN\"", "assumeRoleARN"),
    ] {
        let error = load(&AMAZON.replace(from, to)).err().unwrap_or_default();
        assert!(error.contains(why), "{from}: {error}");
    }
}

#[test]
fn common_encodings_and_comments_are_accepted() {
    let json = r#"/* Ours. */
// With a comment: "kinesis.endpoint": "https://elsewhere" {
{
  "kinesis.endpoint": "http://here:4566", // not /* there
  "awsAccessKeyId": "A\"//*", "awsSecretAccessKey": "s",
  "flows": [{"filePattern": "/var/log/*.log", /* two
    lines */ "kinesisStream": "logs"}]
}
"#;
    let toml = "# Ours: {\nendpoint = 'http://here:4566' # //\n[[flows]]\nfiles = '/var//log/*.log'\nstream = 'logs'\n";
    for text in [json, toml] {
        let marked = format!("\u{feff}{text}");
        let windows: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), marked.as_bytes(), &windows] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), bytes).unwrap();
            let config = Config::load(file.path(), None, Options::default(), variable).unwrap();
            assert_eq!(config.client.endpoint().to_string(), "http://here:4566");
            assert_eq!(config.flows[0].target, Target::Stream("logs".to_owned()));
            let key = if text == json { "A\"//*" } else { "key" };
            assert_eq!(config.identity, format!("key {key}"));
        }
    }
    // The error has the line number in the original file.
    let error = load("/* one\ntwo */\n{\"flows\": nonsense}").unwrap_err();
    assert!(error.contains("line 3"), "{error}");
    let latin = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(latin.path(), b"# Gr\xfc\xdfe\n").unwrap();
    let error = Config::load(latin.path(), None, Options::default(), variable).unwrap_err();
    assert!(
        error.to_string().contains("save the file as UTF-8"),
        "{error}"
    );
}
