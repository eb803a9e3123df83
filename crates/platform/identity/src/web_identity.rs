//! Exchanges an identity provider's token for a role's session. The token's claims are condition keys of the role's trust
//! policy.

use std::collections::BTreeMap;

use levada_policy::iam::{self, Context, Outcome};
use levada_types::AccountId;
use serde::{Deserialize, Serialize};

use crate::error::{IdentityError, Kind};
use crate::providers::{name_of, provider_arn};
use crate::rows::{Provider, Role};
use crate::session_claims::SessionClaims;
use crate::sessions::{
    SET_SOURCE_IDENTITY, SOURCE_IDENTITY, Session, SessionRequest, TAG, add_role_keys,
    parse_role_arn,
};
use crate::transaction::Transaction;
use crate::web_tokens::{self, Claims, TokenError};

/// The length of a user's name and subject in session tokens, as in OpenID Connect's limit for `sub`.
const USER_CHARS_MAX: usize = 255;
/// Source: `RoleSessionName` in the STS API reference.
const SESSION_NAME_CHARS_MAX: usize = 64;

/// The person or workload that a provider has authenticated. Unlike a session's name, the caller cannot choose it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WebUser {
    /// The provider's ARN.
    pub provider: String,
    /// The `sub` claim.
    pub subject: String,
    /// The first of the claims `email`, `preferred_username` and `sub`.
    pub name: String,
}

impl WebUser {
    /// Its name, in the form that a session's name must have.
    pub fn session_name(&self) -> String {
        let is_valid = |c: &char| c.is_ascii_alphanumeric() || "_+=,.@-".contains(*c);
        let valid = self
            .name
            .chars()
            .map(|c| Some(c).filter(is_valid).unwrap_or('-'));
        let name: String = valid.take(SESSION_NAME_CHARS_MAX).collect();
        format!("{name:-<2}")
    }
}

/// A token that has been parsed, but not verified.
pub struct WebToken<'a> {
    text: &'a str,
    claims: Claims,
}

/// A verified token.
pub struct WebIdentity {
    /// The account that trusts the provider.
    pub account: AccountId,
    /// Whom the token identifies.
    pub user: WebUser,
    /// The client ID: the `azp` claim, or else the value of the `aud` claim that the provider lists.
    pub audience: String,
    partition: &'static str,
    claims: Claims,
    session_claims: SessionClaims,
    /// A trust policy may name an issuer with or without its trailing slash.
    issuer_spellings: Vec<String>,
}

fn invalid(message: impl Into<String>) -> IdentityError {
    IdentityError::new(Kind::InvalidToken, message.into())
}

fn denied() -> IdentityError {
    let message = "Not authorized to perform sts:AssumeRoleWithWebIdentity";
    IdentityError::new(Kind::AccessDenied, message)
}

impl From<TokenError> for IdentityError {
    fn from(error: TokenError) -> Self {
        invalid(match error {
            TokenError::Invalid => {
                "The ID Token provided is not a valid JWT. (You may see this error if you sent an Access Token)"
            }
            TokenError::NoKey => {
                "Couldn't retrieve verification key from your identity provider,  please reference AssumeRoleWithWebIdentity documentation for requirements"
            }
            TokenError::UnsupportedAlgorithm => {
                "The token's signing algorithm is not supported. Use RS256, RS384, RS512, ES256, ES384 or ES512."
            }
            TokenError::Expired => return Self::new(Kind::ExpiredToken, "Token expired"),
        })
    }
}

/// The account whose provider must verify the token for a role.
///
/// # Errors
/// The ARN is not a role's.
pub fn account_of_role(role_arn: &str) -> Result<AccountId, IdentityError> {
    Ok(parse_role_arn(role_arn).ok_or_else(denied)?.0)
}

/// Whether a text is a key set (JWKS) with at least one usable key.
pub fn is_key_set(text: &str) -> bool {
    web_tokens::has_keys(text)
}

/// The provider's client that a token was issued to. Source: the key `aud` in "IAM and AWS STS condition context keys".
fn client_id(claims: &Claims, provider: &Provider) -> Result<String, IdentityError> {
    let mut names = claims.aud.names().iter();
    let audience = names.find(|name| provider.audiences.contains(*name));
    match (claims.authorized_party(), audience) {
        (Some(party), _) if provider.audiences.contains(party) => Ok(party.to_owned()),
        (None, Some(audience)) => Ok(audience.clone()),
        (Some(_), Some(_)) => Err(invalid(
            "Incorrect token audience. The token has an azp claim, so that value must be one of the provider's client IDs.",
        )),
        (_, None) => Err(invalid("Incorrect token audience")),
    }
}

