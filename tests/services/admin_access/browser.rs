//! A visitor of the console.

use crate::harness::Client;

/// A signed-in session.
#[derive(Clone)]
pub(super) struct Browser {
    client: Client,
    cookie: String,
    token: String,
}

impl Browser {
    pub(super) async fn sign_in(client: &Client) -> Self {
        let (access_key, secret_key) = client.key();
        let form = form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("access_key", access_key), ("secret_key", secret_key)])
            .finish();
        let response = client.send_unsigned(post("sign-in"), form).await;
        let cookie = response.headers()["set-cookie"].to_str().unwrap();
        let mut browser = Self {
            client: client.clone(),
            cookie: cookie.split(';').next().unwrap().to_owned(),
            token: String::new(),
        };
        let (_, page) = browser.get("topics?do=create").await;
        let (_, rest) = page.split_once(r#"name="token" value=""#).unwrap();
        browser.token = rest.split('"').next().unwrap().to_owned();
        browser
    }

    /// Returns the status and the body of a page. `path` follows `/console/`.
    pub(super) async fn get(&self, path: &str) -> (u16, String) {
        let request = http::Request::get(format!("/console/{path}"));
        self.send(request, String::new()).await
    }

    /// Submits a form. `fields` has the form of a query string, but is not encoded.
    pub(super) async fn post(&self, path: &str, fields: &str) -> (u16, String) {
        let form = form_urlencoded::Serializer::new(String::new())
            .append_pair("token", &self.token)
            .extend_pairs(fields.split('&').filter_map(|field| field.split_once('=')))
            .finish();
        self.send(post(path), form).await
    }

    async fn send(&self, request: http::request::Builder, body: String) -> (u16, String) {
        let request = request.header("cookie", &self.cookie);
        let response = self.client.send_unsigned(request, body).await;
        (response.status().as_u16(), response.into_body())
    }
}

fn post(path: &str) -> http::request::Builder {
    http::Request::post(format!("/console/{path}"))
        .header("sec-fetch-site", "same-origin")
        .header("content-type", "application/x-www-form-urlencoded")
}
