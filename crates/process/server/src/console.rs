//! Connects the web console to the gateway. The console renders its pages from this server's admin operations.

use std::future::Future;
use std::pin::Pin;

use levada_console::{
    ApiRequest, DocumentFuture, Documents, PageError, Request, ResponseFuture, Scope, Viewer,
};
use levada_gateway::{ConsoleApi, ConsoleError, ConsoleResponse, PageRequest, Visitor};
use serde_json::Value;

/// The console of this node.
pub(crate) struct Console(levada_console::Console);

impl Console {
    /// Creates the console, which is read-only unless `may_change` is set.
    pub(crate) fn new(may_change: bool) -> Self {
        Self(levada_console::Console::new(may_change))
    }
}

impl levada_gateway::Console for Console {
    fn handle<'a>(
        &'a self,
        visit: PageRequest,
        api: ConsoleApi<'a>,
    ) -> Pin<Box<dyn Future<Output = ConsoleResponse> + Send + 'a>> {
        Box::pin(async move {
            let request = Request {
                now_ms: visit.now_ms,
                path: visit.path,
                query: visit.query,
                form: visit.form,
                who: match visit.visitor {
                    Visitor::Anonymous => Viewer::Anonymous,
                    Visitor::User(arn) => Viewer::User(arn),
                    Visitor::Stranger(why) => Viewer::Stranger(why),
                },
                token: visit.token,
                scope: Scope {
                    account: visit.account,
                    region: visit.region,
                },
                endpoint: visit.endpoint,
                sso_roles: visit.sso_roles,
            };
            let response = self.0.handle(&request, &ConsoleBackend(api)).await;
            ConsoleResponse {
                status: response.status,
                content_type: response.content_type,
                body: response.body,
                location: response.location,
                is_constant: response.is_constant,
            }
        })
    }
}

/// Executes the console's requests on behalf of the current visitor.
struct ConsoleBackend<'d>(ConsoleApi<'d>);

impl Documents for ConsoleBackend<'_> {
    fn fetch<'a>(&'a self, view: &'a str, question: Value) -> DocumentFuture<'a> {
        Box::pin(async move {
            self.0
                .query_view(view, &question)
                .await
                .map_err(to_console_error)
        })
    }

    fn send<'a>(&'a self, scope: &'a Scope, request: ApiRequest) -> ResponseFuture<'a> {
        Box::pin(async move {
            self.0
                .send(scope.account, scope.region.clone(), request)
                .await
                .map_err(to_console_error)
        })
    }

    fn call<'a>(&'a self, target: &'a str, scope: &'a Scope, request: Value) -> DocumentFuture<'a> {
        Box::pin(async move {
            let location = (scope.account, scope.region.clone());
            self.0
                .call(target, location, &request)
                .await
                .map_err(to_console_error)
        })
    }
}

fn to_console_error(error: ConsoleError) -> PageError {
    PageError {
        status: error.status,
        why: error.why,
    }
}
