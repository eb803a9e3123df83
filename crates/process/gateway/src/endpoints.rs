//! Dispatches to the HTTP endpoints that services offer outside AWS's protocols.

use futures::future::BoxFuture;
use http::request::Parts;
use hyper::body::Incoming;
use levada_host::web::endpoint::{Authenticator, Denial, Endpoint, EndpointRequest, Verifier};
use levada_host::web::is_read_only;
use levada_host::web::response::HttpResponse;
use levada_host::{Host, Service};
use levada_wire::AwsError;

use crate::api_call::Client;
use crate::front::Gateway;

/// The endpoint that a request is for.
pub(crate) struct Found<'a> {
    pub(crate) endpoint: Endpoint,
    host: &'a Host,
    service: &'a dyn Service,
}

pub(crate) fn find<'a>(gateway: &'a Gateway, head: &Parts) -> Option<Found<'a>> {
    let path = Some(head.uri.path()).filter(|path| *path != "/")?;
    let host = gateway.host().ok()?;
    host.services().find_map(|service| {
        let endpoint = service.endpoint()?;
        let matches = path.starts_with(endpoint.prefix)
            && (!endpoint.is_read_only || is_read_only(&head.method));
        matches.then_some(Found {
            endpoint,
            host,
            service,
        })
    })
}

impl Found<'_> {
    pub(crate) async fn serve(
        self,
        gateway: &Gateway,
        client: Client<'_>,
        head: &Parts,
        body: Incoming,
    ) -> HttpResponse {
        let signing_name = self.service.api().signing_name;
        let request = EndpointRequest {
            head,
            body,
            address: client.address,
            body_budget: client.body_budget,
            response_budget: client.response_budget,
            authenticator: &SignedRequest {
                gateway,
                client,
                head,
                signing_name,
            },
        };
        self.service.serve(self.host, request).await
    }
}

struct SignedRequest<'a> {
    gateway: &'a Gateway,
    client: Client<'a>,
    head: &'a Parts,
    signing_name: &'static str,
}

impl Authenticator for SignedRequest<'_> {
    fn identify(&self) -> BoxFuture<'_, Result<Verifier<'_>, AwsError>> {
        Box::pin(async move {
            let claim = self.gateway.claim(self.head).await?;
            let signature = claim
                .signature()
                .ok_or_else(AwsError::missing_authentication_token)?;
            let caller = self.client.caller(self.gateway, self.head, Some(signature));
            let access_key = signature.access_key.clone();
            let verify: Verifier<'_> = Box::new(move |body| {
                let principal =
                    claim.prove(self.gateway, self.head, Some(body), self.signing_name)?;
                let principal = principal.ok_or_else(AwsError::missing_authentication_token)?;
                Ok((caller.authenticated_as(principal, false), access_key))
            });
            Ok(verify)
        })
    }

    fn audit_denial<'a>(&'a self, denial: Denial<'a>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let Some(audit) = &self.gateway.audit {
                audit
                    .denied(self.signing_name, self.head, self.client.address, denial)
                    .await;
            }
        })
    }
}
