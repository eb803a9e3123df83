//! One call of a service's API: read, route, authenticate, execute, audit and count it.
//!
//! Nothing is logged for a request except an internal error, with the request id that the caller received.

pub(crate) mod s3;

use std::net::IpAddr;
use std::time::Instant;

use bytes::Bytes;
use http::request::Parts;
use hyper::body::Incoming;
use levada_host::web::body::{self, BodyError};
use levada_host::web::is_read_only;
use levada_host::web::memory::{Full, RequestBudget, Share};
use levada_host::web::response::{self, HttpResponse};
use levada_host::{Caller, Context, Failure, Response, Service, random};
use levada_types::AccountId;
use levada_wire::message::UuidText;
use levada_wire::sigv4::{self, Signature};
use levada_wire::{ApiRoute, AwsError, Encoded, Fault};
use tracing::error;

use crate::audit::Pending;
use crate::authentication::Claim;
use crate::connection::{Connection, ConnectionInfo};
use crate::front::Gateway;
use crate::metrics::Outcome;
use crate::quotas;

/// How much of an unauthenticated body is read, so that the connection stays usable.
const REJECTED_BODY_BYTES_MAX: usize = 64 * 1_024;

/// Actions with these prefixes change nothing, so a caller can safely retry them.
const READ_PREFIXES: [&str; 5] = ["Describe", "Get", "List", "Lookup", "Simulate"];

/// The connection that a request arrived on.
#[derive(Clone, Copy)]
pub(crate) struct Client<'a> {
    pub(crate) connection: &'a Connection,
    pub(crate) address: IpAddr,
    pub(crate) info: ConnectionInfo,
    pub(crate) body_budget: RequestBudget<'a>,
    pub(crate) response_budget: RequestBudget<'a>,
}

impl Client<'_> {
    /// The caller that a request claims to be from.
    pub(crate) fn caller(
        &self,
        gateway: &Gateway,
        head: &Parts,
        signature: Option<&Signature>,
    ) -> Caller {
        Caller::from_request(
            &head.uri,
            &head.headers,
            signature,
            &gateway.options.shared,
            self.info.is_tls,
            self.address,
        )
        .at(self.info.local)
    }

    /// Like [`Self::caller`], with the signature of `claim` if it has one.
    fn claimed_caller(
        &self,
        gateway: &Gateway,
        head: &Parts,
        claim: &Result<Claim, AwsError>,
    ) -> Result<Caller, AwsError> {
        match claim.as_ref().ok().and_then(Claim::signature) {
            Some(signature) => Ok(self.caller(gateway, head, Some(signature))),
            None => sigv4::parse(&head.uri, &head.headers)
                .map(|parsed| self.caller(gateway, head, parsed.as_ref())),
        }
    }
}

