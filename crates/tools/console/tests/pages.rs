//! Renders pages from fixed documents, and checks findings, escaping and the display of stale data.

use std::collections::BTreeMap;
use std::sync::Mutex;

use bytes::Bytes;
use levada_console::{
    ApiRequest, Console, DocumentFuture, Documents, PageError, PageResponse, Request,
    ResponseFuture, Scope, Viewer,
};
use levada_types::{AccountId, Region};
use serde_json::{Value, json};

const SCRIPT: &str = "<script>alert(1)</script>";

/// Documents by view, and the recorded requests.
#[derive(Default)]
struct FixedDocuments {
    documents: Mutex<BTreeMap<&'static str, Result<Value, PageError>>>,
    recorded: Mutex<Vec<(String, Value)>>,
}

impl FixedDocuments {
    /// A node without resources.
    fn new() -> Self {
        let fixed = Self::default();
        for (view, document) in [
            ("doctor", json!({ "findings": [] })),
            (
                "status",
                json!({ "ready": true, "node": "n1", "members": [{ "node": "n1", "state": "self" }], "partitions": [] }),
            ),
            ("topology/checks", json!({})),
            ("report", json!({ "members": [] })),
            ("functions/list", json!({ "functions": [], "after": null })),
        ] {
            fixed.put(view, document);
        }
        fixed
    }

    fn put(&self, view: &'static str, document: Value) {
        self.documents.lock().unwrap().insert(view, Ok(document));
    }

    fn fail(&self, view: &'static str, status: u16, why: &str) {
        let error = PageError {
            status,
            why: why.to_owned(),
        };
        self.documents.lock().unwrap().insert(view, Err(error));
    }

    fn handle(&self, name: &str, question: Value) -> Result<Value, PageError> {
        self.recorded
            .lock()
            .unwrap()
            .push((name.to_owned(), question));
        let documents = self.documents.lock().unwrap();
        let unknown = || {
            Err(PageError {
                status: 404,
                why: format!("there is no {name}"),
            })
        };
        documents.get(name).cloned().unwrap_or_else(unknown)
    }
}

impl Documents for FixedDocuments {
    fn fetch<'a>(&'a self, view: &'a str, question: Value) -> DocumentFuture<'a> {
        Box::pin(std::future::ready(self.handle(view, question)))
    }

    fn send<'a>(&'a self, _: &'a Scope, request: ApiRequest) -> ResponseFuture<'a> {
        let target = request
            .headers()
            .get("x-amz-target")
            .map_or("", |target| target.to_str().unwrap());
        let output = self.handle(
            target,
            serde_json::from_slice(request.body()).unwrap_or_default(),
        );
        Box::pin(std::future::ready(output.map(|output| {
            http::Response::new(Bytes::from(output.to_string()))
        })))
    }

    fn call<'a>(&'a self, target: &'a str, _: &'a Scope, request: Value) -> DocumentFuture<'a> {
        Box::pin(std::future::ready(self.handle(target, request)))
    }
}

fn request(address: &str, form: Option<&'static str>) -> Request {
    let (path, query) = address.split_once('?').unwrap_or((address, ""));
    Request {
        sso_roles: None,
        now_ms: 1_766_572_384_000,
        path: path.to_owned(),
        query: query.to_owned(),
        form: form.map(Bytes::from),
        who: Viewer::Anonymous,
        token: "t0ken".to_owned(),
        scope: Scope {
            account: AccountId::DEFAULT,
            region: Region::us_east_1(),
        },
        endpoint: "http://127.0.0.1:4566".to_owned(),
    }
}

async fn page(console: &Console, documents: &FixedDocuments, address: &str) -> (u16, String) {
    let response = console.handle(&request(address, None), documents).await;
    (response.status, text(&response))
}

fn text(response: &PageResponse) -> String {
    String::from_utf8(response.body.to_vec()).unwrap()
}

/// Asserts that the texts appear in the page in this order.
fn assert_in_order(page: &str, said: &[&str]) {
    let mut rest = page;
    for words in said {
        let at = rest
            .find(words)
            .unwrap_or_else(|| panic!("{words:?} is not there, or not in its place:\n{page}"));
        rest = &rest[at..];
    }
}

