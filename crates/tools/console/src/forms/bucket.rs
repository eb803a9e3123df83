//! Creates and deletes buckets and objects, and edits bucket policies.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE;
use bytes::Bytes;
use http::Method;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE};

use crate::api;
use crate::form::{Field, Form, FormResult, Kind};
use crate::notice::Notice;
use crate::resources::s3::{self, TRANSFER_BYTES_MAX};
use crate::resources::values;

pub(super) async fn create(form: &mut Form<'_>) -> FormResult {
    form.title(
        "Create bucket",
        "A bucket stores objects, such as Firehose output and large payloads.",
    );
    let name = form.text(Field::text("name", "Name").primary().hint("Use 3 to 63 lowercase letters, digits, hyphens and periods. The name must be unique in the cluster."));
    form.submit()?;
    // CreateBucket succeeds for the caller's own bucket in us-east-1.
    if s3::get(form.view, &name, "location").await.is_ok() {
        return Err(form.reject("name", "A bucket with this name already exists."));
    }
    api::send(form.view, api::s3(Method::PUT, &name, ""), Bytes::new()).await?;
    form.redirect(&["buckets", &name], Notice::CREATED)
}

pub(super) async fn upload(form: &mut Form<'_>, bucket: &str) -> FormResult {
    let view = form.view;
    let folder = view.query.get("prefix").unwrap_or_default();
    form.title(
        "Upload object",
        &format!("Destination: s3://{bucket}/{folder}"),
    );
    let file = form.text(
        Field::new(
            "file",
            "File",
            Kind::File {
                bytes_max: TRANSFER_BYTES_MAX,
            },
        )
        .required()
        .hint("Up to 4 MiB. For larger files, use aws s3 cp."),
    );
    let name = form.text(
        Field::text("key", "Object name")
            .primary()
            .hint("An existing object with this name is replaced."),
    );
    form.submit()?;
    let (content_type, content) = decode_file(&file)
        .ok_or_else(|| form.reject("file", "Failed to read the file. Choose it again."))?;
    let key = format!("{folder}{name}");
    let request = api::s3_object(Method::PUT, bucket, &key)
        .header(CONTENT_TYPE, content_type.as_bytes())
        .header(CONTENT_LENGTH, content.len());
    api::send(view, request, content.into()).await?;
    form.redirect_with(
        &["buckets", bucket],
        &[("prefix", s3::folder_of(&key))],
        Notice::CREATED,
    )
}

/// The script submits a data URL in the URL-safe alphabet, which form encoding does not expand.
fn decode_file(url: &str) -> Option<(&str, Vec<u8>)> {
    let (content_type, content) = url.strip_prefix("data:")?.split_once(";base64,")?;
    Some((content_type, BASE64_URL_SAFE.decode(content).ok()?))
}

pub(super) async fn edit_policy(form: &mut Form<'_>, bucket: &str) -> FormResult {
    let view = form.view;
    let field = Field::json("policy", "Bucket policy")
        .keywords(&["invalid", "missing"])
        .hint("Leave this empty to delete the policy.");
    form.edit("Edit bucket policy", async {
        Ok(values([(field.name, s3::policy(view, bucket).await?)]))
    })
    .await?;
    let policy = form.text(field);
    form.submit()?;
    if form.is_modified(field.name) {
        let method = if policy.is_empty() {
            Method::DELETE
        } else {
            Method::PUT
        };
        api::send(view, api::s3(method, bucket, "?policy"), policy.into()).await?;
    }
    form.redirect(&["buckets", bucket, "settings"], Notice::SAVED)
}

pub(super) async fn delete_object(form: &mut Form<'_>, bucket: &str) -> FormResult {
    let view = form.view;
    let key = view.item()?;
    form.destructive(
        "Delete object",
        &format!("This permanently deletes s3://{bucket}/{key}."),
    );
    form.submit()?;
    api::send(
        view,
        api::s3_object(Method::DELETE, bucket, key),
        Bytes::new(),
    )
    .await?;
    form.redirect_with(
        &["buckets", bucket],
        &[("prefix", s3::folder_of(key))],
        Notice::DELETED,
    )
}

pub(super) async fn delete(form: &mut Form<'_>, bucket: &str) -> FormResult {
    form.destructive(
        "Delete bucket",
        &format!("This permanently deletes {bucket}. The bucket must be empty."),
    );
    form.confirm_name(bucket);
    form.submit()?;
    api::send(form.view, api::s3(Method::DELETE, bucket, ""), Bytes::new()).await?;
    form.redirect(&["buckets"], Notice::DELETED)
}
