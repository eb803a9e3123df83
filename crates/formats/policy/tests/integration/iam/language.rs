//! Principals, actions, resources, effects: "IAM JSON policy elements reference".

use levada_policy::iam::{Outcome, Policy};
use serde_json::{Value, json};

use crate::iam::support::{QUEUE, check, decided, policy_of};

#[test]
fn principal_element_matches_only_listed_callers() {
    let user = "arn:aws:iam::444455556666:user/ann";
    check(&[
        (
            json!({"Principal": "*"}),
            vec![
                json!({}),
                json!({"caller": user}),
                json!({"caller": "service:sns.amazonaws.com"}),
            ],
            vec![],
        ),
        (
            json!({"Principal": {"AWS": "*"}}),
            vec![json!({}), json!({"caller": user})],
            vec![],
        ),
        (
            json!({"Principal": {"AWS": "444455556666"}}),
            vec![json!({"caller": user}), json!({"caller": "444455556666"})],
            vec![
                json!({}),
                json!({"caller": "444455556667"}),
                json!({"caller": "service:444455556666"}),
            ],
        ),
        (
            json!({"Principal": {"AWS": ["arn:aws:iam::444455556666:root"]}}),
            vec![json!({"caller": user})],
            vec![json!({"caller": "arn:aws:iam::444455556667:user/ann"})],
        ),
        (
            json!({"Principal": {"AWS": user, "Service": ["sns.amazonaws.com"], "Federated": "accounts.example"}}),
            vec![
                json!({"caller": user}),
                json!({"caller": "service:sns.amazonaws.com"}),
                json!({"caller": "federated:accounts.example"}),
            ],
            vec![
                json!({"caller": "arn:aws:iam::444455556666:user/Ann"}),
                json!({"caller": "444455556666"}),
                json!({"caller": "service:s3.amazonaws.com"}),
                json!({"caller": "federated:other.example"}),
            ],
        ),
        (
            json!({"Principal": {"Service": "*"}}),
            vec![json!({"caller": "service:s3.amazonaws.com"})],
            vec![json!({}), json!({"caller": user})],
        ),
        (
            json!({"NotPrincipal": {"AWS": user}}),
            vec![json!({}), json!({"caller": "444455556666"})],
            vec![json!({"caller": user})],
        ),
    ]);
}

#[test]
fn action_and_resource_elements_match_requests() {
    check(&[
        (
            json!({"Action": ["SQS:Send*", "sqs:GetQueue?rl"]}),
            vec![
                json!({"action": "sqs:SendMessage"}),
                json!({"action": "SQS:sendmessage"}),
                json!({"action": "sqs:GetQueueUrl"}),
            ],
            vec![
                json!({"action": "sqs:ReceiveMessage"}),
                json!({"action": "sns:SendMessage"}),
            ],
        ),
        (
            json!({"NotAction": "sqs:*Message"}),
            vec![json!({"action": "sqs:PurgeQueue"})],
            vec![json!({"action": "sqs:DeleteMessage"})],
        ),
        (
            json!({"Resource": QUEUE}),
            vec![json!({})],
            vec![json!({"resource": "arn:aws:sqs:eu-west-1:111122223333:ORDERS"})],
        ),
        (
            json!({"Resource": ["arn:aws:sqs:*:111122223333:ord*"]}),
            vec![json!({})],
            vec![json!({"resource": "arn:aws:sqs:eu-west-1:999922223333:orders"})],
        ),
        (
            json!({"NotResource": "arn:aws:sqs:*:*:orders"}),
            vec![json!({"resource": "arn:aws:sqs:eu-west-1:111122223333:bills"})],
            vec![json!({})],
        ),
        (
            json!({"Resource": "arn:aws:sqs:*:*:${aws:PrincipalTag/queue}"}),
            vec![json!({"context": {"aws:principaltag/queue": "orders"}})],
            vec![
                json!({}),
                json!({"context": {"aws:principaltag/queue": "*"}}),
            ],
        ),
        // An unknown variable never makes an Allow statement apply.
        (
            json!({"NotResource": "arn:aws:sqs:*:*:${aws:PrincipalTag/queue}"}),
            vec![json!({"context": {"aws:principaltag/queue": "bills"}})],
            vec![
                json!({}),
                json!({"context": {"aws:principaltag/queue": "orders"}}),
            ],
        ),
    ]);
    let denying = json!({"Effect": "Deny", "NotResource": "arn:aws:sqs:*:*:${unknown}"});
    let outcome = crate::iam::support::outcome(&denying, &json!({}));
    assert_eq!(outcome, Outcome::Deny);
}

#[test]
fn statement_without_resource_applies_to_the_attached_resource() {
    let policy =
        r#"{"Statement": {"Effect": "Allow", "Principal": "*", "Action": "sqs:SendMessage"}}"#;
    assert_eq!(decided(policy, &json!({})).outcome, Outcome::Allow);
}