/// Handles a client's call.
pub(crate) async fn handle(
    gateway: &Gateway,
    client: Client<'_>,
    head: Parts,
    body: Incoming,
) -> HttpResponse {
    let mut call = Call::new(gateway, &head, client.response_budget);
    let claim = gateway.claim(&head).await;
    if call.route.is_streaming(&head) {
        return Box::pin(stream(call, client, &head, body, claim)).await;
    }
    let bytes_max = claim.as_ref().map_or(REJECTED_BODY_BYTES_MAX, |_| {
        call.route.api.body_limit(call.route.action_name())
    });
    let caller = client.claimed_caller(gateway, &head, &claim);
    let account = claim
        .as_ref()
        .ok()
        .and_then(|claim| claim.account(caller.as_ref().ok()));
    let budget = client.body_budget.for_account(account);
    let (body, _working_memory) =
        match body::collect_call(&call.route, &head, body, budget, bytes_max).await {
            Ok(collected) => collected,
            Err(error) => {
                let error = claim.err().unwrap_or_else(|| body_error(error, bytes_max));
                return response::closing(call.fail(error.into()).await);
            }
        };
    let request = call.route.read(&gateway.apis, &head, &body.bytes);
    let mut turn = gateway
        .take_turn(account, call.route.action_name(), body.bytes.len())
        .await;
    if let (Ok(Claim::BeforeStartup), Err(error)) = (&claim, &request) {
        return call.fail(error.clone().into()).await;
    }
    let caller = call.authenticate(caller, &head, &body.bytes, claim);
    if let Err(error) = call.check_quotas(client, &caller, body.bytes.len()) {
        let response = call.fail(error.into()).await;
        return if client.connection.is_over_quota() {
            response::closing(response)
        } else {
            response
        };
    }
    // An unauthenticated caller learns nothing else about its request.
    let caller = match call.admit(caller).await {
        Ok(caller) => caller,
        Err(error) => return call.fail(error.into()).await,
    };
    let pending = call
        .service(&caller)
        .and_then(|(service, cx)| cx.host.dispatch(service, cx, request?));
    // A long poll waits for up to 20 s, and must not hold its request meanwhile.
    drop((head, body));
    let execution = async { pending?.await };
    let result = match turn.write.take() {
        Some(slot) => Box::pin(slot.run(execution)).await,
        None => execution.await,
    };
    call.finish(&caller, result).await
}

/// Handles a call whose body is read while its response is sent.
async fn stream(
    mut call: Call<'_>,
    client: Client<'_>,
    head: &Parts,
    body: Incoming,
    claim: Result<Claim, AwsError>,
) -> HttpResponse {
    let request = call.route.read(&call.gateway.apis, head, &Bytes::new());
    let caller = client.claimed_caller(call.gateway, head, &claim);
    let caller = call.authenticate(caller, head, &[], claim);
    let admitted = match call.check_quotas(client, &caller, 0) {
        Ok(()) => call.admit(caller).await,
        Err(error) => Err(error),
    };
    // The service applies flow control to the upload. Its acknowledgements must not be delayed.
    call.metered_account = None;
    let mut body = Some(body);
    let response = match admitted {
        Ok(caller) => {
            let started = async {
                let (service, cx) = call.service(&caller)?;
                let frames = service.call_streaming(cx, request?, &mut body).await?;
                Ok(Response::Stream(frames, cx.protocol.content_type()))
            };
            let result = started.await;
            call.finish(&caller, result).await
        }
        Err(error) => call.fail(error.into()).await,
    };
    if let Some(body) = body {
        tokio::spawn(body::linger(body));
    }
    if response.status().is_success() {
        response
    } else {
        response::closing(response)
    }
}

/// Executes a call for a user of the console. Everything except reads is audited, even sending a message.
pub(crate) async fn for_console(
    gateway: &Gateway,
    (head, body): (&Parts, &Bytes),
    caller: Caller,
    budget: RequestBudget<'_>,
) -> HttpResponse {
    let mut call = Call::new(gateway, head, budget);
    let request = call.route.read(&gateway.apis, head, body);
    call.audit = gateway.audit.as_ref().map(|audit| {
        Box::new(audit.start_record(
            &call.route,
            (head, body),
            Some(&caller),
            None,
            &call.id,
            true,
        ))
    });
    let caller = match call.admit(Ok(caller)).await {
        Ok(caller) => caller,
        Err(error) => return call.fail(error.into()).await,
    };
    let pending = call
        .service(&caller)
        .and_then(|(service, cx)| cx.host.dispatch(service, cx, request?));
    let result = async { pending?.await }.await;
    call.finish(&caller, result).await
}

/// A call in flight.
struct Call<'a> {
    gateway: &'a Gateway,
    route: ApiRoute,
    id: UuidText,
    budget: RequestBudget<'a>,
    started: Instant,
    audit: Option<Box<Pending>>,
    /// Until it is admitted, the call is counted under the action `unknown`.
    is_admitted: bool,
    /// The account whose byte rate the response counts against.
    metered_account: Option<AccountId>,
}

