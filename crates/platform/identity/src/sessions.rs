//! Temporary credentials for roles and users. They are not stored: the session token of each request contains the whole
//! session, encrypted under the cluster's secret, so any node can read it.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD};
use levada_policy::iam::{self, Context, Outcome};
use levada_types::AccountId;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use serde::{Deserialize, Serialize};

use crate::documents::{check_identity_policy, check_length};
use crate::error::{IdentityError, Kind};
use crate::ids;
use crate::principal::{Actor, Principal};
use crate::rows::Role;
use crate::secrets::ClusterSecret;
use crate::transaction::Transaction;
use crate::web_identity::WebUser;

/// The associated data of a token's encryption, so that no other ciphertext is accepted as a session token.
const PURPOSE: &[u8] = b"levada session token 1";
/// The maximum length of a session's policies.
const SESSION_POLICIES_CHARS_MAX: usize = 2_048;
/// The maximum duration of a chained session, in seconds.
const CHAINED_SECS_MAX: u32 = 3_600;
const SESSION_SECS_DEFAULT: u32 = 3_600;

/// The actions for assuming a role and for tagging the session.
const ASSUME: &str = "sts:AssumeRole";
pub(crate) const TAG: &str = "sts:TagSession";
/// The permission to give a session a source identity, and the condition key that then holds it.
pub(crate) const SET_SOURCE_IDENTITY: &str = "sts:SetSourceIdentity";
pub(crate) const SOURCE_IDENTITY: &str = "aws:SourceIdentity";

/// The policy of a session without permissions. It allows only what every caller may do. A `Deny` would also override
/// resource policies that name the session.
const EMPTY_SESSION_POLICY: &str = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:GetCallerIdentity","Resource":"*"}}"#;

/// The content of a session token.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SessionToken {
    /// The access key ID that the token belongs to.
    pub(crate) access_key: String,
    pub(crate) secret: String,
    pub(crate) account: String,
    /// The role's name, for a role session.
    pub(crate) role: Option<String>,
    /// The user's name, for a user's session.
    pub(crate) user: Option<String>,
    /// The federated user's name. Its issuer is `user`, or else the root.
    pub(crate) federated: Option<String>,
    /// The ID of the role or user, so that the token is not valid for a recreated one with the same name.
    pub(crate) id: String,
    pub(crate) session: String,
    pub(crate) issued_ms: u64,
    pub(crate) expires_ms: u64,
    /// For a session that a root has issued: how often its keys had been revoked.
    pub(crate) root_revocations: u64,
    /// The session policies, which limit its permissions.
    pub(crate) policies: Vec<String>,
    pub(crate) tags: BTreeMap<String, String>,
    /// The keys of the transitive tags, which chained sessions inherit.
    pub(crate) transitive: Vec<String>,
    /// Condition keys of every request in the session.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) keys: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) web_user: Option<WebUser>,
}

/// Temporary credentials, as they are returned to the caller.
#[derive(Clone)]
pub struct Session {
    /// `ASIA...`
    pub access_key: String,
    /// The secret access key.
    pub secret: String,
    /// The session token, which each request includes.
    pub token: String,
    /// When they expire, in milliseconds since the epoch.
    pub expires_ms: u64,
}

impl Session {
    /// Credentials for when authentication is off. The access key selects the account: it is the 12-digit account ID,
    /// or a random key for the `default` account.
    pub fn unauthenticated(account: AccountId, default: AccountId, secs: u32, now_ms: u64) -> Self {
        let access_key = if account == default {
            ids::temporary_key()
        } else {
            account.to_string()
        };
        Self {
            access_key,
            secret: ids::secret(),
            token: ids::secret(),
            expires_ms: now_ms + u64::from(secs) * 1_000,
        }
    }
}

/// A session token that names its holder in clear text, for when callers are not authenticated.
pub fn unverified_token(account: AccountId, actor: &Actor) -> String {
    BASE64_STANDARD.encode(match actor {
        Actor::Session {
            id, role, session, ..
        } => format!("{account}/role/{id}/{role}/{session}"),
        Actor::Federated { name } => format!("{account}/federated/{name}"),
        Actor::User { id, name, path } => format!("{account}/user/{id}/{name}{path}"),
        Actor::Root => format!("{account}/root"),
    })
}

