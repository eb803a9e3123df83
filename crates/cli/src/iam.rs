//! `levada iam`: explains authorization decisions. Users and policies are managed with AWS's own tools.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use levada_admin_model::auth::{self, Explanation};
use serde_json::{Value, json};

use crate::cluster::{CommonArgs, align};
use crate::display::print;
use crate::document::parse;
use crate::error::Error;

/// The subcommands for permissions.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// Check whether a user or role is allowed to perform an action, and show the result of each
    /// policy.
    #[command(after_help = "\
Examples:
  levada iam explain shop sqs:SendMessage arn:aws:sqs:us-east-1:000000000000:orders
  levada iam explain role/reader kinesis:GetRecords arn:aws:kinesis:us-east-1:000000000000:stream/clicks
  levada iam explain arn:aws:iam::111122223333:root sqs:ReceiveMessage arn:aws:sqs:us-east-1:000000000000:orders")]
    Explain(Explain),
    /// Register an OpenID Connect identity provider, so that people and workloads such as
    /// Kubernetes pods can assume roles without access keys.
    #[command(after_help = "\
Examples:
  levada iam issuer https://kubernetes.default.svc.cluster.local
  levada iam issuer https://id.example.com --audience levada
  levada iam issuer https://offline.example.com --keys jwks.json")]
    Issuer(Issuer),
}

/// Who signs tokens, and by which keys.
#[derive(Args)]
pub(crate) struct Issuer {
    /// Issuer URL of the identity provider, as in the `iss` claim of its tokens.
    url: String,
    /// JSON Web Key Set (JWKS) file with the provider's public keys. Run the command again when they
    /// change. Without this option, nodes download and refresh the keys.
    #[arg(long, value_name = "FILE")]
    keys: Option<PathBuf>,
    /// Accepted client ID (the `azp` claim, or else `aud`). Can be repeated.
    #[arg(long, value_name = "NAME", default_value = "sts.amazonaws.com")]
    audience: Vec<String>,
    #[command(flatten)]
    common: CommonArgs,
}

/// Who wants to do what, and to what.
#[derive(Args)]
pub(crate) struct Explain {
    /// Principal to check: a user name, role/NAME, root, or an ARN.
    #[arg(value_name = "PRINCIPAL")]
    who: String,
    /// IAM action to check, such as sqs:SendMessage.
    action: String,
    /// ARN of the resource to check, or `*`.
    #[arg(default_value = "*")]
    resource: String,
    #[command(flatten)]
    common: CommonArgs,
}

/// Runs the command.
pub(crate) async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Explain(explain_args) => explain(explain_args).await,
        Command::Issuer(issuer) => trust(issuer).await,
    }
}

async fn trust(issuer: Issuer) -> Result<(), Error> {
    let keys = issuer.keys.as_ref().map(|path| {
        levada_types::read_text(path)
            .map_err(|e| Error::Message(format!("{}: {e}", path.display())))
    });
    let keys = keys.transpose()?;
    let client = issuer.common.node.client().await?;
    let input = json!({ "url": issuer.url, "keys": keys, "audiences": issuer.audience });
    let response = client.admin::<Value>("auth/issuer", &input).await?;
    if issuer.common.json {
        return Ok(print(&format!("{response}\n"))?);
    }
    let auth::Issuer { arn } = parse(&response)?;
    Ok(print(&format!(
        "{arn}\nnext: add this ARN as Principal.Federated to a role's trust policy\n"
    ))?)
}

async fn explain(explain_args: Explain) -> Result<(), Error> {
    let Explain {
        who,
        action,
        resource,
        common,
    } = explain_args;
    let client = common.node.client().await?;
    let question = json!({ "who": who, "action": action, "resource": resource });
    let response = client.admin::<Value>("iam/explain", &question).await?;
    if common.json {
        return Ok(print(&format!("{response}\n"))?);
    }
    let explanation: Explanation = parse(&response)?;
    let who = explanation.principal;
    let mut out = match explanation.denial {
        None => format!("{who} is allowed\n"),
        Some(why) => format!("{who} is denied, {why}\n"),
    };
    let policies = explanation.policies.into_iter();
    let rows: Vec<Vec<String>> = policies
        .map(|one| {
            // The JSON value is unchanged because scripts match on it.
            let label = match one.policy.as_str() {
                "that of the resource" => "resource policy",
                name => name,
            };
            vec![format!("  {label}"), one.result]
        })
        .collect();
    align(&mut out, &rows);
    Ok(print(&out)?)
}