impl<'a> Call<'a> {
    fn new(gateway: &'a Gateway, head: &Parts, budget: RequestBudget<'a>) -> Self {
        Self {
            gateway,
            route: ApiRoute::from_head(&gateway.apis, head),
            id: random::uuid().text(),
            budget,
            started: Instant::now(),
            audit: None,
            is_admitted: false,
            metered_account: None,
        }
    }

    /// Starts the audit record and verifies the signature.
    fn authenticate(
        &mut self,
        caller: Result<Caller, AwsError>,
        head: &Parts,
        body: &[u8],
        claim: Result<Claim, AwsError>,
    ) -> Result<Caller, AwsError> {
        let (gateway, api, action) = (self.gateway, self.route.api, self.route.action_name());
        let signature = claim.as_ref().ok().and_then(Claim::signature);
        self.audit = gateway.audit.as_ref().map(|audit| {
            Box::new(audit.start_record(
                &self.route,
                (head, body),
                caller.as_ref().ok(),
                signature,
                &self.id,
                false,
            ))
        });
        let caller = caller?;
        if api.deployments.contains(&action) {
            gateway.check_deployment(head, action)?;
        }
        if api.unsigned.contains(&action) {
            return Ok(caller);
        }
        let is_reported = claim.as_ref().is_ok_and(Claim::is_reported);
        let is_hashed = !(self.route.is_streaming(head)
            && api
                .rest
                .as_ref()
                .is_some_and(|rest| rest.unsigned_payload.contains(&action)));
        match claim.and_then(|claim| {
            claim.prove(gateway, head, is_hashed.then_some(body), api.signing_name)
        }) {
            Ok(None) => Ok(caller),
            Ok(Some(principal)) => Ok(caller.authenticated_as(principal, is_reported)),
            // A link needs no signature. The routed action decides, because a header or the path overrides the URL's `Action`.
            Err(error)
                if api.links.contains(&action)
                    && is_read_only(&head.method)
                    && error == AwsError::missing_authentication_token() =>
            {
                Ok(caller)
            }
            Err(error) => match gateway.host() {
                Ok(host) if is_reported => {
                    host.access.reports.record(&caller.arn(), action, &error);
                    Ok(caller)
                }
                _ => {
                    gateway.metrics().count_authentication_failure();
                    Err(error)
                }
            },
        }
    }

    /// Applies the quotas of an authenticated caller.
    fn check_quotas(
        &mut self,
        client: Client<'_>,
        caller: &Result<Caller, AwsError>,
        body_bytes: usize,
    ) -> Result<(), AwsError> {
        if let (Ok(host), Ok(caller)) = (self.gateway.host(), caller) {
            let admitted = quotas::admit(host, client.connection, &self.route, caller, body_bytes);
            self.metered_account = admitted.inspect_err(|_| {
                // Throttled calls are counted by action, but must not flood the audit log.
                (self.is_admitted, self.audit) = (true, None);
            })?;
        }
        Ok(())
    }

    fn metered(&self, mut response: HttpResponse) -> HttpResponse {
        if let (Ok(host), Some(account)) = (self.gateway.host(), self.metered_account) {
            response::meter(&mut response, &host.quotas, account);
        }
        response
    }

    /// Rejects a call in a reserved region, and a change while the audit log cannot be written.
    async fn admit(&mut self, mut caller: Result<Caller, AwsError>) -> Result<Caller, AwsError> {
        if let Some(audit) = &mut self.audit {
            caller = Box::pin(audit.admit(caller)).await;
        }
        self.is_admitted = caller.is_ok();
        let caller = caller?;
        self.gateway.options.shared.check_region(&caller.region)?;
        Ok(caller)
    }