impl<'a> WebToken<'a> {
    /// Parses a token.
    ///
    /// # Errors
    /// It is not a JWT.
    pub fn parse(text: &'a str) -> Result<Self, IdentityError> {
        let claims = web_tokens::read(text)?;
        Ok(Self { text, claims })
    }

    /// Checks that the token is from `issuer`, was issued to one of `clients`, and has the `nonce`, if one is expected.
    ///
    /// # Errors
    /// One of them differs.
    pub fn expect(
        &self,
        issuer: &str,
        clients: &[&str],
        nonce: Option<&str>,
    ) -> Result<(), IdentityError> {
        let is_ours = |name: &String| clients.contains(&name.as_str());
        let is_for_us = self.claims.aud.names().iter().any(is_ours)
            && self.claim("azp").is_none_or(|name| is_ours(&name));
        if self.claims.iss.trim_end_matches('/') != issuer.trim_end_matches('/') {
            Err(invalid(format!("The token's issuer is not {issuer}.")))
        } else if !is_for_us {
            Err(invalid(
                "The token's audience is not the client in sso.client_id.",
            ))
        } else if nonce.is_some() && self.claim("nonce").as_deref() != nonce {
            Err(invalid("The token's nonce is not that of this sign-in."))
        } else {
            Ok(())
        }
    }

    fn claim(&self, name: &str) -> Option<String> {
        let (_, values) = self.claims.values().find(|(other, _)| *other == name)?;
        values.into_iter().next()
    }

    /// Whether newer keys than these might verify the token.
    pub fn needs_other_keys(&self, keys: &str) -> bool {
        let result = web_tokens::verify(self.text, keys, 0);
        matches!(result, Err(TokenError::NoKey | TokenError::Invalid))
    }

    /// Verifies the token with the `keys` of an account's provider.
    ///
    /// # Errors
    /// Its signature, validity period or audience is wrong.
    pub fn verify(
        &self,
        (partition, account): (&'static str, AccountId),
        provider: &Provider,
        keys: &str,
        now_ms: u64,
    ) -> Result<WebIdentity, IdentityError> {
        web_tokens::verify(self.text, keys, now_ms)?;
        let claims = self.claims.clone();
        let audience = client_id(&claims, provider)?;
        let session_claims = SessionClaims::parse(&claims.others).ok_or_else(|| {
            invalid("The token's session tags or source identity are malformed or too large. Each tag must have one string value.")
        })?;
        let issuer = name_of(&claims.iss);
        let mut issuer_spellings = vec![issuer.to_owned()];
        if provider.has_trailing_slash || claims.iss.ends_with('/') {
            issuer_spellings.push(format!("{issuer}/"));
        }
        let mut names = ["email", "preferred_username"]
            .into_iter()
            .filter_map(|name| self.claim(name));
        let name = names.find(|name| !name.is_empty());
        let shorten = |text: &str| text.chars().take(USER_CHARS_MAX).collect();
        Ok(WebIdentity {
            account,
            user: WebUser {
                provider: provider_arn(partition, account, &provider.url()),
                subject: shorten(&claims.sub),
                name: shorten(name.as_ref().unwrap_or(&claims.sub)),
            },
            audience,
            partition,
            issuer_spellings,
            session_claims,
            claims,
        })
    }
}

impl WebIdentity {
    /// The whole `sub` claim.
    pub fn subject(&self) -> &str {
        &self.claims.sub
    }

    /// The source identity that the token gives its sessions.
    pub fn source_identity(&self) -> Option<&str> {
        self.session_claims.source_identity.as_deref()
    }

    /// The condition keys of every request in a session.
    fn session_keys(&self) -> BTreeMap<String, String> {
        let mut keys = BTreeMap::from([(
            "aws:FederatedProvider".to_owned(),
            self.user.provider.clone(),
        )]);
        for issuer in &self.issuer_spellings {
            keys.insert(format!("{issuer}:sub"), self.claims.sub.clone());
            keys.insert(format!("{issuer}:aud"), self.audience.clone());
        }
        keys
    }

