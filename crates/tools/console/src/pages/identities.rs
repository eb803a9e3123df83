//! IAM users, groups, roles and managed policies.

use maud::{Html, html};
use serde::Deserialize;

use super::header;
use crate::api::{IAM, Params};
use crate::documents::PageError;
use crate::layout::{Page, copyable_command, scope_inputs};
use crate::navigation::breadcrumbs;
use crate::resources::iam::{self, Entities, Entity, GROUP, ITEMS_MAX, IdentityType, USER};
use crate::view::View;
use crate::widgets::{
    button, document, item_action, link, pagination, section, table, text, timestamp,
};
use crate::words;

fn list_header(view: &View<'_>, list: &str, noun: &str) -> Html {
    html! {
        (header::list(view, list, "Users and roles", &format!("Create {noun}")))
        @if view.user().is_none() {
            p.stale { "Authentication is not enforced, so policies do not restrict access. To enforce them, run " code { "levada auth mode enforce" } "." }
        }
        nav.page-tabs aria-label="Tabs" {
            @for tab in ["users", "groups", "roles", "policies"] {
                a href=(view.link(&[tab], &[])) aria-current=[(tab == list).then_some("page")] { (words::capital(tab)) }
            }
        }
    }
}

fn entity_link(view: &View<'_>, list: &str, entity: &Entity) -> Html {
    let arn = if list == "policies" {
        entity.arn.as_str()
    } else {
        ""
    };
    link(
        &view.link(&[list, &entity.name], &[("arn", arn)]),
        &entity.name,
    )
}

pub(crate) async fn all(view: &View<'_>, kind: IdentityType) -> Result<Page, PageError> {
    let list: Entities = IAM
        .call(
            view,
            &kind.action("List", "s"),
            Params::default().optional("Marker", view.query.get("after")),
        )
        .await?;
    let rows = list.items.iter().map(|entity| {
        [
            entity_link(view, kind.list, entity),
            html! { code { (entity.arn) } },
            timestamp(&entity.create_date),
        ]
    });
    let body = html! {
        (list_header(view, kind.list, kind.noun))
        (table([kind.api, "ARN", "Created"], rows, &format!("This account has no {}.", kind.list)))
        (pagination(view, &[kind.list], &[], list.marker.as_deref()))
    };
    Ok(Page::new(
        &words::capital(kind.list),
        "users",
        view.aws(&["iam", &format!("list-{}", kind.list)]),
        body,
    ))
}

pub(crate) async fn one(
    view: &View<'_>,
    kind: IdentityType,
    name: &str,
) -> Result<Page, PageError> {
    let entity = kind.get(view, name).await?;
    let path = [kind.list, name];
    let permissions = permissions(view, kind, name).await;
    let details = if kind == USER {
        let (keys, groups) = (access_keys(view, name).await, groups(view, name).await);
        html! {
            (section("Access keys", &button(view, &path, "create-key", "Create access key"), keys))
            (section("Groups", &button(view, &path, "join", "Add to group"), groups))
        }
    } else if kind == GROUP {
        let members = members(view, name).await;
        section("Members", &html! {}, members)
    } else {
        section(
            "Trust policy",
            &button(view, &path, "trust", "Edit trust policy"),
            Ok(document(&entity.assume_role_policy_document.0)),
        )
    };
    let simulator = simulator(view, &path, &entity.arn).await;
    let actions = html! {
        (button(view, &path, "attach", "Attach policy"))
        (button(view, &path, "add-policy", "Add inline policy"))
        (button(view, &path, "grant-console", "Grant console access"))
    };
    let body = html! {
        (header::resource(view, kind.list, name, &html! { (kind.noun) }))
        dl.facts.card {
            dt { "ARN" } dd { (copyable_command(&entity.arn)) }
            dt { "Created" } dd { (timestamp(&entity.create_date)) }
            @if let Some(boundary) = &entity.permissions_boundary { dt { "Permissions boundary" } dd { (text(&boundary.permissions_boundary_arn)) } }
        }
        (section("Permissions", &actions, permissions))
        (details)
        (simulator)
    };
    Ok(Page::new(
        name,
        "users",
        view.aws(&[
            "iam",
            &format!("get-{}", kind.noun),
            &format!("--{}-name", kind.noun),
            name,
        ]),
        body,
    ))
}

async fn permissions(view: &View<'_>, kind: IdentityType, name: &str) -> Result<Html, PageError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct InlinePolicies {
        policy_names: Vec<String>,
    }
    let params = kind.named(name).with("MaxItems", ITEMS_MAX);
    let attached: Entities = IAM
        .call(
            view,
            &kind.action("ListAttached", "Policies"),
            params.clone(),
        )
        .await?;
    let inline: InlinePolicies = IAM
        .call(view, &kind.action("List", "Policies"), params)
        .await?;
    let path = [kind.list, name];
    let attached = attached.items.iter().map(|policy| {
        [
            entity_link(view, "policies", policy),
            text("Managed"),
            item_action(view, &path, "detach", &policy.arn, "Detach"),
        ]
    });
    let inline = inline.policy_names.iter().map(|policy| {
        [
            item_action(view, &path, "edit-policy", policy, policy),
            text("Inline"),
            item_action(view, &path, "delete-policy", policy, "Delete"),
        ]
    });
    Ok(table(
        ["Policy", "Type", ""],
        attached.chain(inline),
        "No policies.",
    ))
}

