//! The console's forms, by service. The URL of a form is that of a list or a resource, with `?do=ACTION`.

mod bucket;
mod function;
mod identity;
mod log_group;
mod message;
mod pipe;
mod policy;
mod queue;
mod routes;
mod rule;
mod schedule;
mod stack;
mod stream;
mod subscription;
mod tags;
mod topic;
mod trace;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use levada_admin_model::routes::Switch;
use maud::html;

use crate::documents::PageError;
use crate::form::{Form, FormResult, Outcome, Stop};
use crate::layout::Page;
use crate::navigation;
use crate::request::Parameters;
use crate::resources::iam::{GROUP, ROLE, USER};
use crate::resources::tags::Taggable;
use crate::view::View;

/// The response to a request for a form.
pub(crate) enum Response {
    Page(u16, Page),
    Redirect(String),
}

/// Runs a form for the resource with this name, which is empty for the form of a list.
type Handler = for<'f> fn(&'f mut Form<'_>, &'f str) -> BoxFuture<'f, FormResult>;

/// The forms that have a page of their own, by path and action. `*` stands for a name.
#[rustfmt::skip]
const FORMS: &[(&str, &str, Handler)] = &[
    ("queues", "create", |form, _| queue::create(form).boxed()),
    ("topics", "create", |form, _| topic::create(form).boxed()),
    ("streams", "create", |form, _| stream::create(form).boxed()),
    ("buckets", "create", |form, _| bucket::create(form).boxed()),
    ("logs", "create", |form, _| log_group::create(form).boxed()),
    ("rules", "create", |form, _| rule::create(form).boxed()),
    ("rules", "send", |form, _| rule::send_event(form).boxed()),
    ("schedules", "create", |form, _| schedule::create(form).boxed()),
    ("pipes", "create", |form, _| pipe::create(form).boxed()),
    ("traces", "sample", |form, _| trace::sample(form).boxed()),
    ("users", "create", |form, _| identity::create(form, USER).boxed()),
    ("groups", "create", |form, _| identity::create(form, GROUP).boxed()),
    ("roles", "create", |form, _| identity::create(form, ROLE).boxed()),
    ("policies", "create", |form, _| policy::create(form).boxed()),
    ("queues/*", "edit", |form, name| queue::edit(form, name).boxed()),
    ("queues/*", "tags", |form, name| tags::edit(form, Taggable::Queue, "queues", name).boxed()),
    ("queues/*", "send", |form, name| message::send(form, name).boxed()),
    ("queues/*", "release", |form, name| message::release(form, name, false).boxed()),
    ("queues/*", "release-group", |form, name| message::release(form, name, true).boxed()),
    ("queues/*", "purge", |form, name| queue::purge(form, name).boxed()),
    ("queues/*", "delete", |form, name| queue::delete(form, name).boxed()),
    ("topics/*", "edit", |form, name| topic::edit(form, name).boxed()),
    ("topics/*", "tags", |form, name| tags::edit(form, Taggable::Topic, "topics", name).boxed()),
    ("topics/*", "publish", |form, name| message::publish(form, name).boxed()),
    ("topics/*", "delete", |form, name| topic::delete(form, name).boxed()),
    ("topics/*", "subscribe", |form, name| subscription::create(form, name).boxed()),
    ("topics/*", "confirm", |form, name| subscription::confirm(form, name).boxed()),
    ("topics/*", "edit-subscription", |form, name| subscription::edit(form, name).boxed()),
    ("topics/*", "unsubscribe", |form, name| subscription::delete(form, name).boxed()),
    ("streams/*", "edit", |form, name| stream::edit(form, name).boxed()),
    ("streams/*", "tags", |form, name| tags::edit(form, Taggable::Stream, "streams", name).boxed()),
    ("streams/*", "put", |form, name| stream::put_record(form, name).boxed()),
    ("streams/*", "delete", |form, name| stream::delete(form, name).boxed()),
    ("functions/*", "invoke", |form, name| function::invoke(form, name).boxed()),
    ("functions/*", "edit", |form, name| function::edit(form, name).boxed()),
    ("functions/*", "delete", |form, name| function::delete(form, name).boxed()),
    ("buckets/*", "upload", |form, name| bucket::upload(form, name).boxed()),
    ("buckets/*", "edit", |form, name| bucket::edit_policy(form, name).boxed()),
    ("buckets/*", "delete-object", |form, name| bucket::delete_object(form, name).boxed()),
    ("buckets/*", "delete", |form, name| bucket::delete(form, name).boxed()),
    ("logs/*", "edit", |form, name| log_group::edit(form, name).boxed()),
    ("logs/*", "delete", |form, name| log_group::delete(form, name).boxed()),
    ("rules/*", "edit", |form, name| rule::edit(form, name).boxed()),
    ("rules/*", "add-target", |form, name| rule::add_target(form, name).boxed()),
    ("rules/*", "remove-target", |form, name| rule::remove_target(form, name).boxed()),
    ("rules/*", "delete", |form, name| rule::delete(form, name).boxed()),
    ("schedules/*", "pause", |form, name| schedule::set_state(form, name, false).boxed()),
    ("schedules/*", "resume", |form, name| schedule::set_state(form, name, true).boxed()),
    ("schedules/*", "delete", |form, name| schedule::delete(form, name).boxed()),
    ("pipes/*", "pause", |form, name| pipe::set_state(form, name, false).boxed()),
    ("pipes/*", "resume", |form, name| pipe::set_state(form, name, true).boxed()),
    ("pipes/*", "delete", |form, name| pipe::delete(form, name).boxed()),
    ("stacks/*", "delete", |form, name| stack::delete(form, name).boxed()),
    ("policies/*", "edit", |form, name| policy::edit(form, name).boxed()),
    ("policies/*", "delete", |form, name| policy::delete(form, name).boxed()),
    ("roles/*", "trust", |form, name| identity::edit_trust(form, name).boxed()),
    ("users/*", "create-key", |form, name| identity::create_key(form, name).boxed()),
    ("users/*", "activate-key", |form, name| identity::set_key_status(form, name, true).boxed()),
    ("users/*", "deactivate-key", |form, name| identity::set_key_status(form, name, false).boxed()),
    ("users/*", "delete-key", |form, name| identity::delete_key(form, name).boxed()),
    ("users/*", "join", |form, name| identity::join_group(form, name).boxed()),
    ("users/*", "leave", |form, name| identity::leave_group(form, name).boxed()),
    ("users/*", "attach", |form, name| policy::attach(form, USER, name).boxed()),
    ("users/*", "detach", |form, name| policy::detach(form, USER, name).boxed()),
    ("users/*", "add-policy", |form, name| policy::add_inline(form, USER, name).boxed()),
    ("users/*", "grant-console", |form, name| policy::grant_console(form, USER, name).boxed()),
    ("users/*", "edit-policy", |form, name| policy::edit_inline(form, USER, name).boxed()),
    ("users/*", "delete-policy", |form, name| policy::delete_inline(form, USER, name).boxed()),
    ("users/*", "delete", |form, name| identity::delete(form, USER, name).boxed()),
    ("groups/*", "attach", |form, name| policy::attach(form, GROUP, name).boxed()),
    ("groups/*", "detach", |form, name| policy::detach(form, GROUP, name).boxed()),
    ("groups/*", "add-policy", |form, name| policy::add_inline(form, GROUP, name).boxed()),
    ("groups/*", "grant-console", |form, name| policy::grant_console(form, GROUP, name).boxed()),
    ("groups/*", "edit-policy", |form, name| policy::edit_inline(form, GROUP, name).boxed()),
    ("groups/*", "delete-policy", |form, name| policy::delete_inline(form, GROUP, name).boxed()),
    ("groups/*", "delete", |form, name| identity::delete(form, GROUP, name).boxed()),
    ("roles/*", "attach", |form, name| policy::attach(form, ROLE, name).boxed()),
    ("roles/*", "detach", |form, name| policy::detach(form, ROLE, name).boxed()),
    ("roles/*", "add-policy", |form, name| policy::add_inline(form, ROLE, name).boxed()),
    ("roles/*", "grant-console", |form, name| policy::grant_console(form, ROLE, name).boxed()),
    ("roles/*", "edit-policy", |form, name| policy::edit_inline(form, ROLE, name).boxed()),
    ("roles/*", "delete-policy", |form, name| policy::delete_inline(form, ROLE, name).boxed()),
    ("roles/*", "delete", |form, name| identity::delete(form, ROLE, name).boxed()),
    ("tables/*", "pause", |form, name| routes::switch(form, "tables", name, Switch::Pause).boxed()),
    ("tables/*", "resume", |form, name| routes::switch(form, "tables", name, Switch::Resume).boxed()),
    ("tables/*", "delete", |form, name| routes::delete_table(form, name).boxed()),
    ("api-destinations/*", "pause", |form, name| routes::switch(form, "api-destinations", name, Switch::Pause).boxed()),
    ("api-destinations/*", "resume", |form, name| routes::switch(form, "api-destinations", name, Switch::Resume).boxed()),
    ("api-destinations/*", "delete", |form, name| routes::delete_destination(form, name).boxed()),
    ("remotes/*", "pause", |form, name| routes::switch(form, "remotes", name, Switch::Pause).boxed()),
    ("remotes/*", "resume", |form, name| routes::switch(form, "remotes", name, Switch::Resume).boxed()),
    ("remotes/*", "delete", |form, name| routes::delete_remote(form, name).boxed()),
];

