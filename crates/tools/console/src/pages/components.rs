//! Components that several pages share.

use maud::{Html, html};

use crate::documents::PageError;
use crate::view::View;
use crate::words;

/// A count, or a placeholder if its partition's leader did not respond.
pub(crate) fn count_or_unknown(value: Option<u64>) -> Html {
    html! {
        @match value {
            Some(value) => { (words::count(value)) }
            None => { abbr title="Unknown because a partition leader is not responding. See the Nodes page." { "?" } }
        }
    }
}

/// An age, if there is one.
pub(crate) fn age(ms: Option<u64>) -> Html {
    html! { @match ms { Some(ms) => { (words::age(ms)) } None => { span.soft { "–" } } } }
}

/// A large number with its label.
pub(crate) fn tile(name: &str, value: &Html, more: &Html) -> Html {
    html! { div.tile { dt { (name) } dd { (value) } dd.soft { (more) } } }
}

/// The error that replaces a section that failed to load.
pub(crate) fn section_error(what: &str, error: &PageError) -> Html {
    html! { p.refused { strong { (what) " could not be loaded: " } (error.why) } }
}

/// The links to the pages of a long list. `page` begins at 1.
pub(crate) fn pager(
    view: &View<'_>,
    path: &[&str],
    query: &[(&str, &str)],
    (page, pages): (usize, usize),
) -> Html {
    let link = |page: usize| {
        let page = page.to_string();
        let mut query = query.to_vec();
        query.push(("page", &page));
        view.link(path, &query)
    };
    html! {
        @if pages > 1 {
            nav.pager aria-label="Pagination" {
                @if page > 1 { a rel="prev" href=(link(page - 1)) { "← Previous" } }
                span { "Page " (words::count(page as u64)) " of " (words::count(pages as u64)) }
                @if page < pages { a rel="next" href=(link(page + 1)) { "Next →" } }
            }
        }
    }
}

/// The header of a sortable column.
pub(crate) fn sort_header(name: &str, link: &str, is_it: bool) -> Html {
    html! {
        th.number aria-sort=[is_it.then_some("descending")] {
            a href=(link) { (name) @if is_it { span aria-hidden="true" { " ↓" } } }
        }
    }
}

/// Reports that data from the server's topology cache is old or incomplete.
pub(crate) fn freshness(view: &View<'_>, at_ms: u64, is_incomplete: bool) -> Html {
    let age_ms = view.now_ms.saturating_sub(at_ms);
    html! {
        div {
            @if is_incomplete { p.stale { "This page may be incomplete: a partition is unavailable, or a service has too many resources." } }
            @if age_ms > 5_000 { p.soft { "Updated " (words::age(age_ms)) " ago." } }
        }
    }
}
