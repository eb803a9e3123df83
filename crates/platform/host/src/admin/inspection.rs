//! Code shared by the `list` and `show` operations of tables, API destinations and remotes: the request, and
//! the lookup of the routes that use a resource.

use levada_admin_model::endpoints::name_in_arn;
use levada_admin_model::routes::{Usage, UsageRequest};
use serde::Deserialize;
use serde_json::json;

use super::{AdminCall, PAGE, Scope, ViewError};

#[derive(Default, Deserialize)]
#[serde(default)]
struct Request {
    name: String,
    /// A substring of a name, or an ARN.
    text: String,
    after: Option<String>,
    count: Option<usize>,
    allow_stale: bool,
}

/// One call of a `list` or `show` operation.
pub struct Inspection<'a> {
    /// The account and region.
    pub scope: Scope,
    /// The call.
    pub call: AdminCall<'a>,
    request: Request,
}

impl<'a> Inspection<'a> {
    /// Parses the request, and waits for the local catalog to catch up.
    ///
    /// # Errors
    /// The request is malformed, or the catalog is unavailable.
    pub async fn new(call: AdminCall<'a>) -> Result<Self, ViewError> {
        let inspection = Self::local(call)?;
        inspection.scope.broker.catch_up_catalog().await?;
        Ok(inspection)
    }

    /// Parses the request.
    ///
    /// # Errors
    /// It is malformed.
    pub fn local(call: AdminCall<'a>) -> Result<Self, ViewError> {
        let (mut request, scope) = (call.parse::<Request>()?, call.local_scope()?);
        let text = request.text.trim();
        request.text = name_in_arn(text).unwrap_or(text).to_ascii_lowercase();
        Ok(Self {
            scope,
            call,
            request,
        })
    }

    /// The resource to show.
    pub fn name(&self) -> &str {
        &self.request.name
    }

    /// The name after which a list starts.
    pub fn after(&self) -> Option<&str> {
        self.request.after.as_deref()
    }

    /// Whether a name contains the search text, ignoring case.
    pub fn matches(&self, name: &str) -> bool {
        name.to_ascii_lowercase().contains(&self.request.text)
    }

    /// One page of `rows`, and the cursor of the next.
    pub fn page<T>(
        &self,
        rows: impl Iterator<Item = T>,
        name: impl Fn(&T) -> String,
    ) -> (Vec<T>, Option<String>) {
        let count = self.request.count.unwrap_or(PAGE).clamp(1, PAGE);
        crate::pagination::take(rows, count, name)
    }

    /// The totals of the routes that use each of these resources.
    ///
    /// # Errors
    /// The catalog is unavailable.
    pub async fn usage_totals(&self, resources: Vec<String>) -> Result<Vec<Usage>, ViewError> {
        self.query_usage(resources, false).await
    }

    /// The routes that use a resource.
    ///
    /// # Errors
    /// The catalog is unavailable.
    pub async fn usage(&self, resource: &str) -> Result<Usage, ViewError> {
        let mut usage = self.query_usage(vec![resource.to_owned()], true).await?;
        Ok(usage.pop().unwrap_or_default())
    }

    async fn query_usage(
        &self,
        resources: Vec<String>,
        with_routes: bool,
    ) -> Result<Vec<Usage>, ViewError> {
        if resources.is_empty() {
            return Ok(Vec::new());
        }
        let request = json!(UsageRequest {
            access_key: self.scope.account.to_string(),
            resources,
            with_routes,
            allow_stale: self.request.allow_stale,
        })
        .to_string();
        let AdminCall { host, caller, .. } = self.call;
        let response = host
            .admin("topology/routes", caller, request.as_bytes())
            .await?;
        serde_json::from_value(response).map_err(|error| ViewError::Malformed(error.to_string()))
    }
}
