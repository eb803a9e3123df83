//! The layout of all pages: navigation, finding counts, data age and the equivalent command.

use bytes::Bytes;
use maud::{DOCTYPE, Html, html};

use crate::assets::{FORMS, ICON, SCRIPT, STYLE};
use crate::notice::Notice;
use crate::request::{PageResponse, Viewer, in_path};
use crate::view::View;
use crate::{navigation, words};

pub(crate) const HTML: &str = "text/html; charset=utf-8";

/// A page's content, without the layout.
pub(crate) struct Page {
    /// The window title.
    pub(crate) title: String,
    /// The path of the section that it belongs to.
    pub(crate) section: &'static str,
    /// Commands that show the same data.
    pub(crate) commands: Vec<String>,
    /// Whether the page refreshes every few seconds.
    pub(crate) is_live: bool,
    pub(crate) body: Html,
}

/// The counts of problems and warnings that every page shows, and when they were computed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FindingCounts {
    pub(crate) at_ms: u64,
    pub(crate) problems: usize,
    pub(crate) warnings: usize,
}

/// Renders a page with its layout.
pub(crate) fn render_page(
    view: &View<'_>,
    status: u16,
    page: Page,
    bar: Option<FindingCounts>,
) -> PageResponse {
    let Page {
        title,
        section,
        commands,
        is_live,
        body,
    } = page;
    let search = view
        .query
        .get("q")
        .filter(|_| section == "search")
        .unwrap_or_default();
    let notice = view
        .query
        .get("notice")
        .and_then(Notice::find)
        .filter(|_| status == 200);
    let markup = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { (title) " · Levada" }
                link rel="icon" href=(ICON.address());
                link rel="stylesheet" href=(STYLE.address());
                script src=(SCRIPT.address()) defer {}
                script src=(FORMS.address()) defer {}
            }
            body data-live[is_live] data-at=(view.now_ms) {
                a.skip href="#main" { "Skip to main content" }
                header.top {
                    a.brand href=(view.link(&[], &[])) { img src=(ICON.address()) alt="" width="22" height="22"; "Levada" }
                    form.search role="search" action=(view.link(&["search"], &[])) {
                        (scope_inputs(view))
                        input type="search" name="q" value=(search) placeholder="Search by name or message ID  /" aria-label="Search resources by name, or messages by ID" autocomplete="off" spellcheck="false";
                    }
                    (navigation::scope_switch(view, section))
                    button.menu-button type="button" popovertarget="menu" { "Menu" }
                }
                (navigation::sidebar(view, section, &bar.map(finding_badges).unwrap_or_default()))
                main id="main" tabindex="-1" {
                    @if let Some(notice) = notice { p.done role="status" { (notice.text) } }
                    (stale(view))
                    (body)
                }
                footer {
                    @if !commands.is_empty() {
                        div.same {
                            span { "CLI equivalent" }
                            @for command in &commands { (copyable_command(command)) }
                        }
                    }
                    div.about {
                        span { "As of " (time(view.now_ms)) }
                        @if is_live { button type="button" data-pause hidden { "Pause" } }
                        span { "account " (view.scope.account) ", " (view.scope.region) }
                        @if view.may_change { span { "read-write" } } @else { span title="To allow changes from the console, set console.changes = true" { "read-only" } }
                        @if let Some(user) = view.user() {
                            span.user { bdi { (user) } }
                            form method="post" action="/console/sign-out" { (token(view)) button { "Sign out" } }
                        }
                    }
                }
            }
        }
    };
    html_response(status, markup)
}

fn finding_badges(bar: FindingCounts) -> Html {
    html! {
        @if bar.problems > 0 {
            " " span.pill.problem title=(words::of(bar.problems as u64, "problem", "problems")) { (bar.problems) span.unseen { " problems" } }
        } @else if bar.warnings > 0 {
            " " span.pill.warning title=(words::of(bar.warnings as u64, "warning", "warnings")) { (bar.warnings) span.unseen { " warnings" } }
        }
    }
}

