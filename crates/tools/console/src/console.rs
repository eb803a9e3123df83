//! Routes requests to pages, within the console's own concurrency limits.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use levada_types::{AccountId, boxed};
use maud::html;
use tokio::sync::Semaphore;

use crate::document_cache::DocumentCache;
use crate::documents::{Documents, PageError};
use crate::layout::{self, FindingCounts, Page};
use crate::pages::{self, find};
use crate::request::{PageResponse, Parameters, Request, Viewer, segments};
use crate::resources::iam::{GROUP, ROLE, USER};
use crate::view::View;
use crate::{assets, forms, inventory, words};

/// Maximum concurrent page renders, so that the console does not slow down API traffic.
const PAGES_MAX: usize = 4;
/// Concurrent form submissions. They have their own limit, so that a slow invocation does not block pages.
const SUBMISSIONS_MAX: usize = 16;
/// How long a page waits for a permit.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long cached finding counts are shown, in milliseconds.
const FINDING_COUNTS_AGE_MS_MAX: u64 = 60_000;

/// Renders pages. Each node has one, so that all users share its cache and limits.
#[derive(Debug)]
pub struct Console {
    may_change: bool,
    page_permits: Semaphore,
    submissions: Semaphore,
    cache: DocumentCache,
    /// The overview's last finding counts, and the viewer and account that they were computed for.
    bar: Mutex<Option<(Viewer, AccountId, FindingCounts)>>,
}

impl Console {
    /// Creates a console, which is read-only unless `may_change` is set.
    pub fn new(may_change: bool) -> Self {
        Self {
            may_change,
            page_permits: Semaphore::new(PAGES_MAX),
            submissions: Semaphore::new(SUBMISSIONS_MAX),
            cache: DocumentCache::default(),
            bar: Mutex::default(),
        }
    }

    /// Renders the requested page, or handles a submitted form.
    #[boxed]
    pub async fn handle(&self, request: &Request, documents: &dyn Documents) -> PageResponse {
        let path = segments(&request.path);
        let path: Vec<&str> = path.iter().map(String::as_str).collect();
        if let ["assets", file] = path[..]
            && let Some(asset) = assets::find(file)
        {
            return asset;
        }
        let view = View::new(request, documents, &self.cache, self.may_change);
        if let Viewer::Stranger(_) = request.who {
            return layout::sign_in(&view);
        }
        if request.form.is_some() && !self.may_change {
            let error = PageError {
                status: 403,
                why: "The console is read-only. To allow changes, set console.changes = true (LEVADA_CONSOLE_CHANGES)".to_owned(),
            };
            return self.error_page(&view, &error);
        }
        let page_permits = if request.form.is_some() {
            &self.submissions
        } else {
            &self.page_permits
        };
        let Ok(Ok(_permit)) = tokio::time::timeout(PERMIT_TIMEOUT, page_permits.acquire()).await
        else {
            let error = PageError {
                status: 503,
                why: "This node is serving too many console requests. Try again, or use the console of another node".to_owned(),
            };
            return self.error_page(&view, &error);
        };
        let result = self.page(&view, &path).await;
        if request.form.is_some() && matches!(path[..], ["queues" | "dead-letters", ..]) {
            inventory::refresh(&view).await;
        }
        match result {
            Ok(Handled::Page(page)) => layout::render_page(&view, 200, page, self.bar(&view)),
            Ok(Handled::Complete(response)) => response,
            Ok(Handled::Changed(location)) => PageResponse {
                status: 303,
                content_type: layout::HTML,
                body: Bytes::new(),
                location: Some(location),
                is_constant: false,
            },
            Err(error) => self.error_page(&view, &error),
        }
    }

