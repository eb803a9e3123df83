//! The actions of IAM, over what `identity` keeps. One function reads and one changes: each is run on the catalog as it is, and a
//! change again when somebody else was faster.

mod accounts;
mod changes;
mod reads;
mod shown;
mod simulate;

use levada_identity::{Actor, Transaction};
use levada_wire::iam::Request;
use levada_wire::protocol::Answer;

use crate::access::Asked;
use crate::caller::Caller;
use crate::clock;
use crate::failure::Failure;
use crate::front::Gateway;

/// What an action must know beside its request.
pub(crate) struct Asker<'a> {
    /// Of ARNs: `aws`, or what the region has.
    partition: &'a str,
    /// The caller's own user, whom requests without a name are about.
    user: Option<&'a str>,
}

/// Answers a request.
pub(crate) async fn call(
    gateway: &Gateway,
    caller: &Caller,
    request: &Request,
) -> Result<Answer, Failure> {
    let identity = gateway.identity()?;
    let asker = Asker {
        partition: caller.region.partition(),
        user: caller
            .principal()
            .and_then(|principal| match &principal.actor {
                Actor::User { name, .. } => Some(name.as_str()),
                _ => None,
            }),
    };
    let (account, now_ms) = (caller.account, clock::now_ms());
    let resource = resource(&asker, caller, request);
    let asked = Asked {
        action: &format!("iam:{}", request.action.name()),
        resource: &resource,
        owner: account,
        keys: &[],
        tags: None,
    };
    gateway.access.permit(caller, asked)?;
    let answered = if is_reading(request.action.name()) {
        let read = |transaction: &Transaction<'_>| reads::answer(transaction, &asker, request);
        identity.read(account, now_ms, read).await
    } else {
        let change =
            |transaction: &mut Transaction<'_>| changes::answer(transaction, &asker, request);
        identity.change(account, now_ms, change).await
    };
    Ok(answered?)
}

/// What a request is about, as policies name it.
fn resource(asker: &Asker<'_>, caller: &Caller, request: &Request) -> String {
    if let Some(policy) = request
        .opt("PolicyArn")
        .filter(|_| request.opt("UserName").is_none())
    {
        return policy.to_owned();
    }
    let named_whole = request
        .opt("OpenIDConnectProviderArn")
        .or_else(|| request.opt("PolicySourceArn"));
    if let Some(named) = named_whole {
        return named.to_owned();
    }
    let path = request.opt("Path").unwrap_or("/");
    let named = |(member, kind): (&str, &'static str)| Some((kind, request.opt(member)?));
    let own = || Some(("user", asker.user?));
    let found = [
        ("UserName", "user"),
        ("RoleName", "role"),
        ("GroupName", "group"),
        ("PolicyName", "policy"),
        ("InstanceProfileName", "instance-profile"),
    ];
    match found.into_iter().find_map(named).or_else(own) {
        Some((kind, name)) => shown::arn(asker.partition, caller.account, kind, path, name),
        None => "*".to_owned(),
    }
}

/// Whether an action changes nothing, by its name.
fn is_reading(action: &str) -> bool {
    ["Get", "List", "Simulate"]
        .iter()
        .any(|verb| action.starts_with(verb))
}
