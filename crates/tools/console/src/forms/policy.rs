//! Edits managed and inline IAM policies, and attaches them to identities.

use serde::Deserialize;

use super::identity::NAME;
use crate::api::{self, IAM, Params};
use crate::documents::PageError;
use crate::form::{Field, Form, FormResult};
use crate::notice::Notice;
use crate::resources::iam::{self, Entities, ITEMS_MAX, IdentityType};
use crate::resources::values;
use crate::view::View;

const DOCUMENT: Field = Field::json("document", "Policy document")
    .primary()
    .initial(
        r#"{
  "Version": "2012-10-17",
  "Statement": [{
    "Effect": "Allow",
    "Action": ["sqs:SendMessage"],
    "Resource": "arn:aws:sqs:*:*:orders"
  }]
}"#,
    );
/// Allows the admin operations that the console's pages read. In the operator's account, they would apply to all
/// accounts without the condition.
const CONSOLE_ACCESS: &str = r#"{
  "Version": "2012-10-17",
  "Statement": [{
    "Effect": "Allow",
    "Action": [
      "levada:*/list", "levada:*/show", "levada:*/peek", "levada:*/search",
      "levada:topics/failing", "levada:topics/try", "levada:functions/logs",
      "levada:topology/*", "levada:doctor", "levada:report", "levada:status"
    ],
    "Resource": "*",
    "Condition": {"StringEquals": {"aws:ResourceAccount": "${aws:PrincipalAccount}"}}
  }]
}"#;
/// IAM's limit on the versions of a managed policy.
const VERSIONS_MAX: usize = 5;

pub(super) async fn create(form: &mut Form<'_>) -> FormResult {
    form.title(
        "Create policy",
        "You can attach a managed policy to several users, groups and roles.",
    );
    let name = form.text(NAME);
    let document = form.text(DOCUMENT);
    form.submit()?;
    IAM.run(
        form.view,
        "CreatePolicy",
        Params::of("PolicyName", &name).with("PolicyDocument", &document),
    )
    .await?;
    form.redirect(&["policies", &name], Notice::CREATED)
}

/// The IDs of a policy's versions other than the default, oldest first.
async fn old_versions(view: &View<'_>, arn: &str) -> Result<Vec<String>, PageError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Response {
        versions: Vec<Version>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Version {
        version_id: String,
        is_default_version: bool,
    }
    let Response { versions } = IAM
        .call(view, "ListPolicyVersions", Params::of("PolicyArn", arn))
        .await?;
    let mut ids: Vec<String> = versions
        .into_iter()
        .filter(|version| !version.is_default_version)
        .map(|version| version.version_id)
        .collect();
    ids.sort_by_key(|id| id.trim_start_matches('v').parse::<u64>().ok());
    Ok(ids)
}

async fn delete_version(view: &View<'_>, arn: &str, id: &str) -> Result<(), PageError> {
    IAM.run(
        view,
        "DeletePolicyVersion",
        Params::of("PolicyArn", arn).with("VersionId", id),
    )
    .await
}

pub(super) async fn edit(form: &mut Form<'_>, name: &str) -> FormResult {
    let view = form.view;
    let arn = iam::policy_arn(view, name);
    form.edit("Edit policy", async {
        Ok(values([(
            DOCUMENT.name,
            iam::managed_policy(view, &arn).await?.1,
        )]))
    })
    .await?;
    let document = form.text(DOCUMENT.hint("Saving creates a new default version. If the policy has five versions, the oldest unused version is deleted."));
    form.submit()?;
    if form.is_modified(DOCUMENT.name) {
        let params = Params::of("PolicyArn", &arn)
            .with("PolicyDocument", &document)
            .with("SetAsDefault", "true");
        if let Err(error) = IAM.run(view, "CreatePolicyVersion", params.clone()).await {
            let old = old_versions(view, &arn).await.unwrap_or_default();
            if error.status != 409 || old.len() + 1 < VERSIONS_MAX {
                return Err(error.into());
            }
            delete_version(view, &arn, &old[0]).await?;
            IAM.run(view, "CreatePolicyVersion", params).await?;
        }
    }
    form.redirect_with(&["policies", name], &[("arn", &arn)], Notice::SAVED)
}

pub(super) async fn delete(form: &mut Form<'_>, name: &str) -> FormResult {
    let view = form.view;
    let arn = iam::policy_arn(view, name);
    form.destructive(
        "Delete policy",
        &format!(
            "This permanently deletes {name} and all of its versions. Detach the policy first."
        ),
    );
    form.confirm_name(name);
    form.submit()?;
    // An attached policy cannot be deleted, and must not lose its versions.
    if iam::managed_policy(view, &arn).await?.0.attachment_count == 0 {
        for id in old_versions(view, &arn).await? {
            delete_version(view, &arn, &id).await?;
        }
    }
    IAM.run(view, "DeletePolicy", Params::of("PolicyArn", &arn))
        .await?;
    form.redirect(&["policies"], Notice::DELETED)
}