    async fn page(&self, view: &View<'_>, path: &[&str]) -> Result<Handled, PageError> {
        view.check_scope()?;
        if let Some(response) = forms::handle(view, path).await {
            return Ok(match response? {
                forms::Response::Page(status, page) => {
                    Handled::Complete(layout::render_page(view, status, page, self.bar(view)))
                }
                forms::Response::Redirect(location) => Handled::Changed(location),
            });
        }
        if let Some(form) = &view.request.form {
            return match change(view, path, form).await {
                Ok(location) => Ok(Handled::Changed(location)),
                Err(error) => Box::pin(self.form_with_error(view, path, error)).await,
            };
        }
        let page = match *path {
            // The user is already signed in.
            ["sign-in"] => return Ok(Handled::Changed(view.link(&[], &[]))),
            [] => {
                let (page, bar) = pages::overview::page(view).await;
                let mut last = self.bar.lock().unwrap_or_else(PoisonError::into_inner);
                *last = Some((view.request.who.clone(), view.scope.account, bar));
                page
            }
            ["queues"] => pages::queues::page(view).await?,
            ["queues", name] => pages::queue::page(view, name).await?,
            ["queues", name, "messages", at] => pages::message::page(view, name, at, None).await?,
            ["dead-letters"] => pages::dead_letters::all(view).await?,
            ["dead-letters", name] => pages::dead_letters::page(view, name, None).await?,
            ["topics"] => pages::topics::all(view).await?,
            ["topics", name] => pages::topics::one(view, name).await?,
            ["streams"] => pages::streams::all(view).await?,
            ["streams", name] => pages::streams::one(view, name).await?,
            ["streams", name, "result"] => pages::query_result::page(view, name).await?,
            ["applications"] => pages::applications::all(view).await?,
            ["applications", name] => pages::applications::one(view, name).await?,
            ["delivery"] => pages::delivery::all(view).await?,
            ["delivery", name] => pages::delivery::one(view, name).await?,
            ["functions"] => pages::functions::all(view).await?,
            ["functions", name] => pages::functions::one(view, name).await?,
            ["video"] => pages::video::all(view).await?,
            ["video", name] => pages::video::one(view, name).await?,
            ["alarms"] => pages::alarms::all(view).await?,
            ["alarms", name] => pages::alarms::one(view, name).await?,
            ["outbox"] => pages::outbox::all(view).await?,
            ["outbox", id] => pages::outbox::one(view, id).await?,
            ["nodes"] => pages::nodes::page(view).await?,
            ["search"] => pages::search::page(view).await?,
            ["queues", name, "search"] => find::page(view, find::QUEUE, name).await?,
            ["streams", name, "search"] => find::page(view, find::STREAM, name).await?,
            ["metrics"] => pages::metrics::page(view).await?,
            ["topology"] => crate::topology::page(view).await?,
            ["traces"] => pages::trace::page(view, view.query.get("id")).await?,
            ["test-pattern"] => pages::pattern_test::page(view).await,
            ["regions"] => pages::regions::page(view).await?,
            ["buckets", name, "download"] => {
                return pages::buckets::download(view, name)
                    .await
                    .map(Handled::Complete);
            }
            _ => Box::pin(api_page(view, path)).await?,
        };
        Ok(Handled::Page(page))
    }

    /// Shows a redrive form again, with its input and the error.
    async fn form_with_error(
        &self,
        view: &View<'_>,
        path: &[&str],
        error: PageError,
    ) -> Result<Handled, PageError> {
        let page = match *path {
            ["queues", name, "messages", at] => {
                pages::message::page(view, name, at, Some(&error)).await?
            }
            ["dead-letters", name] => pages::dead_letters::page(view, name, Some(&error)).await?,
            _ => return Err(error),
        };
        Ok(Handled::Complete(layout::render_page(
            view,
            error.status,
            page,
            self.bar(view),
        )))
    }

    fn bar(&self, view: &View<'_>) -> Option<FindingCounts> {
        let last = self.bar.lock().unwrap_or_else(PoisonError::into_inner);
        let (.., bar) = last.as_ref().filter(|(who, account, _)| {
            *who == view.request.who && *account == view.scope.account
        })?;
        (bar.at_ms + FINDING_COUNTS_AGE_MS_MAX > view.now_ms).then_some(*bar)
    }

    fn error_page(&self, view: &View<'_>, error: &PageError) -> PageResponse {
        let heading = match error.status {
            404 => "Not found",
            403 => "Access denied",
            _ => "Request failed",
        };
        let is_silence = error.is_unavailable();
        let page = Page {
            title: heading.to_owned(),
            section: "-",
            commands: if is_silence {
                vec![view.command(&["cluster", "status"])]
            } else {
                Vec::new()
            },
            is_live: is_silence,
            body: html! {
                h1 data-refused { (heading) }
                p { (words::capital(&words::truncate_line(error.why.trim_end_matches('.'), 1_000))) "." }
                @if let (404, Some(name)) = (error.status, segments(&view.request.path).get(1)) {
                    p { a href=(view.link(&["search"], &[("q", name)])) { "Search for " bdi { (name) } } ", or switch to another region at the top of the page." }
                }
                @if is_silence { p { "This page retries every few seconds. See " a href=(view.link(&["nodes"], &[])) { "Nodes" } " to find out which nodes are unreachable." } }
            },
        };
        layout::render_page(view, error.status, page, self.bar(view))
    }
}

