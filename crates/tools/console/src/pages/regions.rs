//! The regions in which the account has resources. The region switch embeds this list.

use std::collections::BTreeSet;

use maud::html;
use serde::Deserialize;
use serde_json::json;

use crate::documents::PageError;
use crate::layout::Page;
use crate::navigation::section_of;
use crate::request::{ROOT, in_path};
use crate::view::View;

#[derive(Deserialize)]
struct Regions {
    regions: BTreeSet<String>,
}

pub(crate) async fn page(view: &View<'_>) -> Result<Page, PageError> {
    let Regions { mut regions } = view.fetch("topology/regions", json!({})).await?;
    let (current, default) = (&view.scope, &view.request.scope);
    regions.extend([current.region.to_string(), default.region.to_string()]);
    let section = section_of(view.query.get("section").unwrap_or_default());
    let account = if current.account == default.account {
        String::new()
    } else {
        format!("&account={}", current.account)
    };
    let body = html! {
        h1 { "Regions in use" }
        ul.regions { @for region in &regions {
            li { a href={ (ROOT) "/" (section) "?region=" (in_path(region)) (account) } aria-current=[(region == current.region.as_str()).then_some("true")] { (region) } }
        } }
    };
    Ok(Page {
        title: "Regions in use".to_owned(),
        section: "regions",
        commands: Vec::new(),
        is_live: false,
        body,
    })
}
