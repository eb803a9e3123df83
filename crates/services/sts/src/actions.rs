//! The STS actions. Any caller may request its own identity and session; a role is guarded by its trust policy.

use levada_host::{Context, Failure, oidc, tags};
use levada_identity::{
    Actor, Role, Session, SessionRequest, Transaction, WebToken, account_of_role,
    assume_role_unauthenticated, unverified_token,
};
use levada_policy::iam;
use levada_types::{AccountId, Timestamp};

use crate::shapes::{self, Request, Response};

/// The default lifetime of credentials from `GetSessionToken` and `GetFederationToken`.
const SESSION_SECS_DEFAULT: u32 = 43_200;
/// The longest lifetime of session credentials that an account's root requests.
const ROOT_SESSION_SECS_MAX: u32 = 3_600;
/// The length of an inline session policy at which `PackedPolicySize` is 100 percent.
const SESSION_POLICY_CHARS_MAX: usize = 2_048;

pub(crate) async fn execute(
    cx: Context<'_>,
    actor: &Actor,
    request: Request,
) -> Result<Response, Failure> {
    Ok(match request {
        Request::AssumeRole(input) => Response::AssumeRole(assume_role(cx, input).await?),
        Request::AssumeRoleWithWebIdentity(input) => {
            Response::AssumeRoleWithWebIdentity(assume_role_with_web_identity(cx, input).await?)
        }
        Request::GetAccessKeyInfo(input) => {
            Response::GetAccessKeyInfo(get_access_key_info(cx, input).await?)
        }
        Request::GetCallerIdentity(_) => {
            Response::GetCallerIdentity(get_caller_identity(cx, actor))
        }
        Request::GetFederationToken(input) => {
            Response::GetFederationToken(get_federation_token(cx, input).await?)
        }
        Request::GetSessionToken(input) => {
            Response::GetSessionToken(get_session_token(cx, actor, input).await?)
        }
    })
}

fn get_caller_identity(cx: Context<'_>, actor: &Actor) -> shapes::GetCallerIdentityResponse {
    cx.caller.mark_policy_evaluated();
    let account = cx.caller.account;
    shapes::GetCallerIdentityResponse {
        user_id: Some(actor.user_id(account)),
        account: Some(account.to_string()),
        arn: Some(actor.arn(cx.caller.region.partition(), account)),
    }
}

async fn get_access_key_info(
    cx: Context<'_>,
    input: shapes::GetAccessKeyInfoRequest,
) -> Result<shapes::GetAccessKeyInfoResponse, Failure> {
    cx.host.access.permit_iam(cx.caller, "GetAccessKeyInfo")?;
    cx.caller.mark_policy_evaluated();
    let owner = transact(cx, |tx| Ok(tx.account_of_key(&input.access_key_id))).await?;
    let account = Some(owner.unwrap_or(cx.caller.account).to_string());
    Ok(shapes::GetAccessKeyInfoResponse { account })
}

async fn get_session_token(
    cx: Context<'_>,
    actor: &Actor,
    input: shapes::GetSessionTokenRequest,
) -> Result<shapes::GetSessionTokenResponse, Failure> {
    cx.caller.mark_policy_evaluated();
    let secs = session_secs(cx, input.duration_seconds);
    let session = match cx.caller.principal() {
        Some(principal) => transact(cx, |tx| Ok(tx.session_token(principal, secs)?)).await?,
        None => unverified_session(cx, actor, secs),
    };
    let credentials = Some(credentials(session));
    Ok(shapes::GetSessionTokenResponse { credentials })
}

