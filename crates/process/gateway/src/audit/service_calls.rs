//! Audits the calls that a service makes on behalf of a user.

use std::sync::Arc;

use bytes::Bytes;
use levada_host::{Auditor, Caller, Host, Pending, random};
use levada_wire::{ApiRoute, Encoded};

use super::Audit;

impl Auditor for Audit {
    fn audit<'a>(
        self: Arc<Self>,
        host: &'a Host,
        caller: &'a Caller,
        request: http::Request<Bytes>,
        execution: Pending<'a, Encoded>,
    ) -> Pending<'a, Encoded> {
        Box::pin(async move {
            let apis: Vec<_> = host.services().map(|service| service.api()).collect();
            let (head, body) = request.into_parts();
            let mut route = ApiRoute::from_head(&apis, &head);
            route.read(&apis, &head, &body)?;
            let id = random::uuid().text();
            let mut record =
                self.start_record(&route, (&head, &body), Some(caller), None, &id, false);
            record.admit(Ok(caller.clone())).await?;
            let result = execution.await;
            let error = result
                .as_ref()
                .err()
                .map(|failure| failure.clone().into_aws(route.action_name(), &id));
            record
                .end(
                    error
                        .as_ref()
                        .map(|error| (error.bare_type(), &*error.message)),
                )
                .await;
            result
        })
    }
}
