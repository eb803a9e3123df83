//! A cluster with many users and policies: what they cost in memory, and how long a decision takes among them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use bytes::Bytes;
use levada_engine::proto::ValueWrite;
use levada_identity::{Holder, IdentityError, Transaction, Values};
use levada_policy::iam::{Caller, Context, Request};
use levada_types::AccountId;

use super::Bench;
use super::security::{ROOT_SETTINGS, iam_request, root};
use super::table::Figure;
use crate::http;
use crate::usage;

const USERS: usize = 100_000;
const POLICIES: usize = 10_000;
/// Management calls at one time.
const CALLERS: usize = 32;
/// More memory than without them.
const MEMORY_MORE_MIB_MAX: f64 = 300.0;
const DECISION_P99_US_MAX: f64 = 50.0;

/// A policy for one of many queues.
fn document(number: usize) -> String {
    format!(
        r#"{{"Version":"2012-10-17","Statement":[{{"Effect":"Allow","Action":["sqs:SendMessage","sqs:ReceiveMessage","sqs:DeleteMessage"],"Resource":"arn:aws:sqs:*:000000000000:orders-{number}"}}]}}"#
    )
}

fn policy_arn(number: usize) -> String {
    format!("arn:aws:iam::000000000000:policy/policy-{number}")
}

pub(super) async fn users(bench: &mut Bench) -> Result<(), String> {
    let (users, policies) = if bench.quick {
        (USERS / 10, POLICIES / 10)
    } else {
        (USERS, POLICIES)
    };
    let node = bench.node_with("users/node", &ROOT_SETTINGS).await?;
    let before = usage::resident_mib(node.pid());
    let begun = Instant::now();
    let made = |number| {
        let document = http::encoded(&document(number));
        format!("Action=CreatePolicy&PolicyName=policy-{number}&PolicyDocument={document}")
    };
    call_many(&node.http, policies, made).await?;
    let made = |number| format!("Action=CreateUser&UserName=user-{number}");
    call_many(&node.http, users, made).await?;
    let attached = move |number| {
        let arn = http::encoded(&policy_arn(number % policies));
        format!("Action=AttachUserPolicy&UserName=user-{number}&PolicyArn={arn}")
    };
    call_many(&node.http, users, attached).await?;
    let calls_per_s = (policies + 2 * users) as f64 / begun.elapsed().as_secs_f64();
    let more = usage::resident_mib(node.pid()) - before;
    bench.table.figure(Figure {
        name: format!("one node, {users} users and {policies} policies: memory"),
        measured: format!("{more:.0} MiB more; created at {calls_per_s:.0} calls/s"),
        target: format!("< {MEMORY_MORE_MIB_MAX:.0} MiB more"),
        met: Some(more < MEMORY_MORE_MIB_MAX),
        ratio: None,
    });
    let p99_us = decide(users, policies).map_err(|error| error.to_string())?;
    bench.table.figure(Figure {
        name: "user lookup and authorization from stored data, p99".to_owned(),
        measured: format!("{p99_us:.1} µs"),
        target: format!("< {DECISION_P99_US_MAX:.0} µs"),
        met: Some(p99_us < DECISION_P99_US_MAX),
        ratio: None,
    });
    Ok(())
}

/// Makes so many calls of IAM, as `call` says them.
async fn call_many(
    host: &str,
    count: usize,
    call: impl Fn(usize) -> String + Send + Sync + 'static,
) -> Result<(), String> {
    let (next, call) = (Arc::new(AtomicUsize::new(0)), Arc::new(call));
    let mut callers = tokio::task::JoinSet::new();
    for _ in 0..CALLERS {
        let (next, call, host, root) = (next.clone(), call.clone(), host.to_owned(), root());
        callers.spawn(async move {
            let mut connection = http::Connection::open(&host)
                .await
                .map_err(|error| error.to_string())?;
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= count {
                    return Ok(());
                }
                let request = iam_request(&host, &call(number));
                let request = http::signed(request.as_bytes(), "iam", &root);
                let answer = connection.call(&request).await;
                answer.map_err(|error| format!("iam: {error}"))?;
            }
        });
    }
    let ended = callers.join_all().await;
    ended.into_iter().collect()
}

/// The catalog's values, as a node has them at hand.
#[derive(Default)]
struct Stored(RefCell<BTreeMap<(String, String), (Bytes, u64)>>);

impl Values for Stored {
    fn get(&self, kind: &str, name: &str) -> Option<(Bytes, u64)> {
        let place = (kind.to_owned(), name.to_owned());
        self.0.borrow().get(&place).cloned()
    }

    fn page(&self, _: &str, _: &str, _: Option<&str>, _: usize) -> Vec<(String, Bytes)> {
        Vec::new()
    }
}

impl Stored {
    fn change<T>(
        &self,
        edit: impl FnOnce(&mut Transaction<'_>) -> Result<T, IdentityError>,
    ) -> Result<T, IdentityError> {
        let mut transaction = Transaction::new(self, AccountId::DEFAULT, 0);
        let answer = edit(&mut transaction)?;
        for ValueWrite {
            kind, name, value, ..
        } in transaction.into_writes()
        {
            let value = value.unwrap_or_default();
            self.0.borrow_mut().insert((kind, name), (value, 1));
        }
        Ok(answer)
    }
}

/// How long it takes at most, for 99 of 100 users, to read a user and its policies and to ask them. A node does so at a key's first
/// request after a change of users or policies; afterwards it remembers.
fn decide(users: usize, policies: usize) -> Result<f64, IdentityError> {
    let stored = Stored::default();
    for number in 0..policies {
        let name = format!("policy-{number}");
        stored.change(|of| of.create_policy(&name, "/", &document(number), None, &[]))?;
    }
    let name = |number: usize| format!("user-{number}");
    for number in 0..users {
        stored.change(|of| of.create_user(&name(number), "/", None, &[]))?;
        let policy = policy_arn(number % policies);
        stored.change(|of| of.attach(Holder::User, &name(number), &policy))?;
    }
    let context = Context::new();
    let mut took_ns = Vec::with_capacity(users);
    // One far from the last, so that no cache of the processor has it.
    for number in (0..users).map(|number| number * 7_919 % users) {
        let (user, queue) = (name(number), number % policies);
        let resource = format!("arn:aws:sqs:us-east-1:000000000000:orders-{queue}");
        let request = Request {
            caller: Caller::Anonymous,
            action: "sqs:SendMessage",
            resource: &resource,
            context: &context,
        };
        let begun = Instant::now();
        let bearer = Transaction::new(&stored, AccountId::DEFAULT, 0).bearer(&user)?;
        let decided = bearer
            .principal
            .authorize(&request, AccountId::DEFAULT, None);
        took_ns.push(begun.elapsed().as_nanos());
        assert!(decided.is_ok(), "{user} may send to {resource}");
    }
    took_ns.sort_unstable();
    let p99 = took_ns.get(took_ns.len() * 99 / 100);
    Ok(p99.map_or(f64::NAN, |ns| *ns as f64 / 1_000.0))
}
