//! `DeleteObject` and `DeleteObjects`.

use http::StatusCode;
use levada_host::web::response::HttpResponse;
use serde::Deserialize;

use super::call::Call;
use crate::error::{Result, describe, unsupported};
use crate::limits::{DOCUMENT_BYTES_MAX, PAGE_ITEMS_MAX};
use crate::model::event::EventKind;
use crate::protocol::payload::Payload;
use crate::protocol::request::{check_key, check_version};
use crate::protocol::xml;
use crate::storage::bucket::Bucket;
use crate::storage::transaction::Transaction;

/// With their notifications, this many deletions fit into a proposal of about 1 MiB.
const DELETES_PER_WRITE_MAX: usize = 125;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Delete {
    #[serde(rename = "Object")]
    objects: Vec<Identifier>,
    #[serde(default)]
    quiet: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Identifier {
    key: String,
    version_id: Option<String>,
    e_tag: Option<String>,
    last_modified_time: Option<String>,
    size: Option<String>,
}

pub(super) async fn object(call: &Call<'_>) -> Result<HttpResponse> {
    let (bucket, key) = (call.bucket().await?, &call.request.key);
    let mut transaction = call.conditional_transaction(&bucket).await?;
    if bucket.object(key).await?.is_some() {
        transaction.delete_object(call.event(EventKind::Delete, key));
        transaction.commit().await?;
    }
    Ok(xml::empty(StatusCode::NO_CONTENT))
}

pub(super) async fn objects(call: &Call<'_>, payload: Payload<'_>) -> Result<HttpResponse> {
    let bucket = call.unauthorized_bucket().await?;
    let _slot = call.reserve_body(payload.declared_bytes).await?;
    let delete: Delete = xml::parse(&payload.text(DOCUMENT_BYTES_MAX).await?, "Delete")?;
    if delete.objects.len() as u64 > PAGE_ITEMS_MAX {
        return Err(xml::malformed(format!(
            "a request can delete at most {PAGE_ITEMS_MAX} objects"
        )));
    }
    delete
        .objects
        .iter()
        .try_for_each(|object| check_key(&object.key))?;
    let mut results = Vec::new();
    for objects in delete.objects.chunks(DELETES_PER_WRITE_MAX) {
        let mut transaction = Transaction::with_tracing(&bucket, call.cx.host, call.cx.caller)?;
        for object in objects {
            let result = check(call, &bucket, object).map_err(describe);
            if result.is_ok() {
                transaction.delete_object(call.event(EventKind::Delete, &object.key));
            }
            results.push((object.key.as_str(), result));
        }
        transaction.commit().await?;
    }
    Ok(xml::document("DeleteResult", |out| {
        for (key, result) in results {
            match result {
                Ok(()) if delete.quiet => {}
                Ok(()) => xml::element(out, "Deleted", &[("Key", key)]),
                Err(error) => xml::element(
                    out,
                    "Error",
                    &[
                        ("Key", key),
                        ("Code", error.query_code),
                        ("Message", &error.message),
                    ],
                ),
            }
        }
    }))
}

fn check(call: &Call<'_>, bucket: &Bucket, object: &Identifier) -> Result<()> {
    call.permit(bucket, call.request.action.permission(), Some(&object.key))?;
    if object.e_tag.is_some() || object.last_modified_time.is_some() || object.size.is_some() {
        return Err(
            unsupported("conditions in DeleteObjects; use DeleteObject with If-Match").into(),
        );
    }
    check_version(object.version_id.as_deref())
}