async fn access_keys(view: &View<'_>, user: &str) -> Result<Html, PageError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Keys {
        access_key_metadata: Vec<Key>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Key {
        access_key_id: String,
        status: String,
        create_date: String,
    }
    let keys: Keys = IAM.call(view, "ListAccessKeys", USER.named(user)).await?;
    let path = ["users", user];
    let rows = keys.access_key_metadata.iter().map(|key| {
        let (id, is_active) = (&key.access_key_id, key.status == "Active");
        let (action, label) = if is_active { ("deactivate-key", "Deactivate") } else { ("activate-key", "Activate") };
        [
            html! { code { (id) } },
            html! { span.badge.good[is_active] { (key.status.to_lowercase()) } },
            timestamp(&key.create_date),
            html! { (item_action(view, &path, action, id, label)) (item_action(view, &path, "delete-key", id, "Delete")) },
        ]
    });
    Ok(table(
        ["Access key ID", "Status", "Created", ""],
        rows,
        "No access keys.",
    ))
}

async fn groups(view: &View<'_>, user: &str) -> Result<Html, PageError> {
    let groups: Entities = IAM
        .call(view, "ListGroupsForUser", USER.named(user))
        .await?;
    let rows = groups.items.iter().map(|group| {
        [
            entity_link(view, "groups", group),
            item_action(view, &["users", user], "leave", &group.name, "Remove"),
        ]
    });
    Ok(table(["Group", ""], rows, "No groups."))
}

async fn members(view: &View<'_>, group: &str) -> Result<Html, PageError> {
    let users: Entities = IAM
        .call(
            view,
            "GetGroup",
            GROUP
                .named(group)
                .optional("Marker", view.query.get("after")),
        )
        .await?;
    let rows = users.items.iter().map(|user| {
        [
            entity_link(view, "users", user),
            item_action(view, &["users", &user.name], "leave", group, "Remove"),
        ]
    });
    Ok(html! {
        (table(["User", ""], rows, "No members. To add one, open the user's page."))
        (pagination(view, &["groups", group], &[], users.marker.as_deref()))
    })
}

async fn simulate(view: &View<'_>, params: Params) -> Html {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Simulation {
        evaluation_results: [Evaluation; 1],
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Evaluation {
        eval_decision: String,
    }
    match IAM
        .call::<Simulation>(view, "SimulatePrincipalPolicy", params)
        .await
    {
        Err(error) => html! { p.field-error role="alert" { bdi { (error.why) } } },
        Ok(simulation) => match simulation.evaluation_results[0].eval_decision.as_str() {
            "allowed" => html! { p.done role="status" { "Allowed." } },
            "explicitDeny" => {
                html! { p.reason role="status" { "Denied by an explicit Deny statement." } }
            }
            _ => {
                html! { p.reason role="status" { "Denied, because no policy allows this request." } }
            }
        },
    }
}

async fn simulator(view: &View<'_>, path: &[&str], arn: &str) -> Html {
    let (action, resource) = (view.query.get("permission"), view.query.get("resource"));
    let params = Params::of("PolicySourceArn", arn)
        .optional("ResourceArns.member.1", resource.map(str::trim));
    let result = match action {
        Some(action) => simulate(view, params.with("ActionNames.member.1", action.trim())).await,
        None => html! {},
    };
    html! {
        h2 id="check" { "Check a permission " small { "resource policies are not evaluated" } }
        form.actions action={ (view.link(path, &[])) "#check" } {
            (scope_inputs(view))
            label { span { "Action" } input name="permission" value=[action] placeholder="sqs:SendMessage" spellcheck="false" required; }
            label { span { "Resource ARN" } input name="resource" value=[resource] placeholder="*" size="44" spellcheck="false"; }
            button { "Check" }
        }
        (result)
    }
}

pub(crate) async fn policies(view: &View<'_>) -> Result<Page, PageError> {
    let owner = if view.query.get("owner") == Some("AWS") {
        "AWS"
    } else {
        "Local"
    };
    let list: Entities = IAM
        .call(
            view,
            "ListPolicies",
            Params::of("Scope", owner).optional("Marker", view.query.get("after")),
        )
        .await?;
    let rows = list.items.iter().map(|policy| {
        [
            entity_link(view, "policies", policy),
            text(&words::count(policy.attachment_count)),
        ]
    });
    let body = html! {
        (list_header(view, "policies", "policy"))
        nav.tabs aria-label="Policy type" {
            @for (value, label) in [("Local", "Customer managed"), ("AWS", "Built-in")] {
                a href=(view.link(&["policies"], &[("owner", value)])) aria-current=[(value == owner).then_some("true")] { (label) }
            }
        }
        (table(["Policy", "Attachments"], rows, "This account has no customer managed policies."))
        (pagination(view, &["policies"], &[("owner", owner)], list.marker.as_deref()))
    };
    Ok(Page::new(
        "Policies",
        "users",
        view.aws(&["iam", "list-policies", "--scope", owner]),
        body,
    ))
}

pub(crate) async fn policy(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let (policy, content) = iam::managed_policy(view, &iam::policy_arn(view, name)).await?;
    let is_built_in = policy.arn.split(':').nth(4) == Some("aws");
    let path = ["policies", name];
    let body = html! {
        (breadcrumbs(view, "policies", None))
        div.head {
            h1 { (policy.name) " " small { @if is_built_in { "built-in policy" } @else { "managed policy" } } }
            @if !is_built_in { div.toolbar { (button(view, &path, "edit", "Edit")) (button(view, &path, "delete", "Delete")) } }
        }
        dl.facts.card {
            dt { "ARN" } dd { (copyable_command(&policy.arn)) }
            dt { "Attachments" } dd { (policy.attachment_count) }
            dt { "Version" } dd { (policy.default_version_id) }
        }
        h2 { "Policy document" }
        (document(&content))
    };
    Ok(Page::new(
        name,
        "users",
        view.aws(&["iam", "get-policy", "--policy-arn", &policy.arn]),
        body,
    ))
}
