//! The Raft state of one replica, for diagnosing a group that makes no progress.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use levada_types::NodeId;
use openraft::RaftMetrics;

use crate::config::TypeConfig;
use crate::group::leader_of;

/// One replica's view of its group, at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDetail {
    /// Leader, follower, candidate or learner.
    pub role: String,
    /// The replica's vote: the term, the candidate, and whether a majority has granted it.
    pub vote: String,
    /// The current leader, if known.
    pub leader: Option<NodeId>,
    /// Index of the last log entry.
    pub last_log_index: Option<u64>,
    /// Index of the last entry that is known to be committed.
    pub committed_index: Option<u64>,
    /// Index of the last applied entry.
    pub applied_index: Option<u64>,
    /// Index of the last purged entry.
    pub purged_index: Option<u64>,
    /// The voters of the latest membership in the log, committed or not. There are two sets during joint consensus, and
    /// elections and commits then need a majority of each.
    pub voters: Vec<BTreeSet<NodeId>>,
    /// Non-voting members.
    pub learners: BTreeSet<NodeId>,
    /// Index of the latest membership entry.
    pub members_index: Option<u64>,
    /// Index of the latest membership entry that is known to be committed.
    pub members_committed_index: Option<u64>,
    /// On the leader: the match index of each member.
    pub matched: BTreeMap<NodeId, Option<u64>>,
}

impl GroupDetail {
    pub(crate) fn from_metrics(metrics: &RaftMetrics<TypeConfig>) -> Self {
        let members = metrics.membership_config.membership();
        let nodes = |set: &BTreeSet<u64>| set.iter().copied().map(NodeId).collect();
        let matched = metrics.replication.iter().flatten();
        Self {
            role: format!("{:?}", metrics.state).to_lowercase(),
            vote: metrics.vote.to_string(),
            leader: leader_of(metrics.id, metrics.current_leader, metrics.state),
            last_log_index: metrics.last_log_index,
            committed_index: metrics.local_committed.map(|id| id.index),
            applied_index: metrics.last_applied.map(|id| id.index),
            purged_index: metrics.purged.map(|id| id.index),
            voters: members.get_joint_config().iter().map(nodes).collect(),
            learners: members.non_write_voter_ids().map(NodeId).collect(),
            members_index: metrics.membership_config.log_id().map(|id| id.index),
            members_committed_index: metrics
                .committed_membership_config
                .log_id()
                .map(|id| id.index),
            matched: matched
                .map(|(id, log)| (NodeId(*id), log.map(|log| log.index)))
                .collect(),
        }
    }

    /// The voter sets in which the reachable nodes are not a majority. Each of them blocks elections and commits.
    pub fn sets_without_quorum(
        &self,
        is_reachable: impl Fn(NodeId) -> bool,
    ) -> Vec<&BTreeSet<NodeId>> {
        let has_majority = |set: &&BTreeSet<NodeId>| {
            2 * set.iter().filter(|node| is_reachable(**node)).count() > set.len()
        };
        self.voters
            .iter()
            .filter(|set| !has_majority(set))
            .collect()
    }
}

struct DisplaySet<'a>(&'a BTreeSet<NodeId>);

impl fmt::Display for DisplaySet<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> = self.0.iter().map(NodeId::to_string).collect();
        write!(f, "{{{}}}", names.join(" "))
    }
}

fn index(index: Option<u64>) -> String {
    index.map_or_else(|| "none".to_owned(), |index| index.to_string())
}

impl fmt::Display for GroupDetail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, vote {}, leader ", self.role, self.vote)?;
        match self.leader {
            Some(leader) => write!(f, "{leader}")?,
            None => f.write_str("none")?,
        }
        write!(
            f,
            ", log {}..{}, committed {}, applied {}, voters",
            index(self.purged_index),
            index(self.last_log_index),
            index(self.committed_index),
            index(self.applied_index),
        )?;
        for set in &self.voters {
            write!(f, " {}", DisplaySet(set))?;
        }
        if !self.learners.is_empty() {
            write!(f, ", learners {}", DisplaySet(&self.learners))?;
        }
        write!(
            f,
            " by entry {} (committed {})",
            index(self.members_index),
            index(self.members_committed_index),
        )?;
        for (node, at) in &self.matched {
            write!(f, ", {node} at {}", index(*at))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn detail(voters: &[&[u64]]) -> GroupDetail {
        let set = |ids: &&[u64]| ids.iter().copied().map(NodeId).collect();
        GroupDetail {
            role: "follower".into(),
            vote: "T3-N1:uncommitted".into(),
            leader: None,
            last_log_index: Some(12),
            committed_index: Some(9),
            applied_index: Some(9),
            purged_index: None,
            voters: voters.iter().map(set).collect(),
            learners: BTreeSet::from([NodeId(7)]),
            members_index: Some(11),
            members_committed_index: Some(4),
            matched: BTreeMap::new(),
        }
    }

    #[test]
    fn joint_consensus_needs_both_majorities() {
        let half = detail(&[&[1, 2, 3], &[2, 3, 4]]);
        assert!(half.sets_without_quorum(|node| node.0 > 1).is_empty());
        let old = BTreeSet::from([NodeId(1), NodeId(2), NodeId(3)]);
        assert_eq!(half.sets_without_quorum(|node| node.0 > 2), [&old]);
        assert_eq!(half.sets_without_quorum(|_| false).len(), 2);
    }

    #[test]
    fn display_formats_state_on_one_line() {
        assert_eq!(
            detail(&[&[1, 2], &[2, 3]]).to_string(),
            "follower, vote T3-N1:uncommitted, leader none, log none..12, committed 9, applied 9, voters {n1 n2} \
             {n2 n3}, learners {n7} by entry 11 (committed 4)"
        );
    }
}
