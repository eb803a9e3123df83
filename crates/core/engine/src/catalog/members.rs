//! Catalog commands for cluster membership: the members, which of them are draining, and the membership change in
//! progress.
//!
//! The rows describe the desired state, and each partition's leader reconciles its Raft group with them. Invariants:
//! the version increases with every change that is visible to an operator; at most one membership change is in
//! progress; a removed or replaced node is recorded, so that it can be notified.

use std::collections::BTreeMap;

use levada_types::{NodeId, PartitionId, Timestamp};

use super::Catalog;
use super::placement::Placement;
use crate::effects::Effects;
use crate::proto::{
    self, CatalogError, CatalogHead, FormerMember, MemberRow, MembersChange,
    MembersChangeKind as Kind, PartitionRow, change_members,
};

/// Maximum number of former members recorded. Beyond it, the oldest is evicted.
const FORMER_MEMBERS_MAX: usize = 64;
/// Maximum number of partitions with an operator-chosen leader. Equals the maximum number of partitions in a cluster.
const PREFERRED_LEADERS_MAX: usize = 1_025;

/// The membership state of the catalog.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Members {
    rows: BTreeMap<u64, MemberRow>,
    version: u64,
    change: Option<MembersChange>,
    /// Removed and replaced nodes, oldest first.
    former: Vec<FormerMember>,
    leaders: BTreeMap<u32, u64>,
    placement: Placement,
}

/// Read methods, used by the cluster.
impl Catalog {
    /// The members of the cluster, by node.
    pub fn members(&self) -> impl Iterator<Item = &MemberRow> {
        self.members.rows.values()
    }

    /// The member with this node ID.
    pub fn member(&self, node: NodeId) -> Option<&MemberRow> {
        self.members.rows.get(&node.0)
    }

    /// Increases with each membership change.
    pub fn members_version(&self) -> u64 {
        self.members.version
    }

    /// The membership change in progress.
    pub fn members_change(&self) -> Option<&MembersChange> {
        self.members.change.as_ref()
    }

    /// The record of a node that has left the cluster.
    pub fn former_member(&self, node: NodeId) -> Option<&FormerMember> {
        self.members.former.iter().find(|f| f.node == node.0)
    }

    /// The node that an operator has chosen to lead a partition.
    pub fn desired_leader(&self, partition: PartitionId) -> Option<NodeId> {
        self.members.leaders.get(&partition.0).copied().map(NodeId)
    }

    /// The desired replica placement of a partition. `None` means a replica on every member.
    pub fn placement_of(&self, partition: PartitionId) -> Option<&PartitionRow> {
        self.members.placement.row(partition)
    }

    /// All placement rows, in partition order.
    pub fn placements(&self) -> impl Iterator<Item = &PartitionRow> {
        self.members.placement.rows()
    }

    /// Increases with each change of the replica placement.
    pub fn placement_version(&self) -> u64 {
        self.members.placement.version()
    }
}

impl Members {
    pub(super) fn rows(&self) -> impl Iterator<Item = &MemberRow> {
        self.rows.values()
    }

    pub(super) fn placement(&self) -> &Placement {
        &self.placement
    }

    pub(super) fn load_placement_row(&mut self, row: PartitionRow) {
        self.placement.load(row);
    }

    /// The membership state that a snapshot stores outside the member and placement rows, such as the versions.
    pub(super) fn head(&self) -> CatalogHead {
        CatalogHead {
            members_version: self.version,
            members_change: self.change.clone(),
            former_members: self.former.clone(),
            leaders: self.leaders.clone().into_iter().collect(),
            placement_version: self.placement.version(),
            ..CatalogHead::default()
        }
    }

    pub(super) fn load_head(&mut self, head: CatalogHead) {
        self.version = head.members_version;
        self.placement.load_version(head.placement_version);
        self.change = head.members_change;
        self.former = head.former_members;
        self.leaders = head.leaders.into_iter().collect();
    }

