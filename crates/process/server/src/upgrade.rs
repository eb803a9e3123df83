//! Converts the cluster's upgrade status to the admin API's document.

use levada_admin_model::upgrade::{Member, State, Upgrade};
use levada_cluster::{ClusterReport, Operator};

pub(crate) fn document(operator: &Operator, report: &ClusterReport) -> Upgrade {
    let status = operator.upgrade_status(report);
    let members = report.members.iter().map(|(node, report)| Member {
        node: node.to_string(),
        version: report.as_ref().ok().map(|report| report.version.clone()),
        format: report.as_ref().ok().map(|report| report.format),
        holds: status.holding_members.contains(node),
    });
    let mut upgrade = Upgrade {
        format: status.format,
        held_by_command: status.has_stored_hold,
        rollback_window_left_secs: status.window_left_secs,
        members: members.collect(),
        ..Upgrade::default()
    };
    let mut formats = upgrade.members.iter().map(|member| member.format);
    upgrade.newest_format = formats.clone().flatten().fold(status.format, u32::max);
    upgrade.state = if upgrade.newest_format == status.format {
        State::Final
    } else if formats.any(|format| format != Some(upgrade.newest_format)) {
        State::InProgress
    } else if upgrade.is_held() {
        State::Held
    } else {
        State::RollbackWindow
    };
    upgrade
}
