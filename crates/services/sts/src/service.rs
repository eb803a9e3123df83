//! Connects STS to the node.

use levada_host::{ConditionKey, Context, Failure, Pending, Response, Service};
use levada_identity::Actor;
use levada_shapes::Source;
use levada_wire::api::Query;
use levada_wire::{Api, ApiRequest};

use crate::shapes::{Action, Request};
use crate::{actions, unverified};

/// The STS API.
pub static API: Api = Api {
    query: Some(Query::ByAction),
    xmlns: "https://sts.amazonaws.com/doc/2011-06-15/",
    audited: &["GetFederationToken", "GetSessionToken"],
    unsigned: &["AssumeRoleWithWebIdentity"],
    ..Api::new("sts", Action::NAMES)
};

/// AWS Security Token Service.
#[derive(Debug)]
pub struct Sts;

impl Service for Sts {
    fn api(&self) -> &'static Api {
        &API
    }

    fn condition_keys(&self) -> &'static [ConditionKey] {
        levada_identity::STS_CONDITION_KEYS
    }

    fn call<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let actor = match cx.caller.principal() {
            Some(principal) => principal.actor.clone(),
            None => unverified::actor(cx, &request).unwrap_or(Actor::Root),
        };
        let request = Request::decode(Action::ALL[request.action], Source::from(&request))?;
        Ok(Box::pin(async move {
            let output = actions::execute(cx, &actor, request).await?;
            Ok(Response::Encoded(output.encode(cx.protocol, cx.request_id)))
        }))
    }
}