    fn may_assume(&self, role: &Role, role_arn: &str, request_keys: &Context) -> bool {
        let mut context = request_keys.clone();
        for issuer in &self.issuer_spellings {
            for (name, values) in self.claims.values() {
                context.set(&format!("{issuer}:{name}"), values);
            }
            context.set(&format!("{issuer}:oaud"), self.claims.aud.names().to_vec());
        }
        // Keys ignore letter case, so these come last: a claim named `SUB` must not replace the subject.
        for (key, value) in self.session_keys() {
            context.set(&key, vec![value]);
        }
        let SessionClaims {
            tags,
            transitive,
            source_identity,
        } = &self.session_claims;
        for (key, value) in tags {
            context.insert(&format!("aws:RequestTag/{key}"), value);
            context.insert("aws:TagKeys", key);
        }
        for key in transitive {
            context.insert("sts:TransitiveTagKeys", key);
        }
        if let Some(name) = source_identity {
            context.insert("sts:SourceIdentity", name);
        }
        add_role_keys(&mut context, self.account, role);
        let Ok(trust) = iam::Policy::parse(&role.trust) else {
            return false;
        };
        let evaluate = |issuer: &String, action| {
            let request = iam::Request {
                caller: iam::Caller::Federated(&provider_arn(self.partition, self.account, issuer)),
                action,
                resource: role_arn,
                context: &context,
            };
            trust.evaluate(&request).outcome
        };
        let tagging = (!tags.is_empty()).then_some(TAG);
        let identifying = source_identity.as_ref().map(|_| SET_SOURCE_IDENTITY);
        let mut actions = std::iter::once("sts:AssumeRoleWithWebIdentity")
            .chain(tagging)
            .chain(identifying);
        actions.all(|action| {
            let spellings = self.issuer_spellings.iter();
            let outcomes: Vec<_> = spellings.map(|issuer| evaluate(issuer, action)).collect();
            outcomes.contains(&Outcome::Allow) && !outcomes.contains(&Outcome::Deny)
        })
    }
}

impl Transaction<'_> {
    /// The account's provider that a token names as its issuer.
    ///
    /// # Errors
    /// The account has none.
    pub fn provider_of(&self, token: &WebToken<'_>) -> Result<Provider, IdentityError> {
        let issuer = &token.claims.iss;
        let message = format!("No OpenIDConnect provider found in your account for {issuer}");
        self.find(name_of(issuer)).ok_or_else(|| invalid(message))
    }

    /// The roles whose trust policies name the identity's provider and allow it, each with its ARN.
    pub fn roles_for(&self, identity: &WebIdentity, context: &Context) -> Vec<(String, Role)> {
        let (partition, account) = (identity.partition, identity.account);
        let arn = |role: &Role| {
            format!(
                "arn:{partition}:iam::{account}:role{}{}",
                role.path, role.name
            )
        };
        let is_allowed = |role: &Role| {
            role.trust.contains("oidc-provider") && identity.may_assume(role, &arn(role), context)
        };
        let roles = self.for_account(account);
        roles.all(
            |role: &Role| &role.name,
            is_allowed,
            |role| (arn(&role), role),
        )
    }

    /// Assumes a role, if its trust policy allows the identity.
    ///
    /// # Errors
    /// The role does not trust it, or a parameter is invalid.
    pub fn assume_role_as(
        &mut self,
        identity: &WebIdentity,
        context: &Context,
        request: SessionRequest<'_>,
    ) -> Result<(Role, Session), IdentityError> {
        let named =
            parse_role_arn(request.role_arn).filter(|(owner, _)| *owner == identity.account);
        let (account, name) = named.ok_or_else(denied)?;
        let role = self.for_account(account).role(&name).ok();
        let role = role.filter(|role| identity.may_assume(role, request.role_arn, context));
        let role = role.ok_or_else(denied)?;
        let request = SessionRequest {
            web_user: Some(&identity.user),
            tags: &identity.session_claims.tags,
            transitive: &identity.session_claims.transitive,
            ..request
        };
        let (secs_max, mut keys) = (role.session_secs_max, identity.session_keys());
        let source_identity = identity.session_claims.source_identity.clone();
        keys.extend(source_identity.map(|name| (SOURCE_IDENTITY.to_owned(), name)));
        let session = self.create_role_session(&role, account, secs_max, request, keys)?;
        Ok((role, session))
    }
}
