//! Requests from browsers: foreign origins, configured origins, and the welcome page.

use crate::front::support::{Front, Response};

const CALL: &str = "Action=SendMessage&QueueUrl=q&MessageBody=b";

async fn send_request(
    front: &Front,
    method: &str,
    target: &str,
    headers: &str,
    body: &str,
) -> Response {
    let length = body.len();
    let request = format!(
        "{method} {target} HTTP/1.1\r\nHost: localhost:4566\r\nContent-Length: {length}\r\n{headers}\r\n{body}"
    );
    front.connect().await.exchange(request).await
}

#[tokio::test]
async fn foreign_origin_is_rejected_and_configured_origin_gets_cors_headers() {
    let front = Front::without_node().await;
    let evil = "Origin: https://evil.example\r\nSec-Fetch-Site: cross-site\r\n";
    let rejected = send_request(&front, "POST", "/", evil, CALL).await;
    assert_eq!(rejected.status, 403);
    assert!(
        rejected.body.contains("<Code>AccessDenied</Code>")
            && rejected.body.contains("http.cors_origins")
    );
    assert_eq!(rejected.header("access-control-allow-origin"), None);
    let operation = send_request(&front, "POST", "/_levada/cluster/drain", evil, "{}").await;
    assert_eq!(
        (operation.status, operation.json()["error"].is_string()),
        (403, true)
    );

    let named = "Origin: https://app.example\r\nSec-Fetch-Site: cross-site\r\n";
    let allowed = send_request(&front, "POST", "/", named, CALL).await;
    assert_eq!(allowed.status, 503, "there is no node: {allowed:?}");
    let shown = allowed.header("access-control-allow-origin");
    assert_eq!(shown, Some("https://app.example"));
    let exposed = allowed.header("access-control-expose-headers").unwrap();
    assert!(exposed.contains("x-amzn-requestid"));
}

#[tokio::test]
async fn cors_preflight_gets_a_response() {
    let front = Front::without_node().await;
    let request_headers = "Access-Control-Request-Method: POST\r\nAccess-Control-Request-Headers: authorization,x-amz-target\r\n";
    let named = format!("Origin: https://app.example\r\n{request_headers}");
    let preflight = send_request(&front, "OPTIONS", "/000000000000/q", &named, "").await;
    assert_eq!(preflight.status, 204);
    for (name, value) in [
        ("access-control-allow-origin", "https://app.example"),
        ("access-control-allow-headers", "authorization,x-amz-target"),
        (
            "access-control-allow-methods",
            "GET, HEAD, POST, PUT, DELETE",
        ),
    ] {
        assert_eq!(preflight.header(name), Some(value));
    }
    let evil = format!("Origin: https://evil.example\r\n{request_headers}");
    let rejected = send_request(&front, "OPTIONS", "/", &evil, "").await;
    assert_eq!(
        (
            rejected.status,
            rejected.header("access-control-allow-origin")
        ),
        (403, None)
    );
}

#[tokio::test]
async fn browser_at_the_root_path_gets_the_welcome_page() {
    let front = Front::without_node().await;
    let page = send_request(&front, "GET", "/", "Accept: text/html,*/*;q=0.8\r\n", "").await;
    assert_eq!(
        page.header("content-type"),
        Some("text/html; charset=utf-8")
    );
    for words in [
        "not ready yet: not yet",
        "AWS_ENDPOINT_URL=http://localhost:4566 ",
        "http://localhost:4566/000000000000/hello",
    ] {
        assert!(page.body.contains(words), "{words}");
    }
    assert!(!page.body.contains('{') || !page.body.contains("{endpoint}"));
    // A non-browser client does not get the page.
    let program = send_request(&front, "GET", "/", "Accept: */*\r\n", "").await;
    assert_eq!(
        (program.status, &*program.body),
        (404, "<UnknownOperationException/>\n")
    );
    let action = send_request(
        &front,
        "GET",
        "/?Action=Nothing",
        "Accept: text/html\r\n",
        "",
    )
    .await;
    assert!(action.body.contains("InvalidAction"), "{action:?}");
}
