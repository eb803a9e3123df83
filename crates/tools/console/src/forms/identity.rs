//! Creates and deletes users, groups and roles, and manages access keys and group memberships.

use maud::html;
use serde::Deserialize;

use crate::api::{IAM, Params};
use crate::form::{Field, Form, FormResult, Outcome};
use crate::layout::copyable_command;
use crate::notice::Notice;
use crate::resources::iam::{Entities, IdentityType, ROLE, USER};
use crate::resources::values;

const TRUST: Field = Field::json("policy", "Trust policy")
    .primary()
    .hint("Specifies the principals that can assume the role.")
    .initial(
        r#"{
  "Version": "2012-10-17",
  "Statement": [{
    "Effect": "Allow",
    "Principal": {"Service": "lambda.amazonaws.com"},
    "Action": "sts:AssumeRole"
  }]
}"#,
    );
pub(super) const NAME: Field = Field::text("name", "Name")
    .required()
    .keywords(&["already exists", "policyName"])
    .hint("Use letters, digits and the characters + = , . @ _ -");

pub(super) async fn create(form: &mut Form<'_>, kind: IdentityType) -> FormResult {
    form.title(
        &format!("Create {}", kind.noun),
        &format!(
            "A new {} has no permissions. You add policies in the next step.",
            kind.noun
        ),
    );
    let name = form.text(NAME);
    let trust = if kind == ROLE {
        form.optional(TRUST)
    } else {
        None
    };
    form.submit()?;
    let params = kind
        .named(&name)
        .optional("AssumeRolePolicyDocument", trust.as_deref());
    IAM.run(form.view, &kind.action("Create", ""), params)
        .await?;
    form.redirect(&[kind.list, &name], Notice::CREATED)
}

pub(super) async fn delete(form: &mut Form<'_>, kind: IdentityType, name: &str) -> FormResult {
    let description = format!(
        "This permanently deletes {name}. Remove any policies, access keys and group memberships first."
    );
    form.destructive(&format!("Delete {}", kind.noun), &description);
    form.confirm_name(name);
    form.submit()?;
    IAM.run(form.view, &kind.action("Delete", ""), kind.named(name))
        .await?;
    form.redirect(&[kind.list], Notice::DELETED)
}

pub(super) async fn edit_trust(form: &mut Form<'_>, role: &str) -> FormResult {
    let view = form.view;
    let stored = async {
        Ok(values([(
            TRUST.name,
            ROLE.get(view, role).await?.assume_role_policy_document.0,
        )]))
    };
    form.edit("Edit trust policy", stored).await?;
    let policy = form.text(TRUST);
    form.submit()?;
    if form.is_modified(TRUST.name) {
        IAM.run(
            view,
            "UpdateAssumeRolePolicy",
            ROLE.named(role).with("PolicyDocument", &policy),
        )
        .await?;
    }
    form.redirect(&["roles", role], Notice::SAVED)
}

/// The secret appears only in the body of this response, which browsers do not cache.
pub(super) async fn create_key(form: &mut Form<'_>, user: &str) -> FormResult {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Response {
        access_key: Key,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Key {
        access_key_id: String,
        secret_access_key: String,
    }
    form.title(
        "Create access key",
        &format!("With an access key, {user} can call the API and sign in to the console."),
    );
    form.submit()?;
    let Response { access_key } = IAM
        .call(form.view, "CreateAccessKey", USER.named(user))
        .await?;
    Ok(Outcome::Final(html! {
        p.done role="status" { "The access key was created. Copy the secret now, because you cannot retrieve it later." }
        dl.facts.card {
            dt { "Access key ID" } dd { (copyable_command(&access_key.access_key_id)) }
            dt { "Secret access key" } dd { (copyable_command(&access_key.secret_access_key)) }
        }
        a.button.main href=(form.view.link(&["users", user], &[])) { "Done" }
    }))
}

pub(super) async fn set_key_status(form: &mut Form<'_>, user: &str, is_active: bool) -> FormResult {
    let view = form.view;
    let key = view.item()?;
    if is_active {
        form.title(
            "Activate access key",
            &format!("Requests that are signed with {key} will be accepted again."),
        );
    } else {
        form.destructive("Deactivate access key", &format!("Requests and console sessions that use {key} will fail until you activate the key again."));
    }
    form.submit()?;
    let params = USER
        .named(user)
        .with("AccessKeyId", key)
        .with("Status", if is_active { "Active" } else { "Inactive" });
    IAM.run(view, "UpdateAccessKey", params).await?;
    form.redirect(&["users", user], Notice::SAVED)
}

pub(super) async fn delete_key(form: &mut Form<'_>, user: &str) -> FormResult {
    let view = form.view;
    let key = view.item()?;
    form.destructive("Delete access key", &format!("This permanently deletes {key}. Requests and console sessions that use the key will fail."));
    form.submit()?;
    IAM.run(
        view,
        "DeleteAccessKey",
        USER.named(user).with("AccessKeyId", key),
    )
    .await?;
    form.redirect(&["users", user], Notice::SAVED)
}

pub(super) async fn join_group(form: &mut Form<'_>, user: &str) -> FormResult {
    form.title(
        "Add to group",
        &format!("{user} will receive the permissions of the group."),
    );
    let group = form.text(Field::text("group", "Group").primary());
    let groups: Entities = IAM
        .call(form.view, "ListGroups", Params::default())
        .await
        .unwrap_or_default();
    form.suggest(groups.items.into_iter().map(|group| group.name).collect());
    form.submit()?;
    IAM.run(
        form.view,
        "AddUserToGroup",
        USER.named(user).with("GroupName", &group),
    )
    .await?;
    form.redirect(&["users", user], Notice::SAVED)
}

pub(super) async fn leave_group(form: &mut Form<'_>, user: &str) -> FormResult {
    let view = form.view;
    let group = view.item()?;
    form.destructive(
        "Remove from group",
        &format!("The policies of {group} will no longer apply to {user}."),
    );
    form.submit()?;
    IAM.run(
        view,
        "RemoveUserFromGroup",
        USER.named(user).with("GroupName", group),
    )
    .await?;
    form.redirect(&["users", user], Notice::SAVED)
}