async fn get_federation_token(
    cx: Context<'_>,
    input: shapes::GetFederationTokenRequest,
) -> Result<shapes::GetFederationTokenResponse, Failure> {
    let (caller, access) = (cx.caller, &cx.host.access);
    let request = SessionRequest {
        session: &input.name,
        policy: input.policy.as_deref(),
        policy_arns: &policy_arns(input.policy_arns),
        tags: &record_session_tags(cx, input.tags),
        ..SessionRequest::default()
    };
    let actor = Actor::Federated {
        name: input.name.clone(),
    };
    let arn = actor.arn(caller.region.partition(), caller.account);
    access.permit_new(caller, "sts:GetFederationToken", &arn, "sts:TagSession")?;
    let secs = session_secs(cx, input.duration_seconds);
    let session = match caller.principal() {
        Some(user) => transact(cx, |tx| Ok(tx.federation_token(user, secs, request)?)).await?,
        None => unverified_session(cx, &actor, secs),
    };
    Ok(shapes::GetFederationTokenResponse {
        credentials: Some(credentials(session)),
        federated_user: Some(shapes::FederatedUser {
            federated_user_id: actor.user_id(caller.account),
            arn,
        }),
        packed_policy_size: packed_policy_size(request).or(Some(0)),
    })
}

async fn assume_role(
    cx: Context<'_>,
    input: shapes::AssumeRoleRequest,
) -> Result<shapes::AssumeRoleResponse, Failure> {
    let Context { host, caller, .. } = cx;
    let request = SessionRequest {
        role_arn: &input.role_arn,
        session: &input.role_session_name,
        secs: input.duration_seconds,
        policy: input.policy.as_deref(),
        policy_arns: &policy_arns(input.policy_arns),
        tags: &record_session_tags(cx, input.tags),
        transitive: &input.transitive_tag_keys.unwrap_or_default(),
        source_identity: input.source_identity.as_deref(),
        web_user: None,
    };
    let (role, account, mut session) = if let Some(principal) = caller.principal() {
        let context = trust_context(cx, request, input.external_id.as_deref());
        let partition = caller.region.partition();
        caller.mark_policy_evaluated();
        transact(cx, |tx| {
            Ok(tx.assume_role(principal, partition, &context, request)?)
        })
        .await?
    } else {
        let (identity, now_ms) = (host.identity(), host.now_ms());
        let (placeholder, account, session) =
            assume_role_unauthenticated(request, host.options.default_account, now_ms)?;
        let stored = identity.read_local(account, now_ms, |tx| tx.role(&placeholder.name));
        (stored.unwrap_or(placeholder), account, session)
    };
    let actor = role_session(role, request.session);
    if caller.principal().is_none() {
        session.token = unverified_token(account, &actor);
    }
    let inherited = || caller.principal()?.session_keys.get("aws:SourceIdentity");
    Ok(shapes::AssumeRoleResponse {
        credentials: Some(credentials(session)),
        assumed_role_user: Some(assumed_role_user(cx, account, &actor)),
        packed_policy_size: packed_policy_size(request),
        source_identity: input.source_identity.as_ref().or_else(inherited).cloned(),
    })
}

/// The condition keys of `AssumeRole`.
fn trust_context(
    cx: Context<'_>,
    request: SessionRequest<'_>,
    external_id: Option<&str>,
) -> iam::Context {
    let mut context = cx.host.access.context_of(cx.caller, cx.caller.account);
    let secs = request.secs.map(|secs| secs.to_string());
    for (key, value) in [
        ("sts:DurationSeconds", secs.as_deref()),
        ("sts:ExternalId", external_id),
        ("sts:RoleSessionName", Some(request.session)),
        ("sts:SourceIdentity", request.source_identity),
    ] {
        if let Some(value) = value {
            context.insert(key, value);
        }
    }
    for key in request.transitive {
        context.insert("sts:TransitiveTagKeys", key);
    }
    context
}