/// Assumes a role when authentication is off. The role need not exist.
///
/// # Errors
/// The ARN is not a role's.
pub fn assume_role_unauthenticated(
    request: SessionRequest<'_>,
    default: AccountId,
    now_ms: u64,
) -> Result<(Role, AccountId, Session), IdentityError> {
    let (account, name) = account_and_name(request.role_arn)?;
    let role = Role {
        id: ids::entity("AROA"),
        name,
        ..Role::default()
    };
    let secs = request.secs.unwrap_or(SESSION_SECS_DEFAULT);
    let session = Session::unauthenticated(account, default, secs, now_ms);
    Ok((role, account, session))
}

fn account_and_name(role_arn: &str) -> Result<(AccountId, String), IdentityError> {
    parse_role_arn(role_arn)
        .ok_or_else(|| IdentityError::new(Kind::Validation, format!("{role_arn} is invalid")))
}

/// The parameters of a request to assume a role.
#[derive(Clone, Copy, Debug, Default)]
pub struct SessionRequest<'a> {
    /// `arn:aws:iam::ACCOUNT:role/PATH/NAME`.
    pub role_arn: &'a str,
    /// The session's name.
    pub session: &'a str,
    /// The session's duration, in seconds.
    pub secs: Option<u32>,
    /// An inline session policy.
    pub policy: Option<&'a str>,
    /// The ARNs of managed session policies.
    pub policy_arns: &'a [String],
    /// Tags of the session.
    pub tags: &'a [(String, String)],
    /// The keys of the transitive tags, which chained sessions inherit.
    pub transitive: &'a [String],
    /// The person or program behind the session. Chained sessions inherit it.
    pub source_identity: Option<&'a str>,
    /// Whom an identity provider authenticated for this session, or for the one that it is chained to.
    pub web_user: Option<&'a WebUser>,
}

