//! Routes and decodes a request as a node does.

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, Method, Uri};
use levada_dynamodb::codec as dynamodb;
use levada_kinesis::codec as kinesis;
use levada_sns::codec as sns;
use levada_sqs::codec as sqs;
use levada_wire::api::{Query, Rest};
use levada_wire::protocol::encode_error;
use levada_wire::{Api, ApiRoute, AwsError, Protocol};

/// A second service that is recognized by its actions.
pub(crate) static STS: Api = Api {
    query: Some(Query::ByAction),
    ..Api::new("sts", &["GetCallerIdentity"])
};

/// A REST service without actions, which owns the paths that start with a date.
static REST: Api = Api {
    rest: Some(Rest {
        owns_path: |path| path.starts_with("/20"),
        action: |_, _| None,
        opaque: &[],
        is_streaming: |_, _| false,
        unsigned_payload: &[],
        audit_parameters: |_, _| Vec::new(),
        encode_error: |error| encode_error(error, Protocol::RestJson, &STS, ""),
    }),
    ..Api::new("rest", &[])
};

static APIS: [&Api; 6] = [
    &sqs::API,
    &sns::API,
    &kinesis::API,
    &dynamodb::API,
    &STS,
    &REST,
];

#[derive(Debug)]
pub(crate) enum Call {
    Sqs(sqs::Request),
    Sns(sns::Request),
    Kinesis(kinesis::Request),
    DynamoDb(Box<dynamodb::Request>),
    Other,
}

#[derive(Debug)]
pub(crate) struct Incoming {
    pub(crate) protocol: Protocol,
    pub(crate) service: &'static Api,
    pub(crate) action: &'static str,
    pub(crate) call: Result<Call, AwsError>,
}

fn head(method: &Method, uri: &Uri, headers: &HeaderMap) -> Parts {
    let (mut head, ()) = http::Request::new(()).into_parts();
    (head.method, head.uri, head.headers) = (method.clone(), uri.clone(), headers.clone());
    head
}

/// The protocol and service of a request whose body was not read.
pub(crate) fn addressee(headers: &HeaderMap) -> (Protocol, &'static Api) {
    let route = ApiRoute::from_head(&APIS, &head(&Method::POST, &Uri::default(), headers));
    (route.protocol, route.api)
}

pub(crate) fn decode(method: &Method, uri: &Uri, headers: &HeaderMap, body: &Bytes) -> Incoming {
    let head = head(method, uri, headers);
    let mut route = ApiRoute::from_head(&APIS, &head);
    let call = route.read(&APIS, &head, body).and_then(|request| {
        let (action, body) = (request.action, &request.body);
        Ok(match route.api.signing_name {
            "sqs" => Call::Sqs(sqs::decode(request)?),
            "sns" => Call::Sns(sns::Request::from_form(
                sns::Action::ALL[action],
                &request.form,
            )?),
            "kinesis" => Call::Kinesis(kinesis::Request::decode(
                kinesis::Action::ALL[action],
                request.protocol,
                body,
            )?),
            "dynamodb" => Call::DynamoDb(Box::new(dynamodb::Request::decode(
                dynamodb::Action::ALL[action],
                body,
            )?)),
            _ => Call::Other,
        })
    });
    Incoming {
        protocol: route.protocol,
        service: route.api,
        action: route.action_name(),
        call,
    }
}
