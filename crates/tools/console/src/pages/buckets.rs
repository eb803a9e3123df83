//! Built-in buckets, their objects and their settings.

use bytes::Bytes;
use http::header::{CONTENT_RANGE, CONTENT_TYPE, ETAG, LAST_MODIFIED, RANGE};
use http::{HeaderName, Method, Response};
use maud::{Html, html};
use percent_encoding::percent_decode_str;
use serde::Deserialize;

use super::header;
use crate::api::{self, Params, decode_xml};
use crate::documents::PageError;
use crate::layout::{Page, copyable_command, empty};
use crate::navigation::breadcrumbs;
use crate::request::PageResponse;
use crate::resources::PAGE_SIZE;
use crate::resources::s3::{self, TRANSFER_BYTES_MAX};
use crate::view::View;
use crate::widgets::{
    arn_link, button, document, filter, item_action, link, pagination, section, table, text,
    timestamp,
};
use crate::words;

/// The number of bytes of an object that its page shows.
const PREVIEW_BYTES_MAX: u64 = 64 * 1_024;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct BucketList {
    buckets: Buckets,
    continuation_token: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Buckets {
    bucket: Vec<Bucket>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Bucket {
    name: String,
    bucket_region: String,
    creation_date: String,
}

pub(crate) async fn all(view: &View<'_>) -> Result<Page, PageError> {
    let prefix = view.query.get("q");
    let query = Params::of("max-buckets", &PAGE_SIZE.to_string())
        .optional("prefix", prefix)
        .optional("continuation-token", view.query.get("after"));
    let command = view.aws(&["s3", "ls"]);
    let list: BucketList = match s3::get(view, "", &query.encode()).await {
        // The node uses an external object store.
        Err(error) if error.status == 501 => {
            return Ok(Page::new(
                "Buckets",
                "buckets",
                command,
                html! { h1 { "Buckets" } (empty(&error.why, &[])) },
            ));
        }
        response => decode_xml(&response?)?,
    };
    let rows = list.buckets.bucket.iter().map(|bucket| {
        [
            link(&view.link(&["buckets", &bucket.name], &[]), &bucket.name),
            text(&bucket.bucket_region),
            timestamp(&bucket.creation_date),
        ]
    });
    let body = html! {
        (header::list(view, "buckets", "Buckets", "Create bucket"))
        (filter(view, &["buckets"], "Filter by name prefix", &html! {}))
        (table(["Bucket", "Region", "Created"], rows, "No buckets found in this account."))
        (pagination(view, &["buckets"], &[("q", prefix.unwrap_or_default())], list.continuation_token.as_deref()))
    };
    Ok(Page::new("Buckets", "buckets", command, body))
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Listing {
    contents: Vec<Entry>,
    common_prefixes: Vec<Entry>,
    next_continuation_token: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Entry {
    /// URL-encoded, because XML cannot represent every key.
    #[serde(alias = "Prefix")]
    key: String,
    /// `None` for a folder.
    size: Option<u64>,
    last_modified: String,
}

pub(crate) async fn one(view: &View<'_>, bucket: &str) -> Result<Page, PageError> {
    let [folder, search] = ["prefix", "q"].map(|name| view.query.get(name).unwrap_or_default());
    let query = Params::of("list-type", "2")
        .with("delimiter", "/")
        .with("encoding-type", "url")
        .with("max-keys", &PAGE_SIZE.to_string())
        .with("prefix", &format!("{folder}{search}"))
        .optional("continuation-token", view.query.get("after"));
    let listing: Listing = decode_xml(&s3::get(view, bucket, &query.encode()).await?)?;
    let path = ["buckets", bucket];
    let rows = listing
        .common_prefixes
        .iter()
        .chain(&listing.contents)
        .map(|entry| {
            let key = percent_decode_str(&entry.key.replace('+', " "))
                .decode_utf8_lossy()
                .into_owned();
            let name = key
                .strip_prefix(folder)
                .filter(|name| !name.is_empty())
                .unwrap_or(&key);
            match entry.size {
                None => [
                    link(&view.link(&path, &[("prefix", &key)]), name),
                    html! {},
                    html! {},
                    html! {},
                ],
                Some(size) => [
                    link(
                        &view.link(&["buckets", bucket, "object"], &[("item", &key)]),
                        name,
                    ),
                    text(&words::bytes(size)),
                    timestamp(&entry.last_modified),
                    item_action(view, &path, "delete-object", &key, "Delete"),
                ],
            }
        });
    let body = html! {
        (header::resource(view, "buckets", bucket, &html! { "bucket" }))
        @if !folder.is_empty() { p.folders { (folder_links(view, bucket, folder)) } }
        (filter(view, &path, "Filter by name prefix", &html! { input type="hidden" name="prefix" value=(folder); }))
        (table(["Name", "Size", "Last modified", ""], rows, "No objects found."))
        (pagination(view, &path, &[("prefix", folder), ("q", search)], listing.next_continuation_token.as_deref()))
    };
    Ok(Page::new(
        bucket,
        "buckets",
        view.aws(&["s3", "ls", &format!("s3://{bucket}/{folder}")]),
        body,
    ))
}

/// Links to a folder and its ancestors.
fn folder_links(view: &View<'_>, bucket: &str, folder: &str) -> Html {
    /// Each link repeats the path of its ancestors, so the size of the page is quadratic in this depth.
    const DEPTH_MAX: usize = 32;
    html! {
        (link(&view.link(&["buckets", bucket], &[]), bucket))
        @for (end, _) in folder.match_indices('/').take(DEPTH_MAX) {
            @let name = folder[..end].rsplit('/').next().filter(|name| !name.is_empty()).unwrap_or("(empty)");
            " / " (link(&view.link(&["buckets", bucket], &[("prefix", &folder[..=end])]), name))
        }
    }
}

fn header_text(response: &Response<Bytes>, name: HeaderName) -> &str {
    response
        .headers()
        .get(name)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
}

/// Reads the first bytes of an object, and returns them with the object's size.
async fn read(
    view: &View<'_>,
    bucket: &str,
    key: &str,
    bytes_max: u64,
) -> Result<(Response<Bytes>, u64), PageError> {
    let request = api::s3_object(Method::GET, bucket, key)
        .header(RANGE, format!("bytes=0-{}", bytes_max - 1));
    let response = match api::send(view, request, Bytes::new()).await {
        // An empty object satisfies no range.
        Err(error) if error.status == 416 => {
            api::send(view, api::s3_object(Method::GET, bucket, key), Bytes::new()).await?
        }
        response => response?,
    };
    let size = header_text(&response, CONTENT_RANGE)
        .rsplit('/')
        .next()
        .and_then(|size| size.parse().ok());
    let size = size.unwrap_or(response.body().len() as u64);
    Ok((response, size))
}

/// The text of a preview, which can end within a character. `None` for binary data.
fn preview(bytes: &[u8]) -> Option<&str> {
    let text = match str::from_utf8(bytes) {
        Err(error) if error.error_len().is_none() => str::from_utf8(&bytes[..error.valid_up_to()]),
        text => text,
    };
    text.ok().filter(|text| !text.contains('\0'))
}

pub(crate) async fn object(view: &View<'_>, bucket: &str) -> Result<Page, PageError> {
    let key = view.item()?;
    let (response, size) = read(view, bucket, key, PREVIEW_BYTES_MAX).await?;
    let name = key.rsplit('/').find(|name| !name.is_empty()).unwrap_or(key);
    let uri = format!("s3://{bucket}/{key}");
    let body = html! {
        (breadcrumbs(view, "buckets", Some(bucket)))
        div.head {
            h1 { bdi { (name) } " " small { "object" } }
            div.toolbar {
                @if size <= TRANSFER_BYTES_MAX { a.button.main download=(name) href=(view.link(&["buckets", bucket, "download"], &[("item", key)])) { "Download" } }
                a.button.harm href=(view.link(&["buckets", bucket], &[("do", "delete-object"), ("item", key)])) { "Delete" }
            }
        }
        dl.facts.card {
            dt { "URI" } dd { (copyable_command(&uri)) }
            dt { "Folder" } dd { (folder_links(view, bucket, key)) }
            dt { "Size" } dd { (words::bytes(size)) @if size > TRANSFER_BYTES_MAX { " " span.soft { "(use the command below to download this object)" } } }
            @for (label, name) in [("Content type", CONTENT_TYPE), ("Last modified", LAST_MODIFIED), ("ETag", ETAG)] {
                dt { (label) } dd { (text(header_text(&response, name))) }
            }
        }
        h2 { "Preview " @if size > PREVIEW_BYTES_MAX { small { "first " (words::bytes(PREVIEW_BYTES_MAX)) } } }
        @match preview(response.body()) {
            Some("") => { (empty("This object is empty.", &[])) }
            Some(content) => { (document(content)) }
            None => { (empty("This object is not UTF-8 text.", &[])) }
        }
    };
    Ok(Page::new(
        name,
        "buckets",
        view.aws(&["s3", "cp", &uri, "."]),
        body,
    ))
}

/// The content type is fixed, so that a browser never renders an object in the console's origin.
pub(crate) async fn download(view: &View<'_>, bucket: &str) -> Result<PageResponse, PageError> {
    let (response, size) = read(view, bucket, view.item()?, TRANSFER_BYTES_MAX).await?;
    if size > TRANSFER_BYTES_MAX {
        return Err(PageError {
            status: 400,
            why: format!(
                "the console downloads at most {}. Use aws s3 cp",
                words::bytes(TRANSFER_BYTES_MAX)
            ),
        });
    }
    Ok(PageResponse {
        status: 200,
        content_type: "application/octet-stream",
        body: response.into_body(),
        location: None,
        is_constant: false,
    })
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Notifications {
    queue_configuration: Vec<Notification>,
    topic_configuration: Vec<Notification>,
    cloud_function_configuration: Vec<Notification>,
    event_bridge_configuration: Option<serde::de::IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Notification {
    #[serde(alias = "Queue", alias = "Topic", alias = "CloudFunction")]
    destination: String,
    event: Vec<String>,
    filter: NotificationFilter,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct NotificationFilter {
    s3_key: KeyFilter,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct KeyFilter {
    filter_rule: Vec<FilterRule>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct FilterRule {
    name: String,
    value: String,
}

fn notification_table(view: &View<'_>, all: &Notifications) -> Html {
    let notifications = all
        .queue_configuration
        .iter()
        .chain(&all.topic_configuration)
        .chain(&all.cloud_function_configuration);
    let rows = notifications.map(|one| {
        let rules = html! { @for rule in &one.filter.s3_key.filter_rule { (rule.name) " " code { (text(&rule.value)) } " " } };
        [arn_link(view, &one.destination), text(&one.event.join(", ")), rules]
    });
    let bus = all.event_bridge_configuration.map(|_| {
        [
            link(&view.link(&["rules"], &[]), "Default event bus"),
            text("All events"),
            html! {},
        ]
    });
    table(
        ["Destination", "Events", "Key filter"],
        rows.chain(bus),
        "This bucket sends no notifications.",
    )
}

pub(crate) async fn settings(view: &View<'_>, bucket: &str) -> Result<Page, PageError> {
    let notifications: Notifications = decode_xml(&s3::get(view, bucket, "notification").await?)?;
    let policy = s3::policy(view, bucket).await;
    let policy = policy.map(|policy| {
        if policy.is_empty() {
            empty("This bucket has no policy.", &[])
        } else {
            document(&policy)
        }
    });
    let body = html! {
        (header::resource(view, "buckets", bucket, &html! { "bucket" }))
        dl.facts.card { dt { "ARN" } dd { (copyable_command(&format!("arn:{}:s3:::{bucket}", view.scope.region.partition()))) } }
        h2 { "Event notifications" }
        (notification_table(view, &notifications))
        (section("Bucket policy", &button(view, &["buckets", bucket], "edit", "Edit policy"), policy))
    };
    Ok(Page::new(
        bucket,
        "buckets",
        view.aws(&[
            "s3api",
            "get-bucket-notification-configuration",
            "--bucket",
            bucket,
        ]),
        body,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preview_drops_a_split_character_and_rejects_binary_data() {
        assert_eq!(preview(b"caf\xc3"), Some("caf"));
        assert_eq!(preview(b"\x1f\x8b\x08"), None);
        assert_eq!(preview(b"PAR1\0"), None);
    }
}