impl Transaction<'_> {
    /// A transaction over the same values for another account.
    pub fn for_account(&self, account: AccountId) -> Transaction<'_> {
        Transaction::new(self.values(), account, self.now_ms)
    }

    /// Assumes a role, if its trust policy and the caller's policies allow it.
    ///
    /// # Errors
    /// Access is denied, or a parameter is invalid.
    pub fn assume_role(
        &mut self,
        caller: &Principal,
        partition: &str,
        context: &Context,
        request: SessionRequest<'_>,
    ) -> Result<(Role, AccountId, Session), IdentityError> {
        let denied_to = |action: &str| {
            let message = format!(
                "User: {} is not authorized to perform: {action} on resource: {}",
                caller.arn(partition),
                request.role_arn
            );
            IdentityError::new(Kind::AccessDenied, message)
        };
        let denied = || denied_to(ASSUME);
        if matches!(caller.actor, Actor::Federated { .. }) {
            return Err(denied());
        }
        if caller.is_root() {
            let message = "Roles may not be assumed by root accounts.";
            return Err(IdentityError::new(Kind::AccessDenied, message));
        }
        let (account, name) = account_and_name(request.role_arn)?;
        // An unauthorized caller must not learn whether the role exists.
        let role = self
            .for_account(account)
            .role(&name)
            .map_err(|_| denied())?;
        let names = [caller.arn(partition), caller.principal_arn(partition)];
        // The lookup ignores letter case and path, so policies are evaluated against the role's stored ARN.
        let arn = format!(
            "arn:{partition}:iam::{account}:role{}{}",
            role.path, role.name
        );
        let mut context = context.clone();
        add_role_keys(&mut context, account, &role);
        let inherited = caller.session_keys.get(SOURCE_IDENTITY).map(String::as_str);
        let source_identity = request.source_identity.or(inherited);
        if inherited.is_some() && inherited != source_identity {
            return Err(denied_to(SET_SOURCE_IDENTITY));
        }
        let trust = iam::Policy::parse(&role.trust).map_err(|_| denied())?;
        // In conditions, a session's tags override those of the role.
        let tagging = (!request.tags.is_empty()).then_some(TAG);
        let identifying = source_identity.and(Some(SET_SOURCE_IDENTITY));
        for action in std::iter::once(ASSUME).chain(tagging).chain(identifying) {
            let iam_request = iam::Request {
                caller: iam::Caller::Aws {
                    account: &caller.account.to_string(),
                    names: &[&names[0], &names[1]],
                },
                action,
                resource: &arn,
                context: &context,
            };
            let is_trusted = trust.evaluate(&iam_request).outcome == Outcome::Allow;
            if !is_trusted
                || caller
                    .authorize(&iam_request, account, Some(&trust))
                    .is_err()
            {
                return Err(denied_to(action));
            }
        }
        let secs_max = match caller.actor {
            Actor::Session { .. } => role.session_secs_max.min(CHAINED_SECS_MAX),
            _ => role.session_secs_max,
        };
        let is_transitive = |key: &String| {
            let is_match = |transitive_key: &String| transitive_key.eq_ignore_ascii_case(key);
            caller.transitive.iter().any(is_match)
        };
        let named = request.tags.iter().map(|(key, _)| key);
        if named.chain(request.transitive).any(is_transitive) {
            let message = "One of the specified transitive tag keys can't be set because it conflicts with a transitive tag key from the calling session.";
            return Err(IdentityError::new(Kind::InvalidParameter, message));
        }
        let inherited = caller.tags.iter().filter(|(key, _)| is_transitive(key));
        let tags: Vec<_> = request.tags.iter().chain(inherited).cloned().collect();
        let transitive = [request.transitive, &caller.transitive].concat();
        let request = SessionRequest {
            tags: &tags,
            transitive: &transitive,
            web_user: caller.web_user.as_ref(),
            ..request
        };
        // A `Deny` on `ISSUER:sub` must also apply to the sessions that the person chains.
        let subjects = caller.session_keys.clone().into_iter();
        let subjects = subjects.filter(|(key, _)| key.ends_with(":sub"));
        let keys = source_identity.map(|name| (SOURCE_IDENTITY.to_owned(), name.to_owned()));
        let session = self.create_role_session(
            &role,
            account,
            secs_max,
            request,
            keys.into_iter().chain(subjects).collect(),
        )?;
        Ok((role, account, session))
    }

    /// Issues credentials for a role. The caller has already checked the trust policy.
    pub(crate) fn create_role_session(
        &mut self,
        role: &Role,
        account: AccountId,
        secs_max: u32,
        request: SessionRequest<'_>,
        keys: BTreeMap<String, String>,
    ) -> Result<Session, IdentityError> {
        let secs = request.secs.unwrap_or(SESSION_SECS_DEFAULT.min(secs_max));
        if secs > secs_max {
            let message =
                "The requested DurationSeconds exceeds the MaxSessionDuration set for this role.";
            return Err(IdentityError::new(Kind::Validation, message));
        }
        let token = SessionToken {
            account: account.to_string(),
            role: Some(role.name.clone()),
            id: role.id.clone(),
            session: request.session.to_owned(),
            policies: self.session_policies(account, request)?,
            tags: request.tags.iter().cloned().collect(),
            transitive: request.transitive.to_vec(),
            keys,
            web_user: request.web_user.cloned(),
            ..SessionToken::default()
        };
        Ok(self.create_session(token, secs))
    }

    fn session_policies(
        &self,
        account: AccountId,
        request: SessionRequest<'_>,
    ) -> Result<Vec<String>, IdentityError> {
        let mut policies = Vec::new();
        if let Some(document) = request.policy {
            check_identity_policy(document)?;
            policies.push(document.to_owned());
            check_length(
                policies.iter(),
                SESSION_POLICIES_CHARS_MAX,
                "SessionPolicySize",
            )?;
        }
        let own = self.for_account(account);
        for arn in request.policy_arns {
            let mut policy = own.policy(arn)?;
            let version = policy.versions.remove(&policy.default_version);
            policies.extend(version.map(|version| version.document));
        }
        Ok(policies)
    }

    /// Issues temporary credentials for the caller itself.
    ///
    /// # Errors
    /// The caller's own key is a temporary one.
    pub fn session_token(
        &mut self,
        caller: &Principal,
        secs: u32,
    ) -> Result<Session, IdentityError> {
        reject_temporary_key(caller, "GetSessionToken")?;
        let token = SessionToken {
            account: caller.account.to_string(),
            user: match &caller.actor {
                Actor::User { name, .. } => Some(name.clone()),
                _ => None,
            },
            id: caller.user_id(),
            root_revocations: self.root_revocations_of(caller),
            ..SessionToken::default()
        };
        Ok(self.create_session(token, secs))
    }

    /// Issues credentials for a federated user, with the permissions that both the caller and the request's policies
    /// allow.
    ///
    /// # Errors
    /// The caller's own key is a temporary one, or a policy is invalid.
    pub fn federation_token(
        &mut self,
        caller: &Principal,
        secs: u32,
        request: SessionRequest<'_>,
    ) -> Result<Session, IdentityError> {
        reject_temporary_key(caller, "GetFederationToken")?;
        let mut policies = self.session_policies(caller.account, request)?;
        if policies.is_empty() {
            policies.push(EMPTY_SESSION_POLICY.to_owned());
        }
        let user = match &caller.actor {
            Actor::User { name, .. } => name.clone(),
            _ => String::new(),
        };
        let token = SessionToken {
            account: caller.account.to_string(),
            user: Some(user),
            federated: Some(request.session.to_owned()),
            id: caller.user_id(),
            root_revocations: self.root_revocations_of(caller),
            policies,
            tags: request.tags.iter().cloned().collect(),
            ..SessionToken::default()
        };
        Ok(self.create_session(token, secs))
    }

    fn create_session(&mut self, token: SessionToken, secs: u32) -> Session {
        let token = SessionToken {
            access_key: ids::temporary_key(),
            secret: ids::secret(),
            issued_ms: self.now_ms,
            expires_ms: self.now_ms + u64::from(secs) * 1_000,
            ..token
        };
        let secret = self.secret();
        Session {
            token: encrypt(&secret, &token).unwrap_or_default(),
            access_key: token.access_key,
            secret: token.secret,
            expires_ms: token.expires_ms,
        }
    }

    /// Decrypts a session token. `None` unless this cluster issued it.
    pub(crate) fn decrypt_token(&self, token: &str) -> Option<SessionToken> {
        decrypt(&self.find_secret()?, token)
    }
}

