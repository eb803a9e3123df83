//! Harnesses for text that people write: JSON, configuration, identifiers, policies, metric math and SQL.

use std::collections::BTreeMap;

use levada_admin_model::queues::Message;
use levada_admin_model::streams::LeaseKey;
use levada_admin_model::{endpoints, schedules};
use levada_client::{profile, xml};
use levada_cloudwatch::Point;
use levada_cloudwatch::query::{self, DataQuery};
use levada_host::delivery::lineage;
use levada_host::search::Matcher;
use levada_host::trace::{ResourceFilter, header};
use levada_kinesis::codec as kinesis;
use levada_policy::iam;
use levada_sns::codec as sns;
use levada_sqs::codec as sqs;
use levada_types::calendar::BasicTime;
use levada_types::{Number, QueueArn, json, text_of};
use serde_json::{Value, json};

use crate::private::{
    columns, csv_declaration, csv_table, indent, is_hocon, line_endings, names, reason, script,
    time,
};

/// A text file in any encoding: lenient JSON, HOCON, XML, AWS profiles, a message in the console, a resource attribute or an identifier.
pub fn text(data: &[u8]) -> bool {
    init_script(data);
    let Ok(text) = text_of(data) else {
        return false;
    };
    reason::of(&Message {
        body: Some(text.clone()),
        ..Message::default()
    });
    if let Some(indented) = indent::indented(&text) {
        let value = |text: &str| serde_json::from_str::<Value>(text.trim()).ok();
        assert_eq!(value(&indented), value(&text));
    }
    let compact = json::compact(&text).map_err(|error| error.message_with_location(&text));
    if compact.is_ok() {
        attributes(&text);
    }
    let mut sections = profile::Sections::new();
    let _ = profile::parse(&text, profile::FileKind::Credentials, &mut sections);
    json::tree(&text, 32).is_ok()
        | is_hocon(&text)
        | xml::Element::parse(&text).is_some()
        | profile::parse(&text, profile::FileKind::Config, &mut sections).is_ok()
        | identifier(&text)
        | message_search(&text)
        | resource_name(&text)
}

/// A script that is saved on Windows converts back to its original.
fn init_script(data: &[u8]) {
    assert!(line_endings::normalize(data).len() <= data.len());
    let original = String::from_utf8_lossy(data).replace(['\r', '\0'], "");
    let saved = original.replace('\n', "\r\n");
    assert_eq!(
        line_endings::normalize(saved.as_bytes()),
        original.as_bytes()
    );
}

/// A name, URL or ARN that selects a resource, and the ARN of a trace's step, separated by `|`.
fn resource_name(input: &str) -> bool {
    let (text, arn) = input.split_once('|').unwrap_or((input, input));
    assert!(text.ends_with(schedules::split_name(text).1));
    assert!(text.contains(LeaseKey::parse(text).shard));
    assert!(endpoints::name_in_arn(text).is_none_or(|name| text.contains(name)));
    !text.is_empty() && ResourceFilter::new(text).includes(arn, "")
}

/// A search text, a JSON field and a message body, separated by `|`.
fn message_search(input: &str) -> bool {
    let [text, field, body] = input.splitn(3, '|').collect::<Vec<_>>()[..] else {
        return false;
    };
    Matcher::new(text, field).is_ok_and(|matcher| {
        matcher.excerpt(body.as_bytes());
        matcher.matches_body(body.as_bytes())
    })
}

fn attributes(text: &str) {
    for name in [
        "ArchivePolicy",
        "DeliveryPolicy",
        "Policy",
        "RedriveAllowPolicy",
        "RedrivePolicy",
        "ReplayPolicy",
    ] {
        let attributes = BTreeMap::from([(name.to_owned(), text.to_owned())]);
        drop(sqs::QueueAttributes::for_set(&attributes, false));
        sns::TopicAttributes::from_stored(&attributes);
        sns::SubscriptionAttributes::from_stored(&attributes);
    }
}