    fn service<'c>(
        &'c self,
        caller: &'c Caller,
    ) -> Result<(&'c dyn Service, Context<'c>), Failure> {
        let host = self.gateway.host()?;
        let cx = Context {
            host,
            caller,
            protocol: self.route.protocol,
            request_id: self.id.as_str(),
            budget: self.budget.for_account(Some(caller.account)),
        };
        Ok((host.service_of(self.route.api)?, cx))
    }

    async fn finish(mut self, caller: &Caller, result: Result<Response, Failure>) -> HttpResponse {
        match result.and_then(|response| self.success(caller, response)) {
            Ok(response) => {
                self.record(None).await;
                response
            }
            Err(failure) => self.fail(failure).await,
        }
    }

    fn check_authorized(&self, caller: &Caller) -> Result<(), Failure> {
        let action = self.route.action_name();
        if caller
            .proof()
            .is_some_and(|proof| !proof.is_policy_evaluated())
        {
            error!(request_id = %self.id, action, "internal error: the service handled a request without an authorization check");
            return Err(AwsError::access_denied("").into());
        }
        Ok(())
    }

    fn success(&self, caller: &Caller, response: Response) -> Result<HttpResponse, Failure> {
        self.check_authorized(caller)?;
        let action = self.route.action_name();
        Ok(match response {
            Response::Stream(frames, content_type) => {
                self.metered(response::stream(frames, content_type, &self.id))
            }
            Response::Reserved(encoded, share) => self.respond(encoded, share),
            Response::Encoded(encoded) => {
                let is_read = READ_PREFIXES.iter().any(|verb| action.starts_with(verb));
                let share = self
                    .budget
                    .for_account(Some(caller.account))
                    .admit(encoded.len(), is_read);
                self.respond(encoded, share.map_err(|Full| AwsError::throttling())?)
            }
        })
    }

    async fn fail(mut self, failure: Failure) -> HttpResponse {
        let (encoded, error) = failure.encode(&self.route, &self.id);
        // An error can quote a whole request, or return the items of a cancelled transaction.
        let response = match self.budget.admit(encoded.len(), true) {
            Ok(share) => self.respond(encoded, share),
            Err(Full) => self.respond(
                self.route
                    .encode_error(&AwsError::throttling(), self.id.as_str()),
                None,
            ),
        };
        self.record(Some(&error)).await;
        response
    }

    /// Updates the audit log and the metrics.
    async fn record(&mut self, error: Option<&AwsError>) {
        if let Some(audit) = self.audit.take() {
            Box::pin(audit.end(error.map(|error| (error.bare_type(), &*error.message)))).await;
        }
        let action = self.route.action.filter(|_| self.is_admitted);
        let outcome = error.map_or(Outcome::Ok, outcome_of);
        self.gateway
            .metrics()
            .count(self.route.api, action, outcome, self.started.elapsed());
    }

    fn respond(&self, encoded: Encoded, share: Option<Share>) -> HttpResponse {
        let crc32 = self
            .route
            .api
            .has_crc32
            .then(|| crc32fast::hash(&encoded.body));
        let mut response = response::encoded(encoded, &self.id);
        if let Some(crc32) = crc32 {
            response = response::with_crc32(response, crc32);
        }
        self.metered(response::with_memory_share(response, share))
    }
}

fn body_error(error: BodyError, bytes_max: usize) -> AwsError {
    match error {
        BodyError::TooLong => AwsError::request_entity_too_large(bytes_max),
        BodyError::TooSlow => AwsError::request_timeout(),
        BodyError::Incomplete => AwsError::serialization("The request body is incomplete."),
        BodyError::MemoryExhausted => AwsError::throttling(),
    }
}

fn outcome_of(error: &AwsError) -> Outcome {
    match error.fault {
        Fault::Receiver => Outcome::Failed,
        Fault::Sender
            if matches!(
                error.query_code,
                "Throttling" | "LimitExceededException" | "ProvisionedThroughputExceededException"
            ) =>
        {
            Outcome::Throttled
        }
        Fault::Sender if error.is_account_quota => Outcome::Throttled,
        Fault::Sender => Outcome::Rejected,
    }
}
