//! The context of one page request: the viewer, the scope, and access to documents.
//!
//! A document that does not arrive in time is replaced by the cached one, and the page shows its age.

use std::any::{Any, type_name};
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::document_cache::DocumentCache;
use crate::documents::{Documents, PageError, Scope};
use crate::request::{Parameters, ROOT, Request, Viewer, in_path};
use crate::words;

/// How long a page waits for one document.
const FETCH_TIMEOUT: Duration = Duration::from_millis(2_500);
/// The default endpoint of CLI commands.
const ENDPOINT_DEFAULT: &str = "http://127.0.0.1:4566";

/// The context that every page receives.
pub(crate) struct View<'a> {
    pub(crate) request: &'a Request,
    pub(crate) query: Parameters,
    pub(crate) scope: Scope,
    pub(crate) may_change: bool,
    pub(crate) now_ms: u64,
    pub(crate) documents: &'a dyn Documents,
    cache: &'a DocumentCache,
    /// The timestamp of each stale document on the page, and why it could not be refreshed.
    stale: Mutex<Vec<(u64, String)>>,
}

impl<'a> View<'a> {
    pub(crate) fn new(
        request: &'a Request,
        documents: &'a dyn Documents,
        cache: &'a DocumentCache,
        may_change: bool,
    ) -> Self {
        let query = Parameters::parse(request.query.as_bytes());
        let named = |name| query.get(name).map(|text| text.trim().to_ascii_lowercase());
        let scope = Scope {
            account: named("account")
                .and_then(|text| text.parse().ok())
                .unwrap_or(request.scope.account),
            region: named("region")
                .and_then(|text| text.parse().ok())
                .unwrap_or_else(|| request.scope.region.clone()),
        };
        Self {
            request,
            query,
            scope,
            may_change,
            now_ms: request.now_ms,
            documents,
            cache,
            stale: Mutex::default(),
        }
    }

    /// The same request for another region of the account.
    pub(crate) fn in_region(&self, region: &str) -> Result<Self, PageError> {
        let mut view = Self::new(self.request, self.documents, self.cache, self.may_change);
        view.scope.region = region.parse().map_err(|_| PageError {
            status: 400,
            why: format!("invalid region {region:?}"),
        })?;
        Ok(view)
    }

    /// Rejects an invalid account or region, so that a form never falls back to the default scope.
    pub(crate) fn check_scope(&self) -> Result<(), PageError> {
        for (name, used) in [
            ("account", self.scope.account.to_string()),
            ("region", self.scope.region.to_string()),
        ] {
            if let Some(text) = self
                .query
                .get(name)
                .filter(|text| !text.trim().eq_ignore_ascii_case(&used))
            {
                return Err(PageError {
                    status: 400,
                    why: format!("invalid {name} {text:?}: expected a value such as {used}"),
                });
            }
        }
        Ok(())
    }

    /// The part of a resource that the URL selects, such as an object or an access key.
    pub(crate) fn item(&self) -> Result<&str, PageError> {
        self.query.get("item").ok_or_else(|| PageError {
            status: 400,
            why: "the URL lacks the parameter item".to_owned(),
        })
    }

    /// Fetches the document of a view for the selected scope.
    pub(crate) async fn fetch<T: DeserializeOwned>(
        &self,
        view: &str,
        more: Value,
    ) -> Result<T, PageError> {
        parse(within(self.fetch_slow(view, more)).await?)
    }

    /// Like [`Self::fetch`], for an operation that has its own, longer timeouts.
    pub(crate) async fn fetch_slow<T: DeserializeOwned>(
        &self,
        view: &str,
        more: Value,
    ) -> Result<T, PageError> {
        let mut question = json!({ "access_key": self.scope.account.to_string(), "region": self.scope.region.as_str() });
        if let (Some(question), Value::Object(more)) = (question.as_object_mut(), more) {
            question.extend(more.into_iter().filter(|(_, value)| !value.is_null()));
        }
        parse(self.documents.fetch(view, question).await?)
    }

    /// Fetches a cluster-wide view, without adding the scope to the request.
    pub(crate) async fn fetch_global<T: DeserializeOwned>(
        &self,
        view: &str,
        question: Value,
    ) -> Result<T, PageError> {
        parse(within(self.documents.fetch(view, question)).await?)
    }

    /// Calls an action of AWS's API.
    pub(crate) async fn call(&self, target: &str, request: Value) -> Result<Value, PageError> {
        within(self.documents.call(target, &self.scope, request)).await
    }

