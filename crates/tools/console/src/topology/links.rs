//! Links to resources in any region.

use levada_admin_model::endpoints::{Remote, name_in_arn};
use levada_admin_model::schedules::split_name;
use levada_admin_model::topology::{Kind, Node};

use crate::view::View;

/// The resource's own page, or its place in the topology if its type has no page.
pub(crate) fn resource(view: &View<'_>, node: &Node) -> String {
    let section = match node.kind {
        Kind::Queue if node.is_dead_letter_queue => "dead-letters",
        Kind::Queue => "queues",
        Kind::Topic => "topics",
        Kind::Stream => "streams",
        Kind::Function => "functions",
        Kind::DeliveryStream => "delivery",
        Kind::Bucket => "buckets",
        Kind::LogGroup => "logs",
        Kind::Alarm => "alarms",
        Kind::Stack => "stacks",
        Kind::Pipe => "pipes",
        Kind::Schedule => {
            return view.link_in(&node.region, &["schedules"], &[("group", &node.name)]);
        }
        Kind::SingleSchedule => {
            let (group, name) = split_name(&node.name);
            let path = ["schedules", name];
            // A schedule that deleted itself after a failure has no page.
            let path = &path[..if node.is_missing { 1 } else { 2 }];
            return view.link_in(&node.region, path, &[("group", group.unwrap_or_default())]);
        }
        Kind::EventBus => return view.link_in(&node.region, &["rules"], &[("bus", &node.name)]),
        Kind::Rule => {
            let path = node.id.split_once(":rule/").map_or("", |(_, path)| path);
            let (bus, name) = path.rsplit_once('/').unwrap_or(("", path));
            return view.link_in(&node.region, &["rules", name], &[("bus", bus)]);
        }
        Kind::Table | Kind::ApiDestination | Kind::External => {
            let section = match node.kind {
                Kind::Table => "tables",
                Kind::ApiDestination => "api-destinations",
                _ if Remote::name_in(&node.id).is_some() => "remotes",
                _ => return neighborhood(view, node),
            };
            // A remote belongs to no region.
            let region = Some(node.region.as_str()).filter(|region| !region.is_empty());
            let name = name_in_arn(&node.id).unwrap_or(&node.name);
            return view.link_in(
                region.unwrap_or(view.scope.region.as_str()),
                &[section, name],
                &[],
            );
        }
    };
    view.link_in(&node.region, &[section, &node.name], &[])
}

/// Whether a node of the topology has a page: it is visible to the user, or it is a resource at a remote.
pub(crate) fn has_page(node: &Node) -> bool {
    !node.is_placeholder || Remote::name_in(&node.id).is_some()
}

pub(crate) fn neighborhood(view: &View<'_>, node: &Node) -> String {
    view.link_in(&node.region, &["topology"], &[("focus", &node.id)])
}
