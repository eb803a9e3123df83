//! Converts SeaweedFS's file notifications (`filer.proto`) to S3 event records. Its buckets are directories.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use levada_types::{Timestamp, hex};
use levada_wire::sns::timestamp;
use serde_json::{Value, json};

/// The default parent directory of buckets.
const BUCKETS_DIRECTORY: &str = "/buckets/";
/// Holds the parts of multipart uploads.
const UPLOADS: &str = ".uploads/";

/// Returns `None` if the document is not from SeaweedFS, and no records if it concerns no object.
pub(super) fn records(document: &Value, now_ms: u64) -> Option<Vec<Value>> {
    let path = document.get("key")?.as_str()?;
    document.get("event_type")?.as_str()?;
    let change = document.get("message")?;
    let old = entry(change, "old_entry");
    let new = entry(change, "new_entry");
    let new_path = new.and_then(|new| {
        let parent = change["new_parent_path"].as_str()?;
        Some(format!("{parent}/{}", new["name"].as_str()?))
    });
    let new_path = new_path.as_deref().unwrap_or(path);
    let mut records = Vec::new();
    if let Some(new) = new
        && !old.is_some_and(|old| path == new_path && is_same_content(old, new))
        && let Some((bucket, key)) = object_at(new_path)
    {
        let mut object = json!({ "key": key, "size": size(new) });
        if let Some(tag) = new["attributes"]["md5"].as_str()
            && let Ok(tag) = STANDARD.decode(tag)
        {
            object["eTag"] = hex(&tag).into();
        }
        records.push(record("ObjectCreated:Put", bucket, object, now_ms));
    }
    if old.is_some()
        && (new.is_none() || path != new_path)
        && let Some((bucket, key)) = object_at(path)
    {
        let object = json!({ "key": key });
        records.push(record("ObjectRemoved:Delete", bucket, object, now_ms));
    }
    Some(records)
}

/// The file before or after the change; `None` for a directory.
fn entry<'a>(change: &'a Value, name: &str) -> Option<&'a Value> {
    change
        .get(name)
        .filter(|entry| entry.is_object() && entry["is_directory"] != true)
}

fn object_at(path: &str) -> Option<(&str, &str)> {
    let (bucket, key) = path.strip_prefix(BUCKETS_DIRECTORY)?.split_once('/')?;
    (!bucket.is_empty() && !key.is_empty() && !key.starts_with(UPLOADS)).then_some((bucket, key))
}

/// Whether only metadata changed, such as tags.
fn is_same_content(old: &Value, new: &Value) -> bool {
    ["/chunks", "/content", "/attributes/mtime"]
        .iter()
        .all(|part| old.pointer(part) == new.pointer(part))
}

fn size(entry: &Value) -> u64 {
    let number = |value: &Value| value.as_u64().unwrap_or_default();
    let chunks = entry["chunks"].as_array().into_iter().flatten();
    let ends = chunks.map(|chunk| number(&chunk["offset"]).saturating_add(number(&chunk["size"])));
    let content = entry["content"].as_str().unwrap_or_default();
    let inline = STANDARD.decode(content).map_or(0, |bytes| bytes.len());
    let declared = number(&entry["attributes"]["file_size"]).max(inline as u64);
    ends.fold(declared, u64::max)
}

fn record(event: &str, bucket: &str, mut object: Value, now_ms: u64) -> Value {
    object["sequencer"] = format!("{now_ms:016X}").into();
    json!({
        "eventVersion": "2.1",
        "eventTime": timestamp(Timestamp::from_millis(now_ms)).to_string(),
        "eventName": event,
        "s3": { "s3SchemaVersion": "1.0", "bucket": { "name": bucket }, "object": object },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 1_767_323_045_678;

    fn file(name: &str, size: u64) -> Value {
        json!({
            "name": name, "chunks": [{ "size": size, "e_tag": "x" }],
            "attributes": { "mtime": size, "md5": "kAFQmDzST7DWlj99KOF/cg==" },
        })
    }

    fn events_of(path: &str, change: &Value) -> Vec<(String, String, String)> {
        let document = json!({ "key": path, "event_type": "any", "message": change });
        let records = records(&document, NOW_MS).unwrap();
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        records
            .iter()
            .map(|record| {
                let s3 = &record["s3"];
                let (bucket, key) = (&s3["bucket"]["name"], &s3["object"]["key"]);
                (text(&record["eventName"]), text(bucket), text(key))
            })
            .collect()
    }

    fn created(key: &str) -> (String, String, String) {
        ("ObjectCreated:Put".into(), "photos".into(), key.into())
    }

    fn removed(key: &str) -> (String, String, String) {
        ("ObjectRemoved:Delete".into(), "photos".into(), key.into())
    }

    #[test]
    fn file_changes_in_buckets_become_object_events() {
        let (a, b) = (file("a b.jpg", 3), file("b.jpg", 4));
        let here = "/buckets/photos/2026";
        let path = "/buckets/photos/2026/a b.jpg";
        let new = json!({ "new_entry": a, "new_parent_path": here });
        assert_eq!(events_of(path, &new), [created("2026/a b.jpg")]);
        assert_eq!(
            events_of(path, &json!({ "old_entry": a })),
            [removed("2026/a b.jpg")]
        );
        let written =
            json!({ "old_entry": a, "new_entry": file("a b.jpg", 5), "new_parent_path": here });
        assert_eq!(events_of(path, &written), [created("2026/a b.jpg")]);
        let renamed =
            json!({ "old_entry": a, "new_entry": b, "new_parent_path": "/buckets/photos" });
        assert_eq!(
            events_of(path, &renamed),
            [created("b.jpg"), removed("2026/a b.jpg")]
        );
    }

    #[test]
    fn ignores_changes_that_affect_no_object() {
        let a = file("a", 3);
        let tagged =
            json!({ "old_entry": a, "new_entry": a, "new_parent_path": "/buckets/photos" });
        assert_eq!(events_of("/buckets/photos/a", &tagged), []);
        for (path, parent) in [
            ("/etc/a", "/etc"),
            ("/buckets/a", "/buckets"),
            ("/buckets/photos/.uploads/1/a", "/buckets/photos/.uploads/1"),
        ] {
            let change = json!({ "new_entry": a, "new_parent_path": parent });
            assert_eq!(events_of(path, &change), [], "{path}");
        }
        let directory = json!({ "new_entry": { "name": "2026", "is_directory": true }, "new_parent_path": "/buckets/photos" });
        assert_eq!(events_of("/buckets/photos/2026", &directory), []);
        assert_eq!(records(&json!({ "key": "a" }), NOW_MS), None);
    }

    #[test]
    fn records_have_time_size_and_etag() {
        let change = json!({ "new_entry": file("a", 3), "new_parent_path": "/buckets/photos" });
        let document =
            json!({ "key": "/buckets/photos/a", "event_type": "create", "message": change });
        let record = &records(&document, NOW_MS).unwrap()[0];
        assert_eq!(record["eventTime"], "2026-01-02T03:04:05.678Z");
        let object = &record["s3"]["object"];
        assert_eq!(object["size"], 3);
        assert_eq!(object["eTag"], "900150983cd24fb0d6963f7d28e17f72");
    }
}