    /// Caches a fetched document or, if its source is unavailable, returns the cached one.
    pub(crate) async fn or_cached<T: Any + Send + Sync>(
        &self,
        name: &str,
        pending: impl Future<Output = Result<T, PageError>>,
    ) -> Result<Arc<T>, PageError> {
        let key = format!(
            "{:?} {:?} {} {name}",
            self.request.who,
            self.scope,
            type_name::<T>()
        );
        match pending.await {
            Ok(document) => {
                let document = Arc::new(document);
                self.cache.put(key, document.clone(), self.now_ms);
                Ok(document)
            }
            Err(error) if error.is_unavailable() => match self.cache.get(&key) {
                Some((at_ms, document)) => {
                    self.mark_stale(at_ms, error.why);
                    Ok(document)
                }
                None => Err(error),
            },
            Err(error) => Err(error),
        }
    }

    /// Records that the page shows data from `at_ms`, and why.
    pub(crate) fn mark_stale(&self, at_ms: u64, why: String) {
        self.stale
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push((at_ms, why));
    }

    /// The timestamp and reason of the oldest stale document on the page.
    pub(crate) fn stale(&self) -> Option<(u64, String)> {
        let stale = self.stale.lock().unwrap_or_else(PoisonError::into_inner);
        stale.iter().min_by_key(|(at_ms, _)| *at_ms).cloned()
    }

    /// The URL of a page in the same account and region.
    pub(crate) fn link(&self, path: &[&str], query: &[(&str, &str)]) -> String {
        self.link_in(self.scope.region.as_str(), path, query)
    }

    /// The address of a page in another region of the same account.
    pub(crate) fn link_in(&self, region: &str, path: &[&str], query: &[(&str, &str)]) -> String {
        let mut link = ROOT.to_owned();
        for name in path {
            link.push('/');
            link.push_str(&in_path(name));
        }
        let mut pairs = form_urlencoded::Serializer::new(String::new());
        let own = &self.request.scope;
        if self.scope.account != own.account {
            pairs.append_pair("account", &self.scope.account.to_string());
        }
        if region != own.region.as_str() {
            pairs.append_pair("region", region);
        }
        for (name, value) in query.iter().filter(|(_, value)| !value.is_empty()) {
            pairs.append_pair(name, value);
        }
        let pairs = pairs.finish();
        if pairs.is_empty() {
            link
        } else {
            format!("{link}?{pairs}")
        }
    }

    /// Formats the `levada` command that is equivalent to this page.
    pub(crate) fn command(&self, words: &[&str]) -> String {
        let mut command = "levada".to_owned();
        for word in words {
            command.push(' ');
            command.push_str(&words::quoted(word));
        }
        if self.request.endpoint != ENDPOINT_DEFAULT {
            command.push_str(&format!(
                " --endpoint {}",
                words::quoted(&self.request.endpoint)
            ));
        }
        command
    }

    /// Like [`Self::command`], for a command that is scoped to an account.
    pub(crate) fn scoped_command(&self, words: &[&str]) -> String {
        let region = self.scope.region.as_str();
        let account = self.scope.account.to_string();
        let mut command = self.command(words);
        if region != "us-east-1" {
            command.push_str(&format!(" --region {region}"));
        }
        if self.scope.account != self.request.scope.account {
            command.push_str(&format!(" --access-key {account}"));
        }
        command
    }

    /// A command of the AWS CLI.
    pub(crate) fn aws(&self, words: &[&str]) -> String {
        let mut command = format!(
            "aws --endpoint-url {}",
            words::quoted(&self.request.endpoint)
        );
        command.push_str(&format!(" --region {}", self.scope.region));
        for word in words {
            command.push(' ');
            command.push_str(&words::quoted(word));
        }
        command
    }

    /// The URL of a queue, as AWS's API names it.
    pub(crate) fn queue_url(&self, queue: &str) -> String {
        format!("{}/{}/{queue}", self.request.endpoint, self.scope.account)
    }

    /// The ARN of a queue.
    pub(crate) fn queue_arn(&self, queue: &str) -> String {
        let Scope { account, region } = &self.scope;
        format!("arn:{}:sqs:{region}:{account}:{queue}", region.partition())
    }

    /// The signed-in user, if any.
    pub(crate) fn user(&self) -> Option<&str> {
        match &self.request.who {
            Viewer::User(arn) => Some(arn),
            _ => None,
        }
    }
}

/// Decodes a response.
pub(crate) fn parse<T: DeserializeOwned>(response: Value) -> Result<T, PageError> {
    serde_json::from_value(response).map_err(|error| PageError {
        status: 502,
        why: format!("failed to decode the node's response: {error}"),
    })
}

async fn within(
    pending: impl Future<Output = Result<Value, PageError>>,
) -> Result<Value, PageError> {
    let silence = |_| PageError {
        status: 504,
        why: format!(
            "the request timed out after {} s",
            FETCH_TIMEOUT.as_secs_f32()
        ),
    };
    tokio::time::timeout(FETCH_TIMEOUT, pending)
        .await
        .map_err(silence)?
}