pub(super) async fn attach(form: &mut Form<'_>, kind: IdentityType, name: &str) -> FormResult {
    let view = form.view;
    form.title("Attach policy", "");
    let policy = form.text(
        Field::text("policy", "Policy name or ARN")
            .primary()
            .hint("For example, AmazonSQSFullAccess or ReadOnlyAccess."),
    );
    let policies: Entities = IAM
        .call(view, "ListPolicies", Params::of("MaxItems", ITEMS_MAX))
        .await
        .unwrap_or_default();
    form.suggest(
        policies
            .items
            .iter()
            .map(|known| known.name.clone())
            .collect(),
    );
    form.submit()?;
    let matches: Vec<String> = policies
        .items
        .into_iter()
        .filter(|known| known.name.eq_ignore_ascii_case(&policy))
        .map(|known| known.arn)
        .collect();
    let arn = match matches.as_slice() {
        [arn] => arn.clone(),
        [] if policy.starts_with("arn:") => policy,
        [] => iam::arn(view, &format!("policy/{policy}")),
        _ => {
            return Err(form.reject(
                "policy",
                format!(
                    "Several policies have this name. Enter {}.",
                    matches.join(" or ")
                ),
            ));
        }
    };
    IAM.run(
        view,
        &kind.action("Attach", "Policy"),
        kind.named(name).with("PolicyArn", &arn),
    )
    .await?;
    form.redirect(&[kind.list, name], Notice::SAVED)
}

pub(super) async fn detach(form: &mut Form<'_>, kind: IdentityType, name: &str) -> FormResult {
    let view = form.view;
    let arn = view.item()?;
    form.destructive(
        "Detach policy",
        &format!("{arn} will no longer apply to {name}."),
    );
    form.submit()?;
    IAM.run(
        view,
        &kind.action("Detach", "Policy"),
        kind.named(name).with("PolicyArn", arn),
    )
    .await?;
    form.redirect(&[kind.list, name], Notice::SAVED)
}

pub(super) async fn add_inline(form: &mut Form<'_>, kind: IdentityType, name: &str) -> FormResult {
    form.title("Add inline policy", "");
    create_inline(form, kind, name, NAME, DOCUMENT).await
}

pub(super) async fn grant_console(
    form: &mut Form<'_>,
    kind: IdentityType,
    name: &str,
) -> FormResult {
    form.title("Grant console access", "This inline policy allows viewing the resources and messages of this account. In the operator account, remove its condition to include all accounts. Settings pages and changes also require the permissions of their AWS actions.");
    create_inline(
        form,
        kind,
        name,
        NAME.initial("ConsoleAccess"),
        DOCUMENT.initial(CONSOLE_ACCESS),
    )
    .await
}

async fn create_inline(
    form: &mut Form<'_>,
    kind: IdentityType,
    name: &str,
    policy: Field,
    document: Field,
) -> FormResult {
    let (policy, document) = (form.text(policy), form.text(document));
    form.submit()?;
    if api::if_exists(kind.inline_policy(form.view, name, &policy).await)?.is_some() {
        return Err(form.reject(NAME.name, "An inline policy with this name already exists."));
    }
    put_inline(form.view, kind, name, &policy, &document).await?;
    form.redirect(&[kind.list, name], Notice::SAVED)
}

async fn put_inline(
    view: &View<'_>,
    kind: IdentityType,
    name: &str,
    policy: &str,
    document: &str,
) -> Result<(), PageError> {
    let params = kind
        .named(name)
        .with("PolicyName", policy)
        .with("PolicyDocument", document);
    IAM.run(view, &kind.action("Put", "Policy"), params).await
}

pub(super) async fn edit_inline(form: &mut Form<'_>, kind: IdentityType, name: &str) -> FormResult {
    let view = form.view;
    let policy = view.item()?;
    let stored = async {
        Ok(values([(
            DOCUMENT.name,
            kind.inline_policy(view, name, policy).await?,
        )]))
    };
    form.edit(&format!("Inline policy {policy}"), stored)
        .await?;
    let document = form.text(DOCUMENT);
    form.submit()?;
    if form.is_modified(DOCUMENT.name) {
        put_inline(view, kind, name, policy, &document).await?;
    }
    form.redirect(&[kind.list, name], Notice::SAVED)
}

pub(super) async fn delete_inline(
    form: &mut Form<'_>,
    kind: IdentityType,
    name: &str,
) -> FormResult {
    let view = form.view;
    let policy = view.item()?;
    form.destructive(
        "Delete inline policy",
        &format!("This permanently deletes the policy {policy} of {name}."),
    );
    form.submit()?;
    IAM.run(
        view,
        &kind.action("Delete", "Policy"),
        kind.named(name).with("PolicyName", policy),
    )
    .await?;
    form.redirect(&[kind.list, name], Notice::SAVED)
}