/// The forms that are part of another page, which handles them.
const EMBEDDED_FORMS: &[(&str, &str)] = &[
    ("queues/*/messages/*", "send"),
    ("queues/*/messages/*", "edited"),
    ("queues/*/messages/*", "delete"),
    ("dead-letters/*", "all"),
    ("dead-letters/*", "cancel"),
    ("dead-letters/*", "some"),
    ("dead-letters/*", "delete"),
    ("delivery/*", "flush"),
    ("functions/*", "pause"),
    ("functions/*", "resume"),
];

/// The path and action of every form that the console accepts. In a path, `*` stands for a name.
pub fn all() -> impl Iterator<Item = (&'static str, &'static str)> {
    let own = FORMS.iter().map(|(path, action, _)| (*path, *action));
    own.chain(EMBEDDED_FORMS.iter().copied())
}

/// Whether a page handles this form.
pub(crate) fn is_embedded(path: &[&str], action: &str) -> bool {
    EMBEDDED_FORMS
        .iter()
        .any(|(pattern, known)| *known == action && matches(pattern, path))
}

fn matches(pattern: &str, path: &[&str]) -> bool {
    let parts = pattern.split('/');
    parts.clone().count() == path.len()
        && parts
            .zip(path)
            .all(|(part, segment)| part == "*" || part == *segment)
}