fn identifier(text: &str) -> bool {
    let number = text.parse::<Number>();
    if let Ok(number) = &number {
        assert_eq!(number.to_string().parse::<Number>().as_ref(), Ok(number));
        let _ = number.plus(&Number::from(1_u64));
    }
    number.is_ok()
        | BasicTime::parse(text).is_some()
        | text.parse::<QueueArn>().is_ok()
        | text.parse::<kinesis::SequenceNumber>().is_ok()
        | text.parse::<kinesis::HashKey>().is_ok()
        | text.parse::<kinesis::ShardId>().is_ok()
        | text.parse::<kinesis::ConsumerArn>().is_ok()
        | sns::SubscriptionArn::parse(text).is_ok()
        | sns::PlatformEndpointArn::parse(text, "EndpointArn").is_ok()
        | sns::paging::decode_token(Some(text)).is_ok()
        | sqs::paging::decode_token(text).is_ok()
        | sqs::receipt::decode(text, sqs::receipt::Verification::Either(&|_| [0; 8])).is_ok()
        | sqs::traced_receipt::split(text).1.is_some()
        | header::traceparent(text).is_some()
        | header::xray(text).is_some()
        | header::trace_id(text).is_some()
        | header::invocation(text).is_some()
        | sqs::queue_url::parse(text).is_ok()
        | levada_cloudwatch::Rule::parse(text, "arn:").is_ok()
        | (lineage::hops(&lineage::add_hop(text, "function", 0), "function") > 1)
        | levada_outbound::Endpoint::parse(text).is_ok()
}

/// An IAM policy, then a user name to evaluate it for.
pub fn policies(data: &[u8]) -> bool {
    let input = String::from_utf8_lossy(data);
    let (text, value) = input.split_once('\0').unwrap_or((&input, ""));
    let Ok(policy) = iam::Policy::parse(text).or_else(|_| iam::Policy::parse_identity(text)) else {
        return false;
    };
    iam::statement_positions(text);
    policy.is_public();
    let mut context = iam::Context::new();
    context.insert("aws:username", value);
    policy.evaluate(&iam::Request {
        caller: iam::Caller::Aws {
            account: "111122223333",
            names: &["arn:aws:iam::111122223333:user/a"],
        },
        action: "sqs:SendMessage",
        resource: "arn:aws:sqs:us-east-1:111122223333:orders",
        context: &context,
    });
    true
}

/// A statistic for the metrics `m` and `n`, a label, and expressions with the ids `e0`, `e1` and so on.
pub fn metric_math(data: &[u8]) -> bool {
    let text = String::from_utf8_lossy(data);
    let mut parts = text.split('\0');
    let (statistic, label) = (parts.next(), parts.next());
    let metrics = [("m", 60), ("n", 120)].map(|(id, period)| json!({ "Id": id, "Label": label, "MetricStat": { "Period": period, "Stat": statistic } }));
    let expressions = parts
        .enumerate()
        .map(|(n, text)| json!({ "Id": format!("e{n}"), "Label": label, "Expression": text }));
    let queries = metrics
        .into_iter()
        .chain(expressions)
        .map(|query| DataQuery::parse(&serde_json::from_value(query).unwrap_or_default()));
    let Ok(queries) = queries.collect::<Result<Vec<_>, _>>() else {
        return false;
    };
    let spread =
        Point::from_weighted_values([(-3.0, 1.0), (0.0, 2.0), (1e30, 1.0)]).unwrap_or_default();
    let reversed = Point {
        minimum: 9.0,
        ..Point::from_samples(1.0, 2.0)
    };
    let periods = vec![(0, spread), (240_000, reversed)];
    let found = vec![vec![("None".to_owned(), periods)]; 2];
    let Ok(results) = query::results(&queries, found, 0, 360_000) else {
        return false;
    };
    for result in results {
        assert!(result.points.is_sorted_by(|a, b| a.0 < b.0));
    }
    true
}

/// A SQL script, or JSON records to infer columns from, one per line.
pub fn sql(data: &[u8]) -> bool {
    let text = String::from_utf8_lossy(data);
    let csv = csv_table::parse(data, &csv_table::Options::default(), &[]);
    let mut has_tables = csv.is_ok_and(|table| table.columns.len() > 1 && table.row_count > 0);
    for statement in levada_flink::statements(&text) {
        for table in names::names(statement.text) {
            assert!(statement.text.get(table.at..table.end).is_some());
            has_tables = true;
            if let Some(file) = csv_declaration::Declaration::parse(&statement.text[table.end..]) {
                drop(csv_table::parse(data, &file.options, &[]));
            }
        }
    }
    let properties = [(
        "group".to_owned(),
        [("key".to_owned(), "value".to_owned())].into(),
    )]
    .into();
    drop((
        script::substitute_properties(&text, &properties),
        script::job(&text),
        script::outputs(&text),
    ));
    let records: Vec<columns::Members> = text
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect();
    let mut inferred = columns::Columns::default();
    records.iter().for_each(|record| inferred.learn(record));
    time::time_column(records.iter());
    has_tables || !records.is_empty()
}