#[tokio::test]
async fn findings_are_listed_worst_first_with_next_step() {
    let (console, documents) = (Console::new(false), FixedDocuments::new());
    let (_, well) = page(&console, &documents, "").await;
    assert!(well.contains("<h1>No problems found</h1>"), "{well}");
    documents.put("topology/checks", json!({ "problems": 1, "warnings": 2, "findings": [
        { "severity": "problem", "summary": "topic news cannot deliver", "detail": "HTTP 503: busy",
          "resource": { "kind": "topic", "name": "news", "region": "us-east-1" } },
        { "severity": "warning", "summary": "2 dead letters from orders",
          "resource": { "kind": "queue", "name": "orders-dead", "region": "eu-west-1", "is_dead_letter_queue": true } },
    ] }));
    documents.put("doctor", json!({ "findings": [
        { "area": "cluster", "severity": "problem", "text": "n2 is not responding: refused. Check its log" },
        { "area": "cluster", "severity": "ok", "text": "n1 is ready" },
    ] }));
    let (_, page) = page(&Console::new(false), &documents, "").await;
    assert_in_order(
        &page,
        &[
            "<h1>2 problems, 2 warnings</h1>",
            "n2 is not responding",
            "Topic <b><bdi>news</bdi></b> cannot deliver",
            "HTTP 503: busy",
            "href=\"/console/topics/news\"",
            "2 dead letters from orders",
            "href=\"/console/dead-letters/orders-dead?region=eu-west-1\"",
        ],
    );
    assert!(!page.contains("n1 is ready"));
}

#[tokio::test]
async fn unreachable_node_is_reported_while_doctor_is_waiting() {
    let documents = FixedDocuments::new();
    let silent = json!({ "node": "n2", "state": "silent", "peer_address": "b:7100" });
    documents.put(
        "status",
        json!({ "ready": true, "members": [{ "node": "n1", "state": "self" }, silent] }),
    );
    documents.fail("doctor", 504, "no answer in time");
    let (_, said) = page(&Console::new(false), &documents, "").await;
    assert_in_order(
        &said,
        &[
            "<h1>1 problem</h1>",
            "1 of 2",
            "b at b:7100 is not responding",
        ],
    );
    let finding = json!({ "area": "cluster", "severity": "problem", "text": "b at b:7100 is not responding: refused" });
    documents.put("doctor", json!({ "findings": [finding] }));
    let (_, said) = page(&Console::new(false), &documents, "").await;
    assert!(said.contains("<h1>1 problem</h1>"), "{said}");
}

#[tokio::test]
async fn untrusted_content_is_escaped() {
    let (console, documents) = (Console::new(true), FixedDocuments::new());
    let message = json!({
        "partition": 1, "position": 2, "receive_count": 3, "message_id": SCRIPT, "sent_at_ms": 1, "body": SCRIPT, "group": SCRIPT,
        "dead_letter_source": format!("arn:aws:sqs:us-east-1:000000000000:{SCRIPT}"),
        "attributes": { SCRIPT: { "type": SCRIPT, "value": SCRIPT }, "error": { "type": "String", "value": SCRIPT } },
    });
    documents.put(
        "queues/peek",
        json!({ "messages": [message], "after": SCRIPT, "more": true }),
    );
    let shown = json!({ "name": SCRIPT, "tags": { SCRIPT: SCRIPT }, "dead_letters_of": [SCRIPT], "partitions": [{ "leader": SCRIPT }], "waiting": 1, "in_flight": 0, "delayed": 0 });
    documents.put("queues/show", shown);
    documents.put(
        "topology/queues",
        json!({ "matched": 1, "rows": [{ "queue": { "name": SCRIPT } }] }),
    );
    documents.fail("topics/list", 500, SCRIPT);
    let addresses = [
        "",
        "/queues",
        "/queues/x",
        "/queues/x/messages/1:2",
        "/dead-letters/x",
        "/topics",
        "/queues?q=<script>alert(1)</script>",
        "/search?q=<script>alert(1)</script>",
        "/<script>alert(1)</script>",
    ];
    for address in addresses {
        let (_, page) = page(&console, &documents, address).await;
        assert!(!page.contains(SCRIPT), "{address}:\n{page}");
    }
    let (_, page) = page(&console, &documents, "/queues/x/messages/1:2").await;
    assert!(
        page.contains("&lt;script&gt;alert(1)&lt;/script&gt;"),
        "{page}"
    );
}

