//! Connects AWS CloudTrail to the node.

use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_host::{Context, Failure, Host, Pending, Service};
use levada_shapes::Source;
use levada_wire::{Api, ApiRequest};

use crate::actions;
use crate::shapes::{Action, Request, Response};

/// How the gateway recognizes CloudTrail's requests.
pub static API: Api = Api {
    target_prefix: Some("com.amazonaws.cloudtrail.v20131101.CloudTrail_20131101"),
    unaudited: &["Lookup"],
    ..Api::new("cloudtrail", Action::NAMES)
};

/// AWS CloudTrail.
pub struct CloudTrail {
    /// Audit records for the audit stream.
    events: Mutex<Option<tokio::sync::mpsc::Receiver<Bytes>>>,
}

impl CloudTrail {
    /// Creates the service.
    pub fn new(events: Option<tokio::sync::mpsc::Receiver<Bytes>>) -> Self {
        Self {
            events: Mutex::new(events),
        }
    }
}

impl Service for CloudTrail {
    fn api(&self) -> &'static Api {
        &API
    }

    fn call<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let Request::LookupEvents(input) =
            Request::decode(Action::ALL[request.action], Source::from(&request))?;
        Ok(Box::pin(async move {
            let response =
                Response::LookupEvents(actions::lookup_events(cx.host, cx.caller, input).await?);
            Ok(levada_host::Response::Encoded(
                response.encode(cx.protocol, cx.request_id),
            ))
        }))
    }

    fn on_ready<'a>(&'a self, host: &'a Host) -> BoxFuture<'a, ()> {
        let events = self
            .events
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        Box::pin(async {
            if let (Some(events), Some(stream)) = (events, &host.options.audit_stream) {
                crate::event_stream::write_events(host, stream, events).await;
            }
        })
    }
}
