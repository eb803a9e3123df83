//! Decides on the next step, from the cluster's status and the StatefulSet's replicas. Pure.

use levada_admin_model::status::{Member, Status};

/// How the pods of a StatefulSet are named.
#[derive(Debug)]
pub(super) struct Names {
    /// The StatefulSet.
    pub(super) set: String,
    pub(super) namespace: String,
    /// This pod's ordinal.
    pub(super) own: u64,
    /// What follows the pod's name in its peer address.
    rest: String,
}

/// One operation.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Add a member at this address.
    Add(String),
    /// Remove the member at this address.
    Remove(String),
    /// Cancel the addition of this address, because its pod was scaled away.
    Cancel(String),
}

/// A scale-down whose pods could not leave within their grace period. The StatefulSet is restored to `replicas` pods,
/// and is scaled to `target` once the others are no longer members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Deferral {
    pub(super) target: u64,
    pub(super) replicas: u64,
}

/// A change of the StatefulSet or of its deferral.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Resize {
    Defer(Deferral),
    /// Scale to the deferral's target.
    Finish(u64),
    ClearDeferral,
}

impl Names {
    /// None if `pod` does not end in an ordinal.
    pub(super) fn new(
        pod: &str,
        service: &str,
        namespace: &str,
        domain: &str,
        port: u16,
    ) -> Option<Self> {
        let (set, ordinal) = pod.rsplit_once('-')?;
        Some(Self {
            set: set.to_owned(),
            namespace: namespace.to_owned(),
            own: ordinal.parse().ok()?,
            rest: format!(".{service}.{namespace}.svc.{domain}:{port}"),
        })
    }

    fn address(&self, ordinal: u64) -> String {
        format!("{}-{ordinal}{}", self.set, self.rest)
    }

    /// The ordinal in a peer address. None for a member that is no pod of this StatefulSet: operators add and remove
    /// those.
    fn ordinal(&self, address: &str) -> Option<u64> {
        let pod = address.strip_suffix(&self.rest)?;
        let ordinal = pod.strip_prefix(&self.set)?.strip_prefix('-')?;
        ordinal.parse().ok()
    }
}

fn ordinals<'a>(
    status: &'a Status,
    names: &'a Names,
    which: impl Fn(&Member) -> bool + 'a,
) -> impl Iterator<Item = u64> + 'a {
    status
        .members
        .iter()
        .filter(move |member| which(member))
        .filter_map(|member| names.ordinal(&member.peer_address))
}

/// Whether this pod makes the changes, as the lowest live member. Two concurrent coordinators do no harm, because each
/// operation fails if the members have changed since they were read.
pub(super) fn is_coordinator(status: &Status, names: &Names) -> bool {
    ordinals(status, names, Member::is_up).min() == Some(names.own)
}

/// Whether one of the first `count` pods is a member that is up.
pub(super) fn has_live_member_below(status: &Status, count: u64, names: &Names) -> bool {
    ordinals(status, names, Member::is_up).any(|ordinal| ordinal < count)
}

/// The desired number of members. A deferral applies only until the replica count is changed again.
pub(super) fn desired_members(replicas: u64, deferral: Option<Deferral>) -> u64 {
    let deferral = deferral.filter(|deferral| deferral.replicas == replicas);
    deferral.map_or(replicas, |deferral| deferral.target)
}

/// The deferral that gives every member a pod; `None` if they all have one, or the cluster is being stopped.
pub(super) fn deferral(status: &Status, replicas: u64, names: &Names) -> Option<Deferral> {
    let needed = ordinals(status, names, |_| true).max()? + 1;
    (1..needed).contains(&replicas).then_some(Deferral {
        target: replicas,
        replicas: needed,
    })
}

/// The coordinator's next change of the StatefulSet.
pub(super) fn resize(
    status: &Status,
    replicas: u64,
    stored: Option<Deferral>,
    names: &Names,
) -> Option<Resize> {
    let desired = desired_members(replicas, stored);
    let departing = |which: fn(&Member) -> bool| {
        let ordinals = ordinals(status, names, which);
        ordinals.filter(|ordinal| *ordinal >= desired).count()
    };
    let (count, down) = (departing(|_| true), departing(|member| !member.is_up()));
    // The other replicas can finish the removal of one member that has lost its pod, but not that of two.
    let is_at_risk = down > 0 && (count > 1 || status.members.len() == 2);
    if is_at_risk && let Some(deferral) = deferral(status, replicas, names) {
        return Some(Resize::Defer(deferral));
    }
    let stored = stored?;
    if desired != replicas {
        let is_done = count == 0 && status.change.is_none();
        return is_done.then_some(Resize::Finish(stored.target));
    }
    // A deferral is stored just before the replica count is restored.
    (count == 0 || replicas != stored.target).then_some(Resize::ClearDeferral)
}