#[tokio::test]
async fn cached_document_is_shown_when_source_is_unavailable() {
    // Include the commas, because bare digits could also match the time that every page shows.
    const WAITING: &str = "7,654,321";
    let (console, documents) = (Console::new(false), FixedDocuments::new());
    documents.put(
        "queues/show",
        json!({ "name": "orders", "waiting": 7_654_321, "in_flight": 0, "delayed": 0 }),
    );
    documents.put("queues/peek", json!({ "messages": [] }));
    let (_, before) = page(&console, &documents, "/queues/orders").await;
    assert!(before.contains(WAITING) && !before.contains("Some data on this page is out of date"));
    documents.fail("queues/show", 503, "no leader answers");
    let (status, after) = page(&console, &documents, "/queues/orders").await;
    assert_eq!(status, 200);
    assert_in_order(
        &after,
        &[
            "Some data on this page is out of date",
            "UTC",
            "no leader answers",
            WAITING,
        ],
    );
    // A topic of the same name has no cached document.
    documents.fail("topics/show", 503, "no leader answers");
    assert_eq!(page(&console, &documents, "/topics/orders").await.0, 503);
    // A viewer without permission must not see the cached document.
    documents.fail("queues/show", 403, "not allowed");
    let (status, error_page) = page(&console, &documents, "/queues/orders").await;
    assert!(
        status == 403 && !error_page.contains(WAITING),
        "{error_page}"
    );
}

#[tokio::test]
async fn read_only_console_rejects_forms() {
    let documents = FixedDocuments::new();
    let purge = request("/queues/orders", Some("do=purge&name=orders"));
    let response = Console::new(false).handle(&purge, &documents).await;
    assert_eq!(
        (response.status, documents.recorded.lock().unwrap().len()),
        (403, 0)
    );
    documents.put("AmazonSQS.PurgeQueue", Value::Null);
    let response = Console::new(true).handle(&purge, &documents).await;
    assert_eq!(
        (response.status, response.location.as_deref()),
        (303, Some("/console/queues/orders?notice=purged"))
    );
    let mut requests = documents.recorded.lock().unwrap().clone();
    assert_eq!(requests.pop().unwrap().0, "topology/checks");
    let recorded = requests.pop().unwrap();
    let url = "http://127.0.0.1:4566/000000000000/orders";
    assert_eq!(
        recorded,
        (
            "AmazonSQS.PurgeQueue".to_owned(),
            json!({ "QueueUrl": url })
        )
    );
}

#[tokio::test]
async fn sending_redirects_unless_submitted_from_the_form_page() {
    let (console, documents) = (Console::new(true), FixedDocuments::new());
    documents.put("AmazonSQS.SendMessage", json!({ "MessageId": "1" }));
    for (url, form, status) in [
        ("/queues/orders", "do=send&body=a", 303),
        ("/queues/orders?do=send", "body=a", 200),
    ] {
        let response = console.handle(&request(url, Some(form)), &documents).await;
        assert_eq!(response.status, status, "{url}");
    }
}

#[tokio::test]
async fn signed_out_viewer_gets_only_sign_in_form() {
    let documents = FixedDocuments::new();
    let stranger = Request {
        who: Viewer::Stranger(Some("wrong".to_owned())),
        ..request("/queues?sort=age", None)
    };
    let response = Console::new(true).handle(&stranger, &documents).await;
    let page = text(&response);
    assert_eq!(
        (response.status, documents.recorded.lock().unwrap().len()),
        (401, 0)
    );
    assert_in_order(
        &page,
        &[
            "wrong",
            "value=\"/console/queues?sort=age\"",
            "type=\"password\"",
        ],
    );
}

#[tokio::test]
async fn links_preserve_selected_region() {
    let (console, documents) = (Console::new(false), FixedDocuments::new());
    documents.put(
        "topology/queues",
        json!({ "matched": 1, "rows": [{ "queue": { "name": "orders" } }] }),
    );
    let (_, page) = page(&console, &documents, "/queues?region=eu-west-1").await;
    assert!(
        page.contains("href=\"/console/queues/orders?region=eu-west-1\""),
        "{page}"
    );
    assert!(
        page.contains("levada queues list --region eu-west-1"),
        "{page}"
    );
    let recorded = documents.recorded.lock().unwrap();
    assert_eq!(recorded[0].1["region"], "eu-west-1");
}
