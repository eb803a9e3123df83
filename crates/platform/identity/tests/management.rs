//! Tests IAM operations against a map instead of the catalog: validation errors, and the detection of concurrent
//! changes.

use std::cell::RefCell;
use std::collections::BTreeMap;

use bytes::Bytes;
use levada_engine::proto::ValueWrite;
use levada_identity::{
    Holder, IdentityError, IdentityErrorKind as Kind, NewRole, Paging, PolicyScope, Transaction,
    Values,
};
use levada_types::AccountId;

const SENDS: &str =
    r#"{"Statement": {"Effect": "Allow", "Action": "sqs:SendMessage", "Resource": "*"}}"#;
const TRUST: &str = r#"{"Statement": {"Effect": "Allow", "Principal": {"AWS": "000000000000"}, "Action": "sts:AssumeRole"}}"#;

/// Values by kind and name, with versions.
#[derive(Default)]
struct Map(RefCell<BTreeMap<(String, String), (Bytes, u64)>>);

impl Values for Map {
    fn get(&self, kind: &str, name: &str) -> Option<(Bytes, u64)> {
        let key = (kind.to_owned(), name.to_owned());
        self.0.borrow().get(&key).cloned()
    }

    fn page(
        &self,
        kind: &str,
        prefix: &str,
        after: Option<&str>,
        max: usize,
    ) -> Vec<(String, Bytes)> {
        let map = self.0.borrow();
        let of_kind = map.iter().filter(|((row_kind, name), _)| {
            row_kind == kind
                && name.starts_with(prefix)
                && after.is_none_or(|after| name.as_str() > after)
        });
        let named = |((_, name), (value, _)): (&(String, String), &(Bytes, u64))| {
            (name.clone(), value.clone())
        };
        of_kind.map(named).take(max).collect()
    }
}

impl Map {
    /// Applies the writes atomically, as the catalog does.
    fn write(&self, writes: Vec<ValueWrite>) -> bool {
        let version = |write: &ValueWrite| self.get(&write.kind, &write.name).map_or(0, |(_, v)| v);
        if writes.iter().any(|write| {
            write
                .if_version
                .is_some_and(|expected| expected != version(write))
        }) {
            return false;
        }
        for write in writes {
            let next = version(&write) + 1;
            let key = (write.kind, write.name);
            match write.value {
                Some(value) => drop(self.0.borrow_mut().insert(key, (value, next))),
                None => drop(self.0.borrow_mut().remove(&key)),
            }
        }
        true
    }