/// Adds the condition keys that describe the role being assumed.
pub(crate) fn add_role_keys(context: &mut Context, account: AccountId, role: &Role) {
    context.set("aws:ResourceAccount", vec![account.to_string()]);
    for (key, value) in &role.tags {
        context.insert(&format!("aws:ResourceTag/{key}"), value.as_str());
        context.insert(&format!("iam:ResourceTag/{key}"), value.as_str());
    }
}

fn reject_temporary_key(caller: &Principal, action: &str) -> Result<(), IdentityError> {
    if caller.issued_ms.is_some() {
        let message = format!("Cannot call {action} with session credentials");
        return Err(IdentityError::new(Kind::AccessDenied, message));
    }
    Ok(())
}

/// Account and name of `arn:aws:iam::ACCOUNT:role/PATH/NAME`.
pub(crate) fn parse_role_arn(arn: &str) -> Option<(AccountId, String)> {
    let rest = arn.strip_prefix("arn:")?.split_once(":iam::")?.1;
    let (account, role) = rest.split_once(":role/")?;
    let name = role.rsplit('/').next().filter(|name| !name.is_empty())?;
    Some((account.parse().ok()?, name.to_owned()))
}

fn key_of(secret: &ClusterSecret) -> Option<LessSafeKey> {
    let bytes = BASE64_STANDARD.decode(&secret.key).ok()?;
    UnboundKey::new(&AES_256_GCM, &bytes)
        .ok()
        .map(LessSafeKey::new)
}

fn encrypt(secret: &ClusterSecret, token: &SessionToken) -> Option<String> {
    let nonce: [u8; NONCE_LEN] = rand::random();
    let mut text = serde_json::to_vec(token).ok()?;
    let key = key_of(secret)?;
    let ciphertext = key.seal_in_place_append_tag(
        Nonce::assume_unique_for_key(nonce),
        Aad::from(PURPOSE),
        &mut text,
    );
    ciphertext.ok()?;
    Some(BASE64_STANDARD_NO_PAD.encode([&nonce[..], &text].concat()))
}

fn decrypt(secret: &ClusterSecret, token: &str) -> Option<SessionToken> {
    let mut bytes = BASE64_STANDARD_NO_PAD
        .decode(token.trim_end_matches('='))
        .ok()?;
    let (nonce, ciphertext) = bytes.split_at_mut_checked(NONCE_LEN)?;
    let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
    let text = key_of(secret)?.open_in_place(nonce, Aad::from(PURPOSE), ciphertext);
    serde_json::from_slice(text.ok()?).ok()
}