fn stale(view: &View<'_>) -> Html {
    html! {
        @if let Some((at_ms, why)) = view.stale() {
            p.stale role="status" {
                strong { "Some data on this page is out of date." } " Last updated " (time(at_ms)) ", "
                (words::age(view.now_ms.saturating_sub(at_ms))) " ago: " (why) "."
            }
        }
    }
}

/// Hidden inputs that preserve the selected account and region.
pub(crate) fn scope_inputs(view: &View<'_>) -> Html {
    let own = &view.request.scope;
    html! {
        @if view.scope.account != own.account { input type="hidden" name="account" value=(view.scope.account); }
        @if view.scope.region != own.region { input type="hidden" name="region" value=(view.scope.region.as_str()); }
    }
}

/// The hidden input with the CSRF token.
pub(crate) fn token(view: &View<'_>) -> Html {
    html! { input type="hidden" name="token" value=(view.request.token); }
}

/// A machine-readable `time` element.
pub(crate) fn time(at_ms: u64) -> Html {
    html! { time datetime=(words::iso(at_ms)) { (words::time(at_ms)) } }
}

/// A command with a button that copies it.
pub(crate) fn copyable_command(command: &str) -> Html {
    html! {
        span.command { code { (command) } button type="button" data-copy hidden { "Copy" } }
    }
}

/// The placeholder for an empty list, with suggested commands.
pub(crate) fn empty(said: &str, commands: &[String]) -> Html {
    html! {
        div.empty {
            p { (said) }
            @for command in commands { (copyable_command(command)) }
        }
    }
}

/// The sign-in page.
pub(crate) fn sign_in(view: &View<'_>) -> PageResponse {
    let why = match &view.request.who {
        Viewer::Stranger(why) => why.as_deref(),
        _ => None,
    };
    let back = match &*view.request.path {
        "/sign-in" | "/sign-out" => "/console".to_owned(),
        path if view.request.query.is_empty() => format!("/console{path}"),
        path => format!("/console{path}?{}", view.request.query),
    };
    let sso_roles = view.request.sso_roles.as_deref();
    // The script requests the page again, which must not repeat the callback that listed the roles.
    let may_reload = why.is_none() && sso_roles.is_none_or(<[String]>::is_empty);
    let sso_link = |role: &str| {
        format!(
            "/console/sso?role={}&back={}",
            in_path(role),
            in_path(&back)
        )
    };
    let markup = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { "Sign in · Levada" }
                link rel="icon" href=(ICON.address());
                link rel="stylesheet" href=(STYLE.address());
                script src=(SCRIPT.address()) defer {}
            }
            body.door data-door[may_reload] {
                main id="main" {
                    h1 { img src=(ICON.address()) alt="" width="30" height="30"; "Levada" }
                    @if let Some(why) = why { p.refused role="alert" { (why) } }
                    @match sso_roles {
                        None => p { "Sign in with the access key of a user who has admin permissions on this cluster." },
                        Some([]) => p { a.button.main href=(sso_link("")) { "Use single sign-on" } },
                        Some(roles) => {
                            h2 { "Choose a role" }
                            ul { @for role in roles { li { a href=(sso_link(role)) { (role) } } } }
                        }
                    }
                    @if sso_roles.is_some() { p.soft { "Or sign in with an access key:" } }
                    form method="post" action="/console/sign-in" {
                        input type="hidden" name="back" value=(back);
                        label for="access_key" { "Access key ID" }
                        input id="access_key" name="access_key" autocomplete="username" spellcheck="false" required autofocus[sso_roles.is_none()];
                        label for="secret_key" { "Secret access key" }
                        input id="secret_key" name="secret_key" type="password" autocomplete="current-password" required;
                        label for="session_token" { "Session token (temporary credentials only)" }
                        input id="session_token" name="session_token" type="password" autocomplete="off";
                        button.main[sso_roles.is_none()] { "Sign in" }
                    }
                    p.soft { "The user needs a policy that allows " code { "levada:*" } ", or narrower actions such as " code { "levada:queues/*" } " for individual pages." }
                }
            }
        }
    };
    html_response(401, markup)
}

fn html_response(status: u16, markup: Html) -> PageResponse {
    PageResponse {
        status,
        content_type: HTML,
        body: Bytes::from(markup.into_string()),
        location: None,
        is_constant: false,
    }
}
