//! Tests every combination of outcomes from the four types of policy.

use std::sync::Arc;

use levada_policy::iam::{Caller, Context, Denial, Policies, Policy, PolicyKind, Request};

const USER: &str = "arn:aws:iam::111111111111:user/ada";
const QUEUE: &str = "arn:aws:sqs:us-east-1:111111111111:orders";

/// One policy's outcome for the request.
#[derive(Clone, Copy, PartialEq)]
enum Verdict {
    Allow,
    Deny,
    Nothing,
}

const EACH: [Verdict; 3] = [Verdict::Allow, Verdict::Deny, Verdict::Nothing];

fn statement(verdict: Verdict, principal: &str) -> String {
    let (effect, action) = match verdict {
        Verdict::Allow => ("Allow", "sqs:SendMessage"),
        Verdict::Deny => ("Deny", "sqs:SendMessage"),
        Verdict::Nothing => ("Allow", "sqs:PurgeQueue"),
    };
    format!(
        r#"{{"Version": "2012-10-17", "Statement": {{"Effect": "{effect}", {principal} "Action": "{action}", "Resource": "*"}}}}"#
    )
}

fn identity_policy(verdict: Verdict) -> Arc<Policy> {
    Arc::new(Policy::parse_identity(&statement(verdict, "")).unwrap())
}

fn resource_policy(verdict: Verdict, principal: &str) -> Policy {
    let principal = format!(r#""Principal": {{"AWS": "{principal}"}},"#);
    Policy::parse(&statement(verdict, &principal)).unwrap()
}

fn decide(policies: Policies<'_>) -> Result<(), Denial> {
    let context = Context::new();
    policies.authorize(&Request {
        caller: Caller::Aws {
            account: "111111111111",
            names: &[USER],
        },
        action: "sqs:SendMessage",
        resource: QUEUE,
        context: &context,
    })
}

#[test]
fn same_account_decision_combines_all_four_policy_types() {
    for identity in EACH {
        for boundary in EACH {
            for session in EACH {
                for resource in EACH {
                    let sessions = [identity_policy(session)];
                    let decided = decide(Policies {
                        identity: &[identity_policy(identity)],
                        boundary: Some(&identity_policy(boundary)),
                        session: Some(&sessions),
                        resource: Some(&resource_policy(resource, USER)),
                        ..Policies::default()
                    });
                    let all = [identity, boundary, session, resource];
                    let allows = resource == Verdict::Allow
                        || [identity, boundary, session]
                            .iter()
                            .all(|s| *s == Verdict::Allow);
                    let expected = !all.contains(&Verdict::Deny) && allows;
                    assert_eq!(decided.is_ok(), expected, "{decided:?}");
                    if let Err(denial) = decided {
                        assert_eq!(denial.is_explicit, all.contains(&Verdict::Deny));
                    }
                }
            }
        }
    }
}

#[test]
fn account_principal_delegates_to_identity_policies() {
    let account = resource_policy(Verdict::Allow, "111111111111");
    let by_account = |identity| {
        decide(Policies {
            identity: &[identity_policy(identity)],
            resource: Some(&account),
            ..Policies::default()
        })
    };
    assert!(by_account(Verdict::Allow).is_ok());
    let denial = by_account(Verdict::Nothing).unwrap_err();
    assert_eq!(denial.kind, PolicyKind::Identity);
    assert_eq!(
        denial.message_suffix("sqs:sendmessage"),
        " because no identity-based policy allows the sqs:sendmessage action"
    );
}

#[test]
fn cross_account_access_requires_identity_and_resource_policy() {
    for identity in EACH {
        for resource in EACH {
            let decided = decide(Policies {
                is_foreign: true,
                identity: &[identity_policy(identity)],
                resource: Some(&resource_policy(resource, USER)),
                ..Policies::default()
            });
            let both = identity == Verdict::Allow && resource == Verdict::Allow;
            assert_eq!(decided.is_ok(), both);
        }
    }
    let without = decide(Policies {
        is_foreign: true,
        is_root: true,
        ..Policies::default()
    });
    let denial = without.unwrap_err();
    assert_eq!(
        (denial.kind, denial.is_explicit),
        (PolicyKind::Resource, false)
    );
}

#[test]
fn root_user_is_denied_only_by_the_resource_policy() {
    let root = Policies {
        is_root: true,
        ..Policies::default()
    };
    assert!(decide(root).is_ok());
    let denies = resource_policy(Verdict::Deny, "*");
    let denial = decide(Policies {
        resource: Some(&denies),
        ..root
    });
    assert_eq!(
        denial.unwrap_err().message_suffix("sqs:sendmessage"),
        " with an explicit deny in a resource-based policy"
    );
}

#[test]
fn identity_policy_requires_resource_and_rejects_principal() {
    let with = statement(Verdict::Allow, r#""Principal": "*","#);
    let actual = Policy::parse_identity(&with).unwrap_err().to_string();
    assert!(actual.contains("principal"), "{actual}");
    let without_resource = r#"{"Statement": {"Effect": "Allow", "Action": "sqs:*"}}"#;
    let actual = Policy::parse_identity(without_resource)
        .unwrap_err()
        .to_string();
    assert!(actual.contains("Resource"), "{actual}");
}
