//! The welcome page for a browser that opens the endpoint: the server's name, its health, and the first commands to
//! try.

use http::request::Parts;
use http::{HeaderValue, StatusCode, header};

use crate::options::GatewayOptions;
use levada_host::web::response::{self, HttpResponse};

const PAGE: &str = include_str!("welcome.html");
/// The content security policy: no external resources and no scripts.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Whether the request is from a person's browser. API clients specify an action and do not request HTML.
pub(crate) fn is_requested(head: &Parts) -> bool {
    let accepts = head.headers.get(header::ACCEPT);
    head.uri.path() == "/"
        && head.uri.query().is_none_or(str::is_empty)
        && accepts.is_some_and(|types| types.to_str().unwrap_or("").contains("text/html"))
}

/// Renders the welcome page.
pub(crate) fn page(
    head: &Parts,
    options: &GatewayOptions,
    is_tls: bool,
    ready: Result<(), String>,
    is_open: bool,
) -> HttpResponse {
    let host = head.headers.get(header::HOST);
    let host = host.and_then(|host| host.to_str().ok());
    let host = host.or(head.uri.authority().map(|authority| authority.as_str()));
    let scheme = if is_tls { "https" } else { "http" };
    let endpoint = match &options.shared.public_url {
        Some(url) => url.clone(),
        None => format!("{scheme}://{}", host.unwrap_or("localhost:4566")),
    };
    let (state, message) = match ready {
        Ok(()) => ("ready", "This node is ready.".to_owned()),
        Err(why) => ("waiting", format!("This node is not ready yet: {why}.")),
    };
    let (credentials, keys) = if is_open {
        (
            "Any credentials are accepted.",
            "AWS_ACCESS_KEY_ID=any AWS_SECRET_ACCESS_KEY=any",
        )
    } else {
        (
            "They require the access key of an IAM user in this cluster.",
            "AWS_ACCESS_KEY_ID=... AWS_SECRET_ACCESS_KEY=...",
        )
    };
    let html = PAGE
        .replace("{credentials}", credentials)
        .replace("{keys}", keys)
        .replace("{version}", env!("CARGO_PKG_VERSION"))
        .replace("{account}", &options.shared.default_account.to_string())
        .replace("{region}", options.shared.default_region.as_str())
        .replace("{state}", state)
        .replace("{told}", &escaped(&message))
        .replace("{endpoint}", &escaped(&endpoint));
    let mut response = response::page(StatusCode::OK, "text/html; charset=utf-8", html);
    let headers = response.headers_mut();
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_supplied_text_is_html_escaped() {
        assert_eq!(
            escaped("<script src=\"//a?b&c\">"),
            "&lt;script src=&quot;//a?b&amp;c&quot;&gt;"
        );
    }
}
