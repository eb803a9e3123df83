//! Rewrites the notifications of MinIO, Ceph, SeaweedFS and Versity's gateway in S3's event message structure.

use serde_json::{Value, json};

use crate::seaweed;

const TEST_EVENT: &str = "s3:TestEvent";
/// Ceph's `eventSource`. Ceph never URL-encodes keys.
const CEPH: &str = "ceph:s3";

/// S3's event types, up to the colon.
const EVENT_FAMILIES: &[&str] = &[
    "IntelligentTiering",
    "LifecycleExpiration",
    "LifecycleTransition",
    "ObjectAcl",
    "ObjectCreated",
    "ObjectRemoved",
    "ObjectRestore",
    "ObjectTagging",
    "ReducedRedundancyLostObject",
    "Replication",
];

/// A message for a queue or a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreEvents {
    /// The buckets that the events concern.
    pub buckets: Vec<String>,
    /// The message body.
    pub message: String,
    /// Whether it is an `s3:TestEvent`.
    pub is_test: bool,
}

/// Converts a notification. Returns `None` if it contains no event that S3 would send.
///
/// `region` and `now_ms` fill in missing fields. `are_keys_plain` means that the store does not URL-encode keys.
///
/// # Errors
/// The body is not a notification in a known format.
pub fn normalize(
    body: &[u8],
    region: &str,
    are_keys_plain: bool,
    now_ms: u64,
) -> Result<Option<StoreEvents>, String> {
    let mut document: Value = levada_wire::protocol::tree::from_slice(body)
        .map_err(|error| format!("the body is not an object store notification: {error}"))?;
    if document["Event"] == TEST_EVENT {
        let bucket = document["Bucket"].as_str().unwrap_or_default().to_owned();
        document["Service"] = "Amazon S3".into();
        return Ok(Some(StoreEvents {
            buckets: vec![bucket],
            message: document.to_string(),
            is_test: true,
        }));
    }
    let of_seaweed = seaweed::records(&document, now_ms);
    let are_keys_plain = are_keys_plain || of_seaweed.is_some();
    if let Some(records) = of_seaweed {
        document = json!({ "Records": records });
    }
    let records = document.get_mut("Records").and_then(Value::as_array_mut);
    let Some(records) = records else {
        return Err("the body is not an object store notification: it has no Records".to_owned());
    };
    records.retain_mut(|record| {
        let Some(Value::String(name)) = record.get_mut("eventName") else {
            return true;
        };
        *name = s3_event_type(name).unwrap_or_default().to_owned();
        !name.is_empty()
    });
    if records.is_empty() {
        return Ok(None);
    }
    let mut buckets = Vec::new();
    for record in records.iter_mut() {
        let bucket = normalize_record(record, region, are_keys_plain)
            .ok_or("a record has no s3.bucket.name, or no s3.object.key")?;
        buckets.push(bucket);
    }
    buckets.sort_unstable();
    buckets.dedup();
    let message = json!({ "Records": records }).to_string();
    Ok(Some(StoreEvents {
        buckets,
        message,
        is_test: false,
    }))
}

/// S3's name for a store's event type. None if S3 has no such event: a consumer that reads or tags the object would otherwise trigger itself.
fn s3_event_type(name: &str) -> Option<&str> {
    let name = name.trim_start_matches("s3:");
    match name.split_once(':').unwrap_or((name, "")) {
        // MinIO reports metadata changes as creations, and deleting a missing object as a removal.
        (
            "ObjectCreated",
            "PutTagging" | "DeleteTagging" | "PutRetention" | "PutLegalHold" | "PutEncryption",
        )
        | ("ObjectRemoved", "NoOP" | "AbortMultipartUpload") => None,
        ("ObjectRemoved", "DeleteObjects" | "DeleteAllVersions") => Some("ObjectRemoved:Delete"),
        (
            "ObjectLifecycle",
            "Expiration:Current"
            | "Expiration:NonCurrent"
            | "Expiration:Noncurrent"
            | "Expiration:DeleteMarker",
        ) => Some("LifecycleExpiration:Delete"),
        ("ObjectLifecycle", kind) if kind.starts_with("Transition") => Some("LifecycleTransition"),
        ("ObjectTransition", "Complete") => Some("LifecycleTransition"),
        (family, _) => EVENT_FAMILIES.contains(&family).then_some(name),
    }
}

