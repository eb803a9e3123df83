//! Tests every combination of outcomes from the four types of policy.

use std::sync::Arc;

use levada_policy::iam::{Caller, Context, Denial, Policies, Policy, PolicyKind, Request};

const USER: &str = "arn:aws:iam::111111111111:user/ada";
const QUEUE: &str = "arn:aws:sqs:us-east-1:111111111111:orders";

/// One policy's outcome for the request.
#[derive(Clone, Copy, PartialEq)]
enum Says {
    Allow,
    Deny,
    Nothing,
}

const EACH: [Says; 3] = [Says::Allow, Says::Deny, Says::Nothing];

fn statement(says: Says, principal: &str) -> String {
    let (effect, action) = match says {
        Says::Allow => ("Allow", "sqs:SendMessage"),
        Says::Deny => ("Deny", "sqs:SendMessage"),
        Says::Nothing => ("Allow", "sqs:PurgeQueue"),
    };
    format!(
        r#"{{"Version": "2012-10-17", "Statement": {{"Effect": "{effect}", {principal} "Action": "{action}", "Resource": "*"}}}}"#
    )
}

fn of_identity(says: Says) -> Arc<Policy> {
    Arc::new(Policy::parse_identity(&statement(says, "")).unwrap())
}

fn of_resource(says: Says, principal: &str) -> Policy {
    let principal = format!(r#""Principal": {{"AWS": "{principal}"}},"#);
    Policy::parse(&statement(says, &principal)).unwrap()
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
                    let sessions = [of_identity(session)];
                    let decided = decide(Policies {
                        identity: &[of_identity(identity)],
                        boundary: Some(&of_identity(boundary)),
                        session: Some(&sessions),
                        resource: Some(&of_resource(resource, USER)),
                        ..Policies::default()
                    });
                    let all = [identity, boundary, session, resource];
                    let allows = resource == Says::Allow
                        || [identity, boundary, session]
                            .iter()
                            .all(|s| *s == Says::Allow);
                    let expected = !all.contains(&Says::Deny) && allows;
                    assert_eq!(decided.is_ok(), expected, "{decided:?}");
                    if let Err(denial) = decided {
                        assert_eq!(denial.is_explicit, all.contains(&Says::Deny));
                    }
                }
            }
        }
    }
}

#[test]
fn account_principal_delegates_to_identity_policies() {
    let account = of_resource(Says::Allow, "111111111111");
    let by_account = |identity| {
        decide(Policies {
            identity: &[of_identity(identity)],
            resource: Some(&account),
            ..Policies::default()
        })
    };
    assert!(by_account(Says::Allow).is_ok());
    let denial = by_account(Says::Nothing).unwrap_err();
    assert_eq!(denial.kind, PolicyKind::Identity);
    assert_eq!(
        denial.words("sqs:sendmessage"),
        " because no identity-based policy allows the sqs:sendmessage action"
    );
}

#[test]
fn cross_account_access_requires_identity_and_resource_policy() {
    for identity in EACH {
        for resource in EACH {
            let decided = decide(Policies {
                is_foreign: true,
                identity: &[of_identity(identity)],
                resource: Some(&of_resource(resource, USER)),
                ..Policies::default()
            });
            let both = identity == Says::Allow && resource == Says::Allow;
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
    let denies = of_resource(Says::Deny, "*");
    let denial = decide(Policies {
        resource: Some(&denies),
        ..root
    });
    assert_eq!(
        denial.unwrap_err().words("sqs:sendmessage"),
        " with an explicit deny in a resource-based policy"
    );
}

#[test]
fn identity_policy_requires_resource_and_rejects_principal() {
    let with = statement(Says::Allow, r#""Principal": "*","#);
    let said = Policy::parse_identity(&with).unwrap_err().to_string();
    assert!(said.contains("principal"), "{said}");
    let without_resource = r#"{"Statement": {"Effect": "Allow", "Action": "sqs:*"}}"#;
    let said = Policy::parse_identity(without_resource)
        .unwrap_err()
        .to_string();
    assert!(said.contains("Resource"), "{said}");
}