/// The request is unsigned: the identity provider's token authenticates it.
async fn assume_role_with_web_identity(
    cx: Context<'_>,
    input: shapes::AssumeRoleWithWebIdentityRequest,
) -> Result<shapes::AssumeRoleWithWebIdentityResponse, Failure> {
    let Context { host, caller, .. } = cx;
    let request = SessionRequest {
        role_arn: &input.role_arn,
        session: &input.role_session_name,
        secs: input.duration_seconds,
        policy: input.policy.as_deref(),
        policy_arns: &policy_arns(input.policy_arns),
        ..SessionRequest::default()
    };
    let token = WebToken::parse(&input.web_identity_token)?;
    let identity = oidc::verify(host, caller, account_of_role(request.role_arn)?, &token).await?;
    let context = oidc::trust_context(host, caller, request.session);
    let (role, session) = transact(
        cx,
        |tx| Ok(tx.assume_role_as(&identity, &context, request)?),
    )
    .await?;
    caller.mark_policy_evaluated();
    let actor = role_session(role, request.session);
    Ok(shapes::AssumeRoleWithWebIdentityResponse {
        credentials: Some(credentials(session)),
        subject_from_web_identity_token: Some(identity.subject().to_owned()),
        assumed_role_user: Some(assumed_role_user(cx, identity.account, &actor)),
        packed_policy_size: packed_policy_size(request),
        source_identity: identity.source_identity().map(str::to_owned),
        provider: Some(identity.user.provider),
        audience: Some(identity.audience),
    })
}

async fn transact<T>(
    cx: Context<'_>,
    run: impl Fn(&mut Transaction<'_>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let (account, now_ms) = (cx.caller.account, cx.host.now_ms());
    cx.host.identity().change(account, now_ms, run).await
}

fn session_secs(cx: Context<'_>, requested: Option<u32>) -> u32 {
    let secs = requested.unwrap_or(SESSION_SECS_DEFAULT);
    match cx.caller.principal() {
        Some(principal) if principal.is_root() => secs.min(ROOT_SESSION_SECS_MAX),
        _ => secs,
    }
}

fn unverified_session(cx: Context<'_>, actor: &Actor, secs: u32) -> Session {
    let (account, default) = (cx.caller.account, cx.host.options.default_account);
    Session {
        token: unverified_token(account, actor),
        ..Session::unauthenticated(account, default, secs, cx.host.now_ms())
    }
}

/// Makes the tags visible to policy conditions, and returns them as pairs.
fn record_session_tags(cx: Context<'_>, list: Option<Vec<shapes::Tag>>) -> Vec<(String, String)> {
    let list = list.into_iter().flatten();
    let pairs: Vec<_> = list.map(|tag| (tag.key, tag.value)).collect();
    cx.caller.set_request_tags(tags::added(pairs.clone()));
    pairs
}

fn policy_arns(policies: Option<Vec<shapes::PolicyDescriptorType>>) -> Vec<String> {
    let policies = policies.into_iter().flatten();
    policies.filter_map(|policy| policy.arn).collect()
}

/// The `PackedPolicySize` in percent. Only the inline policy counts, because managed policies and tags have limits of
/// their own.
fn packed_policy_size(request: SessionRequest<'_>) -> Option<u32> {
    let is_plain =
        request.policy.is_none() && request.policy_arns.is_empty() && request.tags.is_empty();
    let chars = request.policy.unwrap_or_default().chars().count();
    let percent = (chars * 100).div_ceil(SESSION_POLICY_CHARS_MAX);
    u32::try_from(percent).ok().filter(|_| !is_plain)
}

fn role_session(role: Role, name: &str) -> Actor {
    Actor::Session {
        id: role.id,
        role: role.name,
        path: role.path,
        session: name.to_owned(),
    }
}

fn assumed_role_user(
    cx: Context<'_>,
    account: AccountId,
    actor: &Actor,
) -> shapes::AssumedRoleUser {
    shapes::AssumedRoleUser {
        assumed_role_id: actor.user_id(account),
        arn: actor.arn(cx.caller.region.partition(), account),
    }
}

fn credentials(session: Session) -> shapes::Credentials {
    shapes::Credentials {
        access_key_id: session.access_key,
        secret_access_key: session.secret,
        session_token: session.token,
        // STS reports whole seconds.
        expiration: Timestamp::from_millis(session.expires_ms / 1_000 * 1_000),
    }
}
