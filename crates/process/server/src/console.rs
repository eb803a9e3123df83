//! Connects the web console to the gateway. The console renders its pages from this server's admin operations.

use std::future::Future;
use std::pin::Pin;

use levada_console::{Answering, ApiRequest, Documents, PageError, Request, Scope, Sending, Who};
use levada_gateway::{ConsoleAnswer, ConsoleError, Desk, Visit, Visitor};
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
    fn answer<'a>(
        &'a self,
        visit: Visit,
        desk: Desk<'a>,
    ) -> Pin<Box<dyn Future<Output = ConsoleAnswer> + Send + 'a>> {
        Box::pin(async move {
            let request = Request {
                now_ms: visit.now_ms,
                path: visit.path,
                query: visit.query,
                form: visit.form,
                who: match visit.visitor {
                    Visitor::Anybody => Who::Anybody,
                    Visitor::User(arn) => Who::User(arn),
                    Visitor::Stranger(why) => Who::Stranger(why),
                },
                token: visit.token,
                scope: Scope {
                    account: visit.account,
                    region: visit.region,
                },
                endpoint: visit.endpoint,
            };
            let answer = self.0.answer(&request, &Asked(desk)).await;
            ConsoleAnswer {
                status: answer.status,
                content_type: answer.content_type,
                body: answer.body,
                location: answer.location,
                is_constant: answer.is_constant,
            }
        })
    }
}

/// Executes the console's requests on behalf of the current visitor.
struct Asked<'d>(Desk<'d>);

impl Documents for Asked<'_> {
    fn ask<'a>(&'a self, view: &'a str, question: Value) -> Answering<'a> {
        Box::pin(async move { self.0.ask(view, &question).await.map_err(to_console_error) })
    }

    fn send<'a>(&'a self, scope: &'a Scope, request: ApiRequest) -> Sending<'a> {
        Box::pin(async move {
            self.0
                .send(scope.account, scope.region.clone(), request)
                .await
                .map_err(to_console_error)
        })
    }

    fn call<'a>(&'a self, target: &'a str, scope: &'a Scope, request: Value) -> Answering<'a> {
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