/// Rewrites a record in place, and returns its bucket.
fn normalize_record(record: &mut Value, region: &str, are_keys_plain: bool) -> Option<String> {
    let bucket = record["s3"]["bucket"]["name"].as_str()?.to_owned();
    let are_keys_plain = are_keys_plain || record["eventSource"] == CEPH;
    let object = record.pointer_mut("/s3/object")?.as_object_mut()?;
    object.retain(|_, value| !value.is_null());
    let key = encode_key(object.get("key")?.as_str()?, are_keys_plain);
    object.insert("key".to_owned(), key.into());
    if let Some(tag) = object.get("eTag").and_then(Value::as_str) {
        let tag = tag.trim_matches('"').to_owned();
        object.insert("eTag".to_owned(), tag.into());
    }
    let arn = format!("arn:aws:s3:::{bucket}");
    record["s3"]["bucket"]["arn"] = arn.into();
    record["eventSource"] = "aws:s3".into();
    let event = record["eventName"].as_str().unwrap_or_default();
    let event = event.to_owned();
    if !event.starts_with("ObjectRestore") {
        record.as_object_mut()?.remove("glacierEventData");
    }
    record["eventName"] = event.into();
    if record["awsRegion"].as_str().is_none_or(str::is_empty) {
        record["awsRegion"] = region.into();
    }
    for identity in ["/userIdentity", "/s3/bucket/ownerIdentity"] {
        let identity = record.pointer_mut(identity).and_then(Value::as_object_mut);
        if let Some(identity) = identity
            && let Some(id) = identity.remove("PrincipalId")
        {
            identity.entry("principalId").or_insert(id);
        }
    }
    Some(bucket)
}

/// S3 form-encodes keys, except for slashes.
fn encode_key(key: &str, is_plain: bool) -> String {
    let plain = if is_plain {
        key.to_owned()
    } else {
        // Escape the separators, so that the key parses as a single form field.
        let pair = key.replace('&', "%26").replace('=', "%3D");
        let pair = form_urlencoded::parse(pair.as_bytes()).next();
        pair.map(|(name, _)| name.into_owned()).unwrap_or_default()
    };
    let encode_key: String = form_urlencoded::byte_serialize(plain.as_bytes()).collect();
    encode_key.replace("%2F", "/")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn record(source: &str, key: &str) -> Value {
        json!({
            "eventVersion": "2.0", "eventSource": source, "awsRegion": "", "eventName": "s3:ObjectCreated:Put",
            "userIdentity": { "PrincipalId": "me" },
            "s3": { "bucket": { "name": "photos", "arn": "" }, "object": { "key": key, "size": 3, "eTag": "\"abc\"" } },
        })
    }

    fn normalize_single(body: &Value, are_keys_plain: bool) -> Value {
        let events = normalize(body.to_string().as_bytes(), "eu-west-1", are_keys_plain, 0);
        let events = events.unwrap().unwrap();
        assert_eq!(events.buckets, ["photos"]);
        let mut message: Value = serde_json::from_str(&events.message).unwrap();
        message["Records"][0].take()
    }

    #[test]
    fn events_of_all_stores_normalize_to_the_same_format() {
        for (source, key, are_keys_plain) in [
            ("minio:s3", "a%2Fred+flower%26%2B.jpg", false),
            ("ceph:s3", "a/red flower&+.jpg", false),
            ("aws:s3", "a/red flower&+.jpg", true),
            ("aws:s3", "a/red+flower%26%2B.jpg", false),
        ] {
            let posted = json!({ "EventName": "s3:ObjectCreated:Put", "Key": "x", "Records": [record(source, key)] });
            let record = normalize_single(&posted, are_keys_plain);
            assert_eq!(
                record["s3"]["object"]["key"], "a/red+flower%26%2B.jpg",
                "{source}"
            );
            assert_eq!(record["s3"]["object"]["eTag"], "abc");
            assert_eq!(record["s3"]["bucket"]["arn"], "arn:aws:s3:::photos");
            assert_eq!(record["eventName"], "ObjectCreated:Put");
            assert_eq!(
                (&record["eventSource"], &record["awsRegion"]),
                (&json!("aws:s3"), &json!("eu-west-1"))
            );
            assert_eq!(record["userIdentity"], json!({ "principalId": "me" }));
        }
    }

    #[test]
    fn test_event_is_forwarded_but_empty_record_list_is_skipped() {
        let test =
            br#"{"Event": "s3:TestEvent", "Bucket": "photos", "Time": "2026-01-01T00:00:00Z"}"#;
        let events = normalize(test, "r", false, 0).unwrap().unwrap();
        assert_eq!(events.buckets, ["photos"]);
        assert!(events.message.contains(r#""Service":"Amazon S3""#));
        assert_eq!(normalize(br#"{"Records": []}"#, "r", false, 0), Ok(None));
    }

    #[test]
    fn rejects_malformed_notifications() {
        for invalid in [
            "",
            "[]",
            "1",
            "null",
            r#"{"Records": 1}"#,
            r#"{"Records": ["s3"]}"#,
            r#"{"Records": [{"s3": {"bucket": {"name": "a"}}}]}"#,
            r#"{"Records": [{"s3": {"bucket": {"name": "a"}, "object": "key"}}]}"#,
        ] {
            assert!(
                normalize(invalid.as_bytes(), "r", false, 0).is_err(),
                "{invalid}"
            );
        }
    }

    proptest! {
        #[test]
        fn key_encoding_is_idempotent(key in ".{1,40}") {
            let once = encode_key(&key, true);
            prop_assert_eq!(&encode_key(&once, false), &once);
        }
    }
}
