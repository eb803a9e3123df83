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

type Handler<'f> = BoxFuture<'f, FormResult>;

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
    let mut form = Form::new(
        view,
        input.as_ref(),
        view.link(path, &navigation::qualifiers(view)),
    );
    let handler = match name {
        None => for_list(&mut form, list, action)?,
        Some(name) if routes::LISTS.contains(&list) => {
            routes::handler(&mut form, list, name, action)?
        }
        Some(name) => for_resource(&mut form, list, name, action)?,
    };
    let (status, content) = match handler.await {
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

fn for_list<'f>(form: &'f mut Form<'_>, list: &str, action: &str) -> Option<Handler<'f>> {
    Some(match (list, action) {
        ("queues", "create") => queue::create(form).boxed(),
        ("topics", "create") => topic::create(form).boxed(),
        ("streams", "create") => stream::create(form).boxed(),
        ("buckets", "create") => bucket::create(form).boxed(),
        ("logs", "create") => log_group::create(form).boxed(),
        ("rules", "create") => rule::create(form).boxed(),
        ("rules", "send") => rule::send_event(form).boxed(),
        ("schedules", "create") => schedule::create(form).boxed(),
        ("pipes", "create") => pipe::create(form).boxed(),
        ("traces", "sample") => trace::sample(form).boxed(),
        ("users", "create") => identity::create(form, USER).boxed(),
        ("groups", "create") => identity::create(form, GROUP).boxed(),
        ("roles", "create") => identity::create(form, ROLE).boxed(),
        ("policies", "create") => policy::create(form).boxed(),
        _ => return None,
    })
}

fn for_resource<'f>(
    form: &'f mut Form<'_>,
    list: &'f str,
    name: &'f str,
    action: &str,
) -> Option<Handler<'f>> {
    let identity_type = [USER, GROUP, ROLE]
        .into_iter()
        .find(|kind| kind.list == list);
    Some(match (list, action) {
        ("queues", "edit") => queue::edit(form, name).boxed(),
        ("queues", "tags") => tags::edit(form, Taggable::Queue, list, name).boxed(),
        ("queues", "send") => message::send(form, name).boxed(),
        ("queues", "release") => message::release(form, name, false).boxed(),
        ("queues", "release-group") => message::release(form, name, true).boxed(),
        ("queues", "purge") => queue::purge(form, name).boxed(),
        ("queues", "delete") => queue::delete(form, name).boxed(),
        ("topics", "edit") => topic::edit(form, name).boxed(),
        ("topics", "tags") => tags::edit(form, Taggable::Topic, list, name).boxed(),
        ("topics", "publish") => message::publish(form, name).boxed(),
        ("topics", "delete") => topic::delete(form, name).boxed(),
        ("topics", "subscribe") => subscription::create(form, name).boxed(),
        ("topics", "confirm") => subscription::confirm(form, name).boxed(),
        ("topics", "edit-subscription") => subscription::edit(form, name).boxed(),
        ("topics", "unsubscribe") => subscription::delete(form, name).boxed(),
        ("streams", "edit") => stream::edit(form, name).boxed(),
        ("streams", "tags") => tags::edit(form, Taggable::Stream, list, name).boxed(),
        ("streams", "put") => stream::put_record(form, name).boxed(),
        ("streams", "delete") => stream::delete(form, name).boxed(),
        ("functions", "invoke") => function::invoke(form, name).boxed(),
        ("functions", "edit") => function::edit(form, name).boxed(),
        ("functions", "delete") => function::delete(form, name).boxed(),
        ("buckets", "upload") => bucket::upload(form, name).boxed(),
        ("buckets", "edit") => bucket::edit_policy(form, name).boxed(),
        ("buckets", "delete-object") => bucket::delete_object(form, name).boxed(),
        ("buckets", "delete") => bucket::delete(form, name).boxed(),
        ("logs", "edit") => log_group::edit(form, name).boxed(),
        ("logs", "delete") => log_group::delete(form, name).boxed(),
        ("rules", "edit") => rule::edit(form, name).boxed(),
        ("rules", "add-target") => rule::add_target(form, name).boxed(),
        ("rules", "remove-target") => rule::remove_target(form, name).boxed(),
        ("rules", "delete") => rule::delete(form, name).boxed(),
        ("schedules", "pause") => schedule::set_state(form, name, false).boxed(),
        ("schedules", "resume") => schedule::set_state(form, name, true).boxed(),
        ("schedules", "delete") => schedule::delete(form, name).boxed(),
        ("pipes", "pause") => pipe::set_state(form, name, false).boxed(),
        ("pipes", "resume") => pipe::set_state(form, name, true).boxed(),
        ("pipes", "delete") => pipe::delete(form, name).boxed(),
        ("stacks", "delete") => stack::delete(form, name).boxed(),
        ("policies", "edit") => policy::edit(form, name).boxed(),
        ("policies", "delete") => policy::delete(form, name).boxed(),
        ("roles", "trust") => identity::edit_trust(form, name).boxed(),
        ("users", "create-key") => identity::create_key(form, name).boxed(),
        ("users", "activate-key") => identity::set_key_status(form, name, true).boxed(),
        ("users", "deactivate-key") => identity::set_key_status(form, name, false).boxed(),
        ("users", "delete-key") => identity::delete_key(form, name).boxed(),
        ("users", "join") => identity::join_group(form, name).boxed(),
        ("users", "leave") => identity::leave_group(form, name).boxed(),
        (_, "attach") => policy::attach(form, identity_type?, name).boxed(),
        (_, "detach") => policy::detach(form, identity_type?, name).boxed(),
        (_, "add-policy") => policy::add_inline(form, identity_type?, name).boxed(),
        (_, "grant-console") => policy::grant_console(form, identity_type?, name).boxed(),
        (_, "edit-policy") => policy::edit_inline(form, identity_type?, name).boxed(),
        (_, "delete-policy") => policy::delete_inline(form, identity_type?, name).boxed(),
        (_, "delete") => identity::delete(form, identity_type?, name).boxed(),
        _ => return None,
    })
}