    pub(super) fn load_row(&mut self, row: MemberRow) {
        self.rows.insert(row.node, row);
    }

    /// Adds a member, or updates the details that a member reports about itself.
    pub(super) fn set(
        &mut self,
        command: proto::SetMember,
        effects: &mut Effects,
    ) -> Result<(), CatalogError> {
        let mut member = command.member.ok_or(CatalogError::Unspecified)?;
        // A node's update can arrive after its removal. The node stays removed, because node IDs are never reused.
        if self.former.iter().any(|former| former.node == member.node) {
            return Err(CatalogError::NoSuchMember);
        }
        let old = self.rows.get(&member.node);
        member.draining = old.is_some_and(|old| old.draining);
        member.leaving = old.is_some_and(|old| old.leaving);
        if old == Some(&member) {
            return Ok(());
        }
        if let Some(change) = self.change.as_mut().filter(|change| {
            change.kind() == Kind::Add && change.node == 0 && change.address == member.peer_address
        }) {
            change.node = member.node;
        }
        self.rows.insert(member.node, member);
        self.mark_changed(effects);
        Ok(())
    }

    /// Removes a member.
    pub(super) fn remove(&mut self, at: Timestamp, node: u64, effects: &mut Effects) {
        let Some(row) = self.rows.remove(&node) else {
            return;
        };
        // A replacement at the same address inherits the removed member's replicas.
        let successor = self
            .rows
            .values()
            .find(|other| other.peer_address == row.peer_address);
        if let Some(successor) = successor {
            self.placement.replace(node, successor.node);
        }
        self.former.push(FormerMember {
            node,
            peer_address: row.peer_address,
            removed_at: at.as_millis(),
        });
        if self.former.len() > FORMER_MEMBERS_MAX {
            self.former.remove(0);
        }
        self.leaders.retain(|_, leader| *leader != node);
        self.mark_changed(effects);
    }

    /// Applies a membership change, or one step of it.
    pub(super) fn change(
        &mut self,
        at: Timestamp,
        command: proto::ChangeMembers,
        effects: &mut Effects,
    ) -> Result<(), CatalogError> {
        use change_members::Kind as Step;
        if command.if_version != self.version {
            return Err(CatalogError::Changed);
        }
        match command.kind.ok_or(CatalogError::Unspecified)? {
            Step::SetDraining(c) => self.row(c.node)?.draining = c.draining,
            Step::Expect(address) => {
                if self.rows.values().any(|row| row.peer_address == address) {
                    return Err(CatalogError::AlreadyMember);
                }
                self.start_change(at, Kind::Add, address, 0)?;
            }
            Step::StartRemoval(node) => {
                let address = self.row(node)?.peer_address.clone();
                // A node that is still being added can be removed. Otherwise a node that fails before it joins would
                // block all changes.
                self.change
                    .take_if(|change| change.kind() == Kind::Add && change.node == node);
                self.start_change(at, Kind::Remove, address, node)?;
                self.row(node)?.leaving = true;
            }
            Step::Removed(node) => {
                let change = self.change.as_mut().ok_or(CatalogError::NoSuchChange)?;
                if change.kind() != Kind::Remove || change.node != node {
                    return Err(CatalogError::NoSuchChange);
                }
                change.removed = true;
                self.remove(at, node, effects);
            }
            Step::Replace(node) => {
                let address = self.row(node)?.peer_address.clone();
                self.start_change(at, Kind::Replace, address, node)?;
            }
            Step::Finish(_) => {
                self.change.take().ok_or(CatalogError::NoSuchChange)?;
            }
            Step::Cancel(_) => self.cancel()?,
            Step::SetLeader(c) => {
                self.row(c.node)?;
                if self.leaders.len() < PREFERRED_LEADERS_MAX
                    || self.leaders.contains_key(&c.partition)
                {
                    self.leaders.insert(c.partition, c.node);
                }
            }
            Step::ClearLeaders(_) => self.leaders.clear(),
            Step::Place(c) => {
                // The placement has changed since the proposer read it, and these rows would undo that change.
                if c.if_version
                    .is_some_and(|version| version != self.placement.version())
                {
                    return Err(CatalogError::Changed);
                }
                let is_member = |node: &u64| self.rows.contains_key(node);
                return self.placement.set(c.rows, is_member, effects);
            }
        }
        self.mark_changed(effects);
        Ok(())
    }