/// Displays or submits a form. Returns `None` if the request is not for one of these forms.
pub(crate) async fn handle(view: &View<'_>, path: &[&str]) -> Option<Result<Response, PageError>> {
    let (list, name) = match *path {
        [list] => (list, None),
        [list, name] => (list, Some(name)),
        _ => return None,
    };
    let input = view.request.form.as_deref().map(Parameters::parse);
    let action = input
        .as_ref()
        .and_then(|input| input.get("do"))
        .or(view.query.get("do"))?;
    let (_, _, handler) = FORMS
        .iter()
        .find(|(pattern, known, _)| *known == action && matches(pattern, path))?;
    let mut form = Form::new(
        view,
        input.as_ref(),
        view.link(path, &navigation::qualifiers(view)),
    );
    let (status, content) = match handler(&mut form, name.unwrap_or_default()).await {
        Ok(Outcome::Redirect(location)) => return Some(Ok(Response::Redirect(location))),
        Ok(Outcome::Repeatable(result)) => (200, html! { (result) (form.render()) }),
        Ok(Outcome::Final(result)) => (200, result),
        Err(Stop::Display) => (if input.is_some() { 400 } else { 200 }, form.render()),
        Err(Stop::Failed(error)) if form.is_declared() => {
            (error.status, form.render_failure(&error))
        }
        Err(Stop::Failed(error)) => return Some(Err(error)),
    };
    let page = Page {
        title: form.heading().to_owned(),
        section: navigation::section_of(list),
        commands: Vec::new(),
        is_live: false,
        body: html! { div.narrow { (navigation::breadcrumbs(view, list, name)) h1 { (form.heading()) } (content) } },
    };
    Some(Ok(Response::Page(status, page)))
}