/// The pages that need the permissions of AWS's actions.
async fn api_page(view: &View<'_>, path: &[&str]) -> Result<Page, PageError> {
    match *path {
        ["queues", name, "settings"] => pages::settings::queue(view, name).await,
        ["topics", name, "settings"] => pages::settings::topic(view, name).await,
        ["topics", name, "subscriptions"] => pages::subscriptions::page(view, name).await,
        ["streams", name, "settings"] => pages::settings::stream(view, name).await,
        ["functions", name, "settings"] => pages::settings::function(view, name).await,
        ["buckets"] => pages::buckets::all(view).await,
        ["buckets", name] => pages::buckets::one(view, name).await,
        ["buckets", name, "object"] => pages::buckets::object(view, name).await,
        ["buckets", name, "settings"] => pages::buckets::settings(view, name).await,
        ["logs"] => pages::logs::all(view).await,
        ["logs", name] => pages::logs::events(view, name).await,
        ["logs", name, "streams"] => pages::logs::streams(view, name).await,
        ["logs", name, "settings"] => pages::logs::settings(view, name).await,
        ["rules"] => pages::rules::all(view).await,
        ["rules", name] => pages::rules::one(view, name).await,
        ["schedules"] => pages::schedules::all(view).await,
        ["schedules", name] => pages::schedules::one(view, name).await,
        ["pipes"] => pages::pipes::all(view).await,
        ["pipes", name] => pages::pipes::one(view, name).await,
        ["tables"] => pages::tables::all(view).await,
        ["tables", name] => pages::tables::one(view, name).await,
        ["tables", name, "items"] => pages::tables::items(view, name).await,
        ["api-destinations"] => pages::endpoints::destinations(view).await,
        ["api-destinations", name] => pages::endpoints::destination(view, name).await,
        ["remotes"] => pages::endpoints::remotes(view).await,
        ["remotes", name] => pages::endpoints::remote(view, name).await,
        ["stacks"] => pages::stacks::all(view).await,
        ["stacks", name] => pages::stacks::one(view, name).await,
        ["stacks", name, "events"] => pages::stacks::events(view, name).await,
        ["stacks", name, "template"] => pages::stacks::template(view, name).await,
        ["users"] => pages::identities::all(view, USER).await,
        ["users", name] => pages::identities::one(view, USER, name).await,
        ["groups"] => pages::identities::all(view, GROUP).await,
        ["groups", name] => pages::identities::one(view, GROUP, name).await,
        ["roles"] => pages::identities::all(view, ROLE).await,
        ["roles", name] => pages::identities::one(view, ROLE, name).await,
        ["policies"] => pages::identities::policies(view).await,
        ["policies", name] => pages::identities::policy(view, name).await,
        _ => Err(no_such_page()),
    }
}

/// Executes a form and returns the redirect URL.
async fn change(view: &View<'_>, path: &[&str], sent: &[u8]) -> Result<String, PageError> {
    let form = Parameters::parse(sent);
    if !forms::is_embedded(path, form.get("do").unwrap_or_default()) {
        return Err(no_such_page());
    }
    match *path {
        ["queues", name, "messages", at] => pages::message::change(view, name, at).await,
        ["dead-letters", name] => pages::dead_letters::change(view, name).await,
        ["delivery", name] => pages::delivery::change(view, name, &form).await,
        ["functions", name] => pages::functions::change(view, name, &form).await,
        _ => Err(no_such_page()),
    }
}

fn no_such_page() -> PageError {
    PageError {
        status: 404,
        why: "This page does not exist".to_owned(),
    }
}

/// The result of routing a request.
enum Handled {
    Page(Page),
    /// A response that needs no further rendering.
    Complete(PageResponse),
    /// A change was made; redirect to this URL.
    Changed(String),
}
