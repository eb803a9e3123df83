//! The identity as which a stack calls other services: its role, or else the caller who started the operation.

use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderValue};
use levada_host::protection::Exempt;
use levada_host::stacks::{Optional as _, Session, invalid};
use levada_host::{Caller, Failure, Host, Pending};
use levada_identity::{AuthMode, IdentityError, ServiceSession};
use levada_types::boxed;
use levada_wire::{AwsError, Encoded, Protocol};
use serde::Deserialize;
use serde_json::json;

use crate::errors::is_ambiguous;
use crate::model::{Requester, StackId};

pub(crate) const SERVICE_PRINCIPAL: &str = "cloudformation.amazonaws.com";
const ROLE_SESSION_SECS: u32 = 12 * 3_600;
const READ_PREFIXES: [&[u8]; 3] = [b"Describe", b"Get", b"List"];

impl Requester {
    pub(crate) fn new(host: &Host, caller: &Caller) -> Self {
        let key = caller.principal().map(|principal| principal.lookup_key());
        Self {
            access_key: key.map(|(access_key, _)| access_key.to_owned()),
            session_token: key.and_then(|(_, token)| token.map(str::to_owned)),
            is_node: key.is_none() && caller.address().is_none(),
            address: caller.address(),
            base_url: caller.base_url(&host.options),
            link_url: caller.link_url(&host.options),
        }
    }

    /// Switches to a session of the stack's role, if it has one. Unless authentication is enforced, the role need not exist.
    #[boxed]
    pub(crate) async fn assume(
        &self,
        host: &Host,
        stack: &StackId,
        role_arn: Option<&str>,
    ) -> Result<Self, Failure> {
        let Some(role_arn) = role_arn else {
            return Ok(self.clone());
        };
        let (identity, source_arn) = (host.identity(), stack.arn());
        let request = ServiceSession {
            service: SERVICE_PRINCIPAL,
            source_arn: &source_arn,
            role_arn,
            name: "AWSCloudFormation",
            secs: ROLE_SESSION_SECS,
            keys: &[],
        };
        let session = identity
            .change(stack.account, host.now_ms(), |iam| {
                iam.assume_role_as_service(request)
            })
            .await;
        let name = role_arn.rsplit('/').next().unwrap_or_default();
        let exists =
            identity.read_local(stack.account, host.now_ms(), |iam| iam.role(name).is_ok());
        match session {
            Ok(session) => Ok(Self {
                access_key: Some(session.access_key),
                session_token: Some(session.token),
                is_node: false,
                ..self.clone()
            }),
            Err(IdentityError::Route(error)) => Err(error.into()),
            Err(_) if !exists && identity.mode() != AuthMode::Enforce => Ok(self.clone()),
            Err(_) => Err(invalid(format!(
                "Role {role_arn} is invalid or cannot be assumed"
            ))),
        }
    }
}

pub(crate) struct StackSession<'a> {
    host: &'a Host,
    stack: &'a StackId,
    requester: &'a Requester,
    writes: AtomicUsize,
    /// Whether requests are marked as [`Exempt`].
    pub(crate) is_exempt: bool,
}

impl<'a> StackSession<'a> {
    pub(crate) fn new(host: &'a Host, stack: &'a StackId, requester: &'a Requester) -> Self {
        Self {
            host,
            stack,
            requester,
            writes: AtomicUsize::new(0),
            is_exempt: false,
        }
    }

    /// Whether a request of this session may have changed something.
    pub(crate) fn has_written(&self) -> bool {
        self.writes.load(Ordering::Relaxed) > 0
    }

    /// The caller with its current policies, so that revoking a key also stops its deployments.
    pub(crate) async fn caller(&self) -> Result<Caller, Failure> {
        let (identity, requester) = (self.host.identity(), self.requester);
        let headers =
            HeaderMap::from_iter([(USER_AGENT, HeaderValue::from_static(SERVICE_PRINCIPAL))]);
        // The request never crosses a network, so it satisfies aws:SecureTransport.
        let mut caller = self
            .stack
            .owner()
            .sent_with(&headers, true)
            .with_urls(requester.base_url.clone(), requester.link_url.clone());
        if let Some(address) = requester.address {
            caller = caller.from(address);
        }
        let mode = identity.mode();
        if mode == AuthMode::Open || requester.is_node {
            return Ok(caller);
        }
        if !identity.confirm_current().await {
            return Err(AwsError::service_unavailable().into());
        }
        let token = requester.session_token.as_deref();
        match requester
            .access_key
            .as_ref()
            .and_then(|key| identity.lookup_local(key, token, self.host.now_ms()))
        {
            Some(principal) => Ok(caller.authenticated_as(principal, mode == AuthMode::Report)),
            None if mode == AuthMode::Report => Ok(caller),
            None => Err(AwsError::access_denied(
                "The credentials or role of this stack operation are no longer valid.",
            )
            .into()),
        }
    }

    /// Reads an SSM parameter. A `SecureString` is returned only if `is_secure` is set.
    #[boxed]
    pub(crate) async fn ssm_parameter(
        &self,
        name: &str,
        is_secure: bool,
    ) -> Result<String, Failure> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Output {
            parameter: Parameter,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Parameter {
            r#type: String,
            value: String,
        }
        let request = http::Request::post("/")
            .header(CONTENT_TYPE, Protocol::Json11.content_type())
            .header("x-amz-target", "AmazonSSM.GetParameter")
            .body(
                json!({"Name": name, "WithDecryption": is_secure})
                    .to_string()
                    .into(),
            )
            .map_err(|_| AwsError::internal_failure())?;
        let response = self.send(request).await.optional()?;
        let output =
            response.and_then(|response| serde_json::from_slice::<Output>(&response.body).ok());
        let Output { parameter } = output.ok_or_else(|| {
            invalid(format!(
                "Unable to fetch parameters [{name}] from parameter store for this account."
            ))
        })?;
        if parameter.r#type == "SecureString" && !is_secure {
            return Err(invalid(format!(
                "SSM parameter {name} is a SecureString. Use an ssm-secure dynamic reference."
            )));
        }
        Ok(parameter.value)
    }
}

impl Session for StackSession<'_> {
    fn send(&self, mut request: http::Request<Bytes>) -> Pending<'_, Encoded> {
        Box::pin(async move {
            let (caller, is_read) = (self.caller().await?, is_read(&request));
            request
                .headers_mut()
                .insert(USER_AGENT, HeaderValue::from_static(SERVICE_PRINCIPAL));
            if self.is_exempt {
                request.extensions_mut().insert(Exempt);
            }
            // Count the write before sending it, because a request that is dropped can still take effect.
            self.writes.fetch_add(1, Ordering::Relaxed);
            let result = self.host.call_audited(&caller, request).await;
            if is_read || result.as_ref().is_err_and(|failure| !is_ambiguous(failure)) {
                self.writes.fetch_sub(1, Ordering::Relaxed);
            }
            result
        })
    }
}

fn is_read(request: &http::Request<Bytes>) -> bool {
    let target = request.headers().get("x-amz-target");
    let action = target.and_then(|target| target.as_bytes().rsplit(|byte| *byte == b'.').next());
    let action = action
        .or_else(|| request.body().strip_prefix(b"Action="))
        .unwrap_or_default();
    request.method().is_safe()
        || READ_PREFIXES
            .iter()
            .any(|prefix| action.starts_with(prefix))
}