/// AWS's services accept such a statement. It names no principal, so it must not grant any access.
#[test]
fn statement_without_principal_allows_no_caller_and_denies_all() {
    let policy = |effect: &str| {
        format!(
            r#"{{"Statement": [
                {{"Effect": "Allow", "Principal": {{"AWS": "444455556666"}}, "Action": "sqs:SendMessage"}},
                {{"Effect": "{effect}", "Action": "sqs:*"}}]}}"#
        )
    };
    let allowing = |caller: &str| decided(&policy("Allow"), &json!({"caller": caller})).outcome;
    assert_eq!(allowing("444455556666"), Outcome::Allow);
    assert_eq!(allowing("777788889999"), Outcome::NoMatch);
    assert_eq!(allowing(""), Outcome::NoMatch);
    let denying = decided(&policy("Deny"), &json!({"caller": "444455556666"}));
    assert_eq!(denying.outcome, Outcome::Deny);
}

/// Variables were introduced in version 2012-10-17.
#[test]
fn variables_require_the_2012_policy_version() {
    let policy = |version: &str| {
        format!(
            r#"{{{version}"Statement": [{{"Effect": "Allow", "Principal": "*", "Action": "*",
                "Resource": "arn:aws:sqs:eu-west-1:111122223333:${{q}}"}}]}}"#
        )
    };
    let written =
        json!({"resource": "arn:aws:sqs:eu-west-1:111122223333:${q}", "context": {"q": "orders"}});
    let meant = json!({"context": {"q": "orders"}});
    for version in ["", r#""Version": "2008-10-17","#] {
        assert_eq!(decided(&policy(version), &written).outcome, Outcome::Allow);
        assert_eq!(decided(&policy(version), &meant).outcome, Outcome::NoMatch);
    }
    let later = policy(r#""Version": "2012-10-17","#);
    assert_eq!(decided(&later, &written).outcome, Outcome::NoMatch);
    assert_eq!(decided(&later, &meant).outcome, Outcome::Allow);
}

/// "Policy evaluation logic".
#[test]
fn explicit_deny_wins_and_decision_explains_why() {
    let policy = r#"{
        "Version": "2012-10-17", "Id": "mine",
        "Statement": [
            {"Sid": "senders", "Effect": "Allow", "Principal": {"AWS": "444455556666"}, "Action": "sqs:SendMessage", "Resource": "*"},
            {"Effect": "Allow", "Principal": "*", "Action": "sqs:GetQueueUrl", "Resource": "*"},
            {"Sid": "plain", "Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*",
             "Condition": {"Bool": {"aws:SecureTransport": "false"}}}
        ]}"#;
    let parsed = Policy::parse(policy).expect("a policy");
    assert_eq!((parsed.id(), parsed.statement_count()), (Some("mine"), 3));
    let explain = |request| decided(policy, &request).to_string();
    let secure = json!({"aws:SecureTransport": "true"});
    assert_eq!(
        explain(json!({"caller": "444455556666", "context": secure})),
        "allowed by statement 1 (senders)"
    );
    assert_eq!(
        explain(json!({"caller": "444455556666", "context": {"aws:SecureTransport": "false"}})),
        "denied by statement 3 (plain)"
    );
    assert_eq!(
        explain(json!({"context": secure})),
        "no statement applies: statement 1 (senders) does not match the principal; statement 2 does not match the action; \
         statement 3 (plain) has a condition that is not met: Bool on aws:securetransport"
    );
    assert_eq!(
        explain(json!({"action": "sqs:GetQueueUrl", "context": {"aws:SecureTransport": "true"}})),
        "allowed by statement 2"
    );
}

/// The policy that lets a topic send to a queue, as SNS's guide has it.
#[test]
fn queue_policy_allows_topic_to_send() {
    let policy = r#"{"Statement": [{
        "Effect": "Allow", "Principal": {"Service": "sns.amazonaws.com"}, "Action": "sqs:SendMessage",
        "Resource": "arn:aws:sqs:eu-west-1:111122223333:orders",
        "Condition": {"ArnEquals": {"aws:SourceArn": "arn:aws:sns:eu-west-1:111122223333:events"}}}]}"#;
    let from = |topic: &str| {
        let request = json!({
            "caller": "service:sns.amazonaws.com",
            "context": {"aws:SourceArn": format!("arn:aws:sns:eu-west-1:111122223333:{topic}")},
        });
        decided(policy, &request).outcome
    };
    assert_eq!(from("events"), Outcome::Allow);
    assert_eq!(from("others"), Outcome::NoMatch);
}

#[test]
fn policy_reports_the_condition_keys_it_depends_on() {
    let depends_on_key = |statement: Value| {
        let policy = policy_of(&statement);
        let policy = Policy::parse(&policy).expect("a policy");
        policy.depends_on("aws:currenttime")
    };
    assert!(!depends_on_key(json!({})));
    assert!(!depends_on_key(
        json!({"Condition": {"StringEquals": {"aws:SourceArn": "aws:CurrentTime"}}})
    ));
    for looking in [
        json!({"Condition": {"DateLessThan": {"aws:CurrentTime": "2030-01-01"}}}),
        json!({"Condition": {"StringLike": {"aws:SourceArn": ["a", "b${aws:CURRENTTIME}"]}}}),
        json!({"Resource": ["arn:aws:sqs:*:*:${aws:CurrentTime}"]}),
        json!({"NotResource": "arn:aws:sqs:*:*:${aws:CurrentTime}"}),
    ] {
        assert!(depends_on_key(looking.clone()), "{looking}");
    }
}