    fn start_change(
        &mut self,
        at: Timestamp,
        kind: Kind,
        address: String,
        node: u64,
    ) -> Result<(), CatalogError> {
        if self.change.is_some() {
            return Err(CatalogError::ChangeUnderWay);
        }
        self.change = Some(MembersChange {
            kind: kind as i32,
            address,
            node,
            since: at.as_millis(),
            removed: false,
        });
        Ok(())
    }

    /// Cancels the change in progress, unless its node has already joined or left.
    fn cancel(&mut self) -> Result<(), CatalogError> {
        let change = self.change.as_ref().ok_or(CatalogError::NoSuchChange)?;
        let too_late = match change.kind() {
            Kind::Add => change.node != 0,
            Kind::Remove => change.removed,
            Kind::Replace => !self.rows.contains_key(&change.node),
            Kind::Unspecified => false,
        };
        if too_late {
            return Err(CatalogError::NoSuchChange);
        }
        if let Some(row) = self.rows.get_mut(&change.node) {
            row.leaving = false;
        }
        self.change = None;
        Ok(())
    }

    fn row(&mut self, node: u64) -> Result<&mut MemberRow, CatalogError> {
        self.rows.get_mut(&node).ok_or(CatalogError::NoSuchMember)
    }

    fn mark_changed(&mut self, effects: &mut Effects) {
        self.version += 1;
        effects.catalog_other = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use change_members::Kind as Step;

    fn row(node: u64) -> MemberRow {
        MemberRow {
            node,
            peer_address: format!("host-{node}:7100"),
            ..MemberRow::default()
        }
    }

    fn set(members: &mut Members, member: MemberRow) {
        let member = Some(member);
        members
            .set(proto::SetMember { member }, &mut Effects::default())
            .unwrap();
    }

    /// Returns a membership of nodes 1 to 3.
    fn three_members() -> Members {
        let mut members = Members::default();
        (1..=3).for_each(|node| set(&mut members, row(node)));
        members
    }

    fn change(members: &mut Members, kind: Step) -> Result<(), CatalogError> {
        let command = proto::ChangeMembers {
            if_version: members.version,
            kind: Some(kind),
        };
        members.change(Timestamp::from_millis(9), command, &mut Effects::default())
    }

    #[test]
    fn second_change_with_stale_version_is_rejected() {
        let mut members = three_members();
        let seen = members.version;
        let at = Timestamp::ZERO;
        let command = |kind| proto::ChangeMembers {
            if_version: seen,
            kind: Some(kind),
        };
        let mut effects = Effects::default();
        members
            .change(at, command(Step::StartRemoval(1)), &mut effects)
            .unwrap();
        assert!(effects.catalog_other);
        let second = members.change(at, command(Step::StartRemoval(2)), &mut effects);
        assert_eq!(second, Err(CatalogError::Changed));
        assert!(members.rows[&1].leaving && !members.rows[&2].leaving);
    }

    #[test]
    fn change_is_rejected_while_another_is_in_progress() {
        let mut members = three_members();
        change(&mut members, Step::Expect("host-4:7100".into())).unwrap();
        for kind in [
            Step::StartRemoval(1),
            Step::Replace(2),
            Step::Expect("host-5:7100".into()),
        ] {
            assert_eq!(
                change(&mut members, kind),
                Err(CatalogError::ChangeUnderWay)
            );
        }
        change(&mut members, Step::Cancel(proto::Done {})).unwrap();
        let taken = Step::Expect("host-1:7100".into());
        assert_eq!(
            change(&mut members, taken),
            Err(CatalogError::AlreadyMember)
        );
        change(&mut members, Step::StartRemoval(1)).unwrap();
    }

    #[test]
    fn add_cannot_be_cancelled_after_the_node_joined() {
        let mut members = three_members();
        change(&mut members, Step::Expect("host-4:7100".into())).unwrap();
        set(&mut members, row(4));
        assert_eq!(members.change.as_ref().map(|c| c.node), Some(4));
        let late = change(&mut members, Step::Cancel(proto::Done {}));
        assert_eq!(late, Err(CatalogError::NoSuchChange));
        assert_eq!(
            change(&mut members, Step::StartRemoval(1)),
            Err(CatalogError::ChangeUnderWay)
        );
        change(&mut members, Step::StartRemoval(4)).unwrap();
        assert_eq!(
            members.change.as_ref().map(|c| c.kind()),
            Some(Kind::Remove)
        );
        change(&mut members, Step::Removed(4)).unwrap();
        change(&mut members, Step::Finish(proto::Done {})).unwrap();
        assert_eq!(members.change, None);
    }

    #[test]
    fn removed_member_is_recorded_and_loses_its_leader_preferences() {
        let mut members = three_members();
        let preference = proto::SetLeader {
            partition: 7,
            node: 2,
        };
        change(&mut members, Step::SetLeader(preference)).unwrap();
        change(&mut members, Step::StartRemoval(2)).unwrap();
        assert_eq!(
            change(&mut members, Step::Removed(3)),
            Err(CatalogError::NoSuchChange)
        );
        change(&mut members, Step::Removed(2)).unwrap();
        assert!(!members.rows.contains_key(&2) && members.leaders.is_empty());
        assert_eq!(
            (members.former[0].node, members.former[0].removed_at),
            (2, 9)
        );
        let late = change(&mut members, Step::Cancel(proto::Done {}));
        assert_eq!(late, Err(CatalogError::NoSuchChange));
    }

    #[test]
    fn late_update_does_not_re_add_a_removed_member() {
        let mut members = three_members();
        change(&mut members, Step::StartRemoval(2)).unwrap();
        change(&mut members, Step::Removed(2)).unwrap();
        let late = proto::SetMember {
            member: Some(row(2)),
        };
        let rejected = members.set(late, &mut Effects::default());
        assert_eq!(rejected, Err(CatalogError::NoSuchMember));
        assert!(!members.rows.contains_key(&2) && members.former.len() == 1);
    }

    #[test]
    fn replica_placement_based_on_stale_version_is_rejected() {
        let mut members = three_members();
        let place = |members: &mut Members, nodes: Vec<u64>, if_version| {
            let row = proto::PartitionRow {
                partition: 1,
                leader: nodes[0],
                nodes,
                started: true,
            };
            let rows = vec![row];
            change(
                members,
                Step::Place(proto::PlacePartitions { rows, if_version }),
            )
        };
        let read = Some(members.placement.version());
        place(&mut members, vec![1, 2], read).unwrap();
        let late = place(&mut members, vec![2, 3], read);
        assert_eq!(late, Err(CatalogError::Changed));
        let row = members.placement.row(PartitionId(1)).unwrap();
        assert_eq!(row.nodes, [1, 2]);
        // Earlier releases send no placement version.
        place(&mut members, vec![2, 3], None).unwrap();
    }

    #[test]
    fn address_update_preserves_draining() {
        let mut members = three_members();
        let draining = proto::SetDraining {
            node: 3,
            draining: true,
        };
        change(&mut members, Step::SetDraining(draining)).unwrap();
        let moved = MemberRow {
            http_address: "elsewhere".into(),
            ..row(3)
        };
        set(&mut members, moved);
        assert!(members.rows[&3].draining);
        let mut restored = Members::default();
        restored.load_head(members.head());
        members
            .rows()
            .cloned()
            .for_each(|row| restored.load_row(row));
        assert_eq!(restored, members);
    }
}
