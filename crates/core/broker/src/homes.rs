//! Homes: some things are kept in the memory of one node, such as who waits to run a function. It is the node that leads the
//! partition which the thing's name gives, so every node finds it, and another takes over when it is lost.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_router::Duties;
use levada_router::method::{self, malformed, not_leader};
use levada_rpc::RemoteError;

/// Answers what other nodes ask of a home that is here.
pub type HomeAnswer = Arc<dyn Fn(Bytes) -> BoxFuture<'static, Bytes> + Send + Sync>;

/// What has its home somewhere. The number stands before each question between nodes, so it is never used for something else.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HomeKind {
    /// Functions, by their places.
    Functions = 1,
    /// Figures over time: one home for all.
    Metrics = 2,
    /// The senders of bucket notifications.
    Buckets = 6,
    /// The rate limits of API destinations.
    RateLimits = 7,
}

/// Who answers, once there is somebody.
#[derive(Default)]
pub(crate) struct Homes(RwLock<BTreeMap<u8, HomeAnswer>>);

impl Homes {
    pub(crate) fn set(&self, kind: HomeKind, answer: HomeAnswer) {
        let mut answers = self.0.write().unwrap_or_else(PoisonError::into_inner);
        answers.insert(kind as u8, answer);
    }

    pub(crate) fn answer(&self, kind: u8) -> Option<HomeAnswer> {
        let answers = self.0.read().unwrap_or_else(PoisonError::into_inner);
        answers.get(&kind).cloned()
    }
}

/// Registers the answer to other nodes.
pub(crate) fn add_duties(duties: &mut Duties, homes: &Arc<Homes>) {
    duties.answer(method::HOME, homes, |router, homes, question| async move {
        let mut body = question.body;
        if body.is_empty() {
            return Err(malformed(
                "a request forwarded from another node has an empty body",
            ));
        }
        let kind = body.split_to(1)[0];
        // A node that is starting leads nothing that anybody could have a home in yet.
        let answer = homes.answer(kind).ok_or_else(not_leader)?;
        router
            .led_by_watch(question.partition)
            .ok_or_else(not_leader)?;
        Ok::<_, RemoteError>(answer(body).await)
    });
}