    fn change<T>(
        &self,
        edit: impl FnOnce(&mut Transaction<'_>) -> Result<T, IdentityError>,
    ) -> Result<T, IdentityError> {
        let mut transaction = Transaction::new(self, AccountId::DEFAULT, 7);
        let output = edit(&mut transaction)?;
        assert!(
            self.write(transaction.into_writes()),
            "there is no concurrent writer"
        );
        Ok(output)
    }

    fn read<T>(&self, read: impl FnOnce(&Transaction<'_>) -> T) -> T {
        read(&Transaction::new(self, AccountId::DEFAULT, 7))
    }
}

fn kind_of<T>(result: Result<T, IdentityError>) -> Option<Kind> {
    match result {
        Err(IdentityError::Rejected { kind, .. }) => Some(kind),
        _ => None,
    }
}

#[test]
fn user_can_be_deleted_only_without_dependents() {
    let map = Map::default();
    let tags = [("team".to_owned(), "a".to_owned())];
    map.change(|tx| tx.create_user("Ada", "/", None, &tags))
        .unwrap();
    // Names are case-insensitive.
    let again = map.change(|tx| tx.create_user("ada", "/", None, &[]));
    assert_eq!(kind_of(again), Some(Kind::EntityAlreadyExists));
    map.change(|tx| tx.create_group("dev", "/")).unwrap();
    map.change(|tx| tx.add_to_group("dev", "Ada")).unwrap();
    let key = map.change(|tx| tx.create_key(Some("Ada"))).unwrap();
    map.change(|tx| tx.put_inline(Holder::User, "Ada", "send", SENDS))
        .unwrap();
    map.change(|tx| {
        tx.attach(
            Holder::User,
            "Ada",
            "arn:aws:iam::aws:policy/ReadOnlyAccess",
        )
    })
    .unwrap();
    let stays = || {
        assert_eq!(
            kind_of(map.change(|tx| tx.delete_user("Ada"))),
            Some(Kind::DeleteConflict)
        )
    };
    stays();
    map.change(|tx| tx.delete_key(Some("Ada"), &key.id))
        .unwrap();
    stays();
    map.change(|tx| tx.remove_from_group("dev", "Ada")).unwrap();
    stays();
    map.change(|tx| tx.delete_inline(Holder::User, "Ada", "send"))
        .unwrap();
    stays();
    map.change(|tx| {
        tx.detach(
            Holder::User,
            "Ada",
            "arn:aws:iam::aws:policy/ReadOnlyAccess",
        )
    })
    .unwrap();
    map.change(|tx| tx.delete_user("Ada")).unwrap();
    map.change(|tx| tx.delete_group("dev")).unwrap();
    assert!(map.0.borrow().is_empty(), "{:?}", map.0.borrow().keys());
}

#[test]
fn renamed_user_retains_keys_and_groups() {
    let map = Map::default();
    map.change(|tx| tx.create_user("ada", "/", None, &[]))
        .unwrap();
    map.change(|tx| tx.create_group("dev", "/")).unwrap();
    map.change(|tx| tx.add_to_group("dev", "ada")).unwrap();
    let key = map.change(|tx| tx.create_key(Some("ada"))).unwrap();
    map.change(|tx| tx.update_user("ada", Some("lovelace"), Some("/math/")))
        .unwrap();
    assert_eq!(
        kind_of(map.read(|tx| tx.user("ada"))),
        Some(Kind::NoSuchEntity)
    );
    assert_eq!(
        map.read(|tx| tx.key(&key.id)).unwrap().user.as_deref(),
        Some("lovelace")
    );
    let (_, users) = map
        .read(|tx| tx.users_of_group("dev", Paging::default()))
        .unwrap();
    assert_eq!(users.items[0].path, "/math/");
    map.change(|tx| tx.update_group("dev", Some("ops"), None))
        .unwrap();
    let groups = map
        .read(|tx| tx.groups_of_user("lovelace", Paging::default()))
        .unwrap();
    assert_eq!(groups.items[0].name, "ops");
}

#[test]
fn commit_fails_after_concurrent_change() {
    let map = Map::default();
    map.change(|tx| tx.create_user("ada", "/", None, &[]))
        .unwrap();
    let mut first = Transaction::new(&map, AccountId::DEFAULT, 7);
    first.create_key(Some("ada")).unwrap();
    map.change(|tx| tx.create_key(Some("ada"))).unwrap();
    assert!(
        !map.write(first.into_writes()),
        "the other key would be lost"
    );
}

#[test]
fn transaction_reads_its_own_writes() {
    let map = Map::default();
    let first = map.change(|tx| tx.create_key(None)).unwrap().id;
    let second = map.change(|tx| {
        tx.delete_key(None, &first)?;
        tx.create_key(None)
    });
    let second = second.unwrap().id;
    let third = map.change(|tx| {
        tx.delete_key(None, &second)?;
        tx.create_key(None)
    });
    let stored = map.read(|tx| tx.keys(None)).unwrap();
    assert_eq!(stored.len(), 1);
    assert_eq!(stored[0].0, third.unwrap().id);
}

#[test]
fn policy_usage_counts_and_limits_are_enforced() {
    let map = Map::default();
    map.change(|tx| tx.create_user("ada", "/", None, &[]))
        .unwrap();
    map.change(|tx| tx.create_policy("send", "/q/", SENDS, None, &[]))
        .unwrap();
    let arn = "arn:aws:iam::000000000000:policy/q/send";
    for wrong in [
        "arn:aws:iam::000000000000:policy/send",
        "arn:aws:iam::aws:policy/None",
    ] {
        let attached = map.change(|tx| tx.attach(Holder::User, "ada", wrong));
        assert_eq!(kind_of(attached), Some(Kind::NoSuchEntity), "{wrong}");
    }
    let broken = map.change(|tx| tx.attach(Holder::User, "ada", "no arn at all, but long"));
    assert_eq!(kind_of(broken), Some(Kind::Validation));
    map.change(|tx| tx.attach(Holder::User, "ada", arn))
        .unwrap();
    map.change(|tx| tx.attach(Holder::User, "ada", arn))
        .unwrap();
    map.change(|tx| tx.set_boundary(Holder::User, "ada", Some(arn)))
        .unwrap();
    let row = map.read(|tx| tx.policy(arn)).unwrap();
    assert_eq!((row.attachments, row.boundaries), (1, 1));
    for _ in 0..4 {
        map.change(|tx| tx.create_version(arn, SENDS, true))
            .unwrap();
    }
    assert_eq!(
        kind_of(map.change(|tx| tx.create_version(arn, SENDS, true))),
        Some(Kind::LimitExceeded)
    );
    assert_eq!(
        kind_of(map.change(|tx| tx.delete_version(arn, "v5"))),
        Some(Kind::DeleteConflict)
    );
    map.change(|tx| tx.delete_version(arn, "v1")).unwrap();
    assert_eq!(
        kind_of(map.read(|tx| tx.version(arn, "v1"))),
        Some(Kind::NoSuchEntity)
    );
    let own = map.read(|tx| {
        tx.policies(
            PolicyScope::Own,
            &|policy| policy.attachments > 0,
            Paging::default(),
        )
    });
    assert_eq!(own.items.len(), 1);
}

#[test]
fn invalid_policy_documents_are_rejected() {
    let map = Map::default();
    map.change(|tx| tx.create_user("ada", "/", None, &[]))
        .unwrap();
    for (document, words) in [
        ("{", "Syntax errors in policy."),
        (TRUST, "Policy document should not specify a principal."),
        (
            r#"{"Statement": {"Effect": "Allow", "Action": "*"}}"#,
            "Policy statement must contain resources.",
        ),
        (
            r#"{"Statement": {"Effect": "Allow", "Resource": "*"}}"#,
            "Policy statement must contain actions.",
        ),
        (r#"{"principal": "*"}"#, "Syntax errors in policy."),
        (r#"{"Resources": "*"}"#, "Syntax errors in policy."),
    ] {
        let put = map.change(|tx| tx.put_inline(Holder::User, "ada", "p", document));
        assert_eq!(put.unwrap_err().to_string(), words);
    }
    let role = |trust| NewRole {
        name: "night",
        path: "/",
        trust,
        ..NewRole::default()
    };
    let broken = map.change(|tx| tx.create_role(role("{")));
    assert_eq!(
        broken.unwrap_err().to_string(),
        "This policy contains invalid Json"
    );
    let created = map.change(|tx| tx.create_role(role(TRUST))).unwrap();
    assert_eq!((created.session_secs_max, created.id.len()), (3_600, 21));
    let long = format!(
        r#"{{"Statement": {{"Effect": "Allow", "Action": "{}", "Resource": "*"}}}}"#,
        "a".repeat(2_048)
    );
    let put = map.change(|tx| tx.put_inline(Holder::User, "ada", "p", &long));
    assert_eq!(kind_of(put), Some(Kind::LimitExceeded));
}

#[test]
fn pagination_returns_every_user_once() {
    let map = Map::default();
    for n in 0..7 {
        map.change(|tx| tx.create_user(&format!("u{n}"), "/", None, &[]))
            .unwrap();
    }
    // The row that lists the root's keys must not appear as a user.
    map.change(|tx| tx.create_key(None)).unwrap();
    let (mut names, mut marker) = (Vec::new(), None::<String>);
    loop {
        let paging = Paging {
            marker: marker.as_deref(),
            max: Some(3),
        };
        let page = map.read(|tx| tx.users("/", paging));
        names.extend(page.items.into_iter().map(|user| user.name));
        marker = page.marker;
        if marker.is_none() {
            break;
        }
    }
    assert_eq!(names, ["u0", "u1", "u2", "u3", "u4", "u5", "u6"]);
}
