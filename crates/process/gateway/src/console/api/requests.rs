//! Executes the console's API requests in any of AWS's protocols.

use bytes::Bytes;
use http::{HeaderValue, Request, Response, header};
use http_body_util::BodyExt as _;
use levada_host::Caller;
use levada_types::{AccountId, Region, boxed};
use levada_wire::ApiRoute;

use super::{ConsoleApi, ConsoleError};
use crate::api_call;

impl<'a> ConsoleApi<'a> {
    /// Executes a request as the visitor, and returns the service's response, which can be an error response.
    ///
    /// # Errors
    /// The action is not allowed from this page, or the visitor is signed in to another account.
    #[boxed]
    pub async fn send(
        &self,
        account: AccountId,
        region: Region,
        request: Request<Bytes>,
    ) -> Result<Response<Bytes>, ConsoleError> {
        let (mut head, body) = request.into_parts();
        let mut route = ApiRoute::from_head(&self.gateway.apis, &head);
        // The Query protocol has its action in the body.
        if let Err(error) = route.read(&self.gateway.apis, &head, &body) {
            return Err(ConsoleError::new(error.status, error.message));
        }
        let action = route.action_name();
        self.check_action(action, account)?;
        // HTTP/2 carries the host in the URI.
        if let Some(Ok(host)) = self
            .head
            .uri
            .authority()
            .map(|authority| HeaderValue::from_bytes(authority.as_str().as_bytes()))
        {
            head.headers.insert(header::HOST, host);
        }
        for name in [header::HOST, header::USER_AGENT] {
            if let Some(value) = self.head.headers.get(&name) {
                head.headers.insert(name, value.clone());
            }
        }
        // The form's origin and token were verified already, so only the host remains to be checked.
        if route.api.deployments.contains(&action) {
            self.gateway
                .check_deployment(&head, action)
                .map_err(|error| ConsoleError::new(403, error.message))?;
        }
        let budget = self
            .connection
            .response_budget(&self.gateway.process.memory, self.is_h2);
        let call = api_call::for_console(
            self.gateway,
            (&head, &body),
            self.api_caller(account, region),
            budget,
        );
        let (parts, content) = Box::pin(call).await.into_parts();
        let content = content
            .collect()
            .await
            .map_err(|error| ConsoleError::new(500, error.to_string()))?;
        Ok(Response::from_parts(parts, content.to_bytes()))
    }

    /// A caller with the visitor's host name, from which services build links such as SNS's confirmation URL.
    fn api_caller(&self, account: AccountId, region: Region) -> Caller {
        let (info, options) = (self.connection.info(), &self.gateway.options.shared);
        let mut caller = Caller::from_request(
            &self.head.uri,
            &self.head.headers,
            None,
            options,
            info.is_tls,
            self.peer.ip(),
        )
        .at(info.local);
        (caller.account, caller.region, caller.is_signed) = (account, region, true);
        match &self.principal {
            Some(principal) => caller.authenticated_as(principal.clone(), false),
            None => caller,
        }
    }
}
