//! The keys in a bucket's blob store. The first character identifies the kind of blob. Earlier versions also used `f`.

/// `o KEY`: an object.
pub(crate) const OBJECTS: &str = "o";
/// `u KEY \0 UPLOAD-ID`: a multipart upload.
pub(crate) const UPLOADS: &str = "u";
/// `s UUID`: the data of a request in flight.
pub(crate) const STAGED: &str = "s";
/// `e DESTINATION \0 TIME UUID`: a pending notification.
pub(crate) const EVENTS: &str = "e";
/// Exists while the bucket is being deleted, and prevents further uploads.
pub(crate) const CLOSED: &str = "x";
/// Sorts before every other character, so `KEY \0` is also the lowest key after `KEY`.
pub(crate) const SEPARATOR: &str = "\0";

pub(crate) fn object(key: &str) -> String {
    [OBJECTS, key].concat()
}

pub(crate) fn upload(key: &str, id: &str) -> String {
    [UPLOADS, key, SEPARATOR, id].concat()
}

/// The object key and the id of an [`upload`].
pub(crate) fn split_upload(stored: &str) -> (&str, &str) {
    name(stored).rsplit_once(SEPARATOR).unwrap_or_default()
}

/// The prefix of an upload's parts.
pub(crate) fn parts(upload_id: &str) -> String {
    format!("p{upload_id}/")
}

pub(crate) fn part(upload_id: &str, number: u64) -> String {
    format!("{}{number:05}", parts(upload_id))
}

/// The prefix of the pending notifications for a destination.
pub(crate) fn events(destination: &str) -> String {
    [EVENTS, destination, SEPARATOR].concat()
}

/// The lowest key after `stored`.
pub(crate) fn after(stored: &str) -> String {
    [stored, SEPARATOR].concat()
}

/// A stored key without its kind.
pub(crate) fn name(stored: &str) -> &str {
    stored.get(1..).unwrap_or_default()
}

/// A unique id that sorts by time.
pub(crate) fn new_id(now_ms: u64) -> String {
    format!("{now_ms:012x}-{}", levada_host::random::uuid().text())
}