/// The next step towards `desired` members; None if there is nothing to do, or a change is under way.
pub(super) fn step(status: &Status, desired: u64, names: &Names) -> Option<Step> {
    // With 0 replicas the whole cluster is stopped, and its members are kept.
    if desired == 0 {
        return None;
    }
    if let Some(change) = &status.change {
        let address = change.address.clone();
        let is_unwanted = names.ordinal(&address).is_some_and(|n| n >= desired);
        let has_not_come = change.kind == "add" && change.node.is_none();
        return (is_unwanted && has_not_come).then_some(Step::Cancel(address));
    }
    let members: Vec<u64> = ordinals(status, names, |_| true).collect();
    if let Some(last) = members.iter().max().filter(|last| **last >= desired) {
        return Some(Step::Remove(names.address(*last)));
    }
    (0..desired)
        .find(|ordinal| !members.contains(ordinal))
        .map(|ordinal| Step::Add(names.address(ordinal)))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn names(own: u64) -> Names {
        Names::new(
            &format!("lev-{own}"),
            "lev-peers",
            "ns",
            "cluster.local",
            7100,
        )
        .unwrap()
    }

    fn status(members: &[(u64, &str)], change: Value) -> Status {
        let members: Vec<Value> = members
            .iter()
            .map(|(n, state)| json!({ "peer_address": names(0).address(*n), "state": state }))
            .collect();
        serde_json::from_value(json!({ "members": members, "change": change })).unwrap()
    }

    const THREE: &[(u64, &str)] = &[(0, "self"), (1, "up"), (2, "up")];

    #[test]
    fn pod_name_must_end_in_ordinal() {
        let names = Names::new("a-b-12", "s", "n", "d", 1).unwrap();
        assert_eq!((names.set.as_str(), names.own), ("a-b", 12));
        assert_eq!(names.address(3), "a-b-3.s.n.svc.d:1");
        assert_eq!(names.ordinal("a-b-3.s.n.svc.d:1"), Some(3));
        assert_eq!(names.ordinal("a-b-3.other.n.svc.d:1"), None);
        assert!(Names::new("levada", "s", "n", "d", 1).is_none());
        assert!(Names::new("levada-x", "s", "n", "d", 1).is_none());
    }

    #[test]
    fn lowest_live_member_is_coordinator() {
        let none = Value::Null;
        assert!(is_coordinator(&status(THREE, none.clone()), &names(0)));
        let second = status(&[(0, "up"), (1, "self")], none.clone());
        assert!(!is_coordinator(&second, &names(1)));
        let alone = status(&[(0, "refused"), (1, "self")], none);
        assert!(is_coordinator(&alone, &names(1)));
        assert!(!is_coordinator(&Status::default(), &names(0)));
    }

    #[test]
    fn members_follow_replica_count_one_at_a_time() {
        let now = |members, desired| step(&status(members, Value::Null), desired, &names(0));
        assert_eq!(now(THREE, 3), None);
        assert_eq!(now(THREE, 0), None, "put away");
        assert_eq!(now(THREE, 5), Some(Step::Add(names(0).address(3))));
        assert_eq!(now(THREE, 1), Some(Step::Remove(names(0).address(2))));
        let gap = &[(0, "self"), (2, "up")];
        assert_eq!(now(gap, 3), Some(Step::Add(names(0).address(1))));
        let both = &[(0, "self"), (4, "up")];
        assert_eq!(now(both, 3), Some(Step::Remove(names(0).address(4))));
    }

    #[test]
    fn pending_change_is_awaited_unless_its_pod_was_scaled_away() {
        let change = |kind: &str, ordinal, node: Value| {
            let address = names(0).address(ordinal);
            status(
                THREE,
                json!({ "kind": kind, "address": address, "node": node }),
            )
        };
        let now = |status: &Status, desired| step(status, desired, &names(0));
        let expected = change("add", 3, Value::Null);
        assert_eq!(now(&expected, 5), None);
        assert_eq!(now(&expected, 3), Some(Step::Cancel(names(0).address(3))));
        assert_eq!(now(&change("add", 3, json!("n9")), 3), None);
        assert_eq!(now(&change("remove", 2, json!("n9")), 1), None);
    }

    const DEFERRED: Deferral = Deferral {
        target: 3,
        replicas: 5,
    };

    fn resize_of(states: &[&str], replicas: u64, stored: Option<Deferral>) -> Option<Resize> {
        let members: Vec<_> = (0..).zip(states.iter().copied()).collect();
        resize(&status(&members, Value::Null), replicas, stored, &names(0))
    }

    #[test]
    fn scale_down_is_deferred_if_a_second_member_could_stop() {
        let one_down = ["self", "up", "up", "up", "refused"];
        assert_eq!(resize_of(&["up"; 5], 3, None), None);
        for stored in [None, Some(DEFERRED)] {
            assert_eq!(
                resize_of(&one_down, 3, stored),
                Some(Resize::Defer(DEFERRED))
            );
        }
        assert_eq!(resize_of(&one_down, 5, Some(DEFERRED)), None);
        assert_eq!(resize_of(&one_down, 4, None), None);
        assert_eq!(resize_of(&one_down, 0, None), None);
        assert!(resize_of(&["self", "refused"], 1, None).is_some());
    }

    #[test]
    fn deferral_ends_when_members_have_left_or_the_replica_count_changes() {
        let at = |members, replicas| resize_of(&["up"; 5][..members], replicas, Some(DEFERRED));
        assert_eq!((at(4, 5), at(5, 3)), (None, None));
        assert_eq!(at(3, 5), Some(Resize::Finish(3)));
        for (members, replicas) in [(3, 3), (5, 4), (5, 0)] {
            assert_eq!(at(members, replicas), Some(Resize::ClearDeferral));
        }
        assert_eq!(desired_members(5, Some(DEFERRED)), 3);
        assert_eq!(desired_members(4, Some(DEFERRED)), 4);
    }

    #[test]
    fn members_outside_statefulset_are_ignored() {
        let mut with_stranger = status(THREE, Value::Null);
        with_stranger.members.push(Member {
            peer_address: "10.0.0.9:7100".to_owned(),
            state: "up".to_owned(),
            ..Member::default()
        });
        assert_eq!(step(&with_stranger, 3, &names(0)), None);
    }
}
