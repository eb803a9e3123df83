//! Checks and selections on fixed graphs.

use levada_admin_model::topology::{Edge, Graph, Kind, Node, Severity};
use levada_types::AccountId;

use super::checks;
use super::queues::{Listing, page};
use super::selection::{SELECTED_MAX, select};
use super::snapshot::{Snapshot, Visible};

const REGION: &str = "eu-west-1";
const TOPIC: &str = "arn:aws:sns:eu-west-1:000000000000:news";

fn queue(number: usize, backlog: u64) -> Node {
    let arn = format!("arn:aws:sqs:{REGION}:000000000000:q{number}");
    Node {
        backlog: Some(backlog),
        accepted: Some(backlog),
        oldest_age_ms: (backlog > 0).then_some(3_600_000),
        ..Node::new(Kind::Queue, arn, REGION, &format!("q{number}"))
    }
}

/// A topic that is connected to the queues numbered below `subscribed`.
fn fan_out(at_ms: u64, queues: Option<Vec<Node>>, subscribed: usize) -> Snapshot {
    let topics = Graph {
        nodes: vec![Node::new(Kind::Topic, TOPIC.to_owned(), REGION, "news")],
        edges: (0..subscribed)
            .map(|n| Edge::new(TOPIC, &queue(n, 0).id))
            .collect(),
    };
    let queues = queues.map(|nodes| Graph {
        nodes,
        edges: Vec::new(),
    });
    Snapshot::new(
        AccountId::DEFAULT,
        at_ms,
        vec![("queues", queues), ("topics", Some(topics))],
    )
}

#[test]
fn an_old_backlog_becomes_a_problem_when_it_grows() {
    let mut before = fan_out(0, Some(vec![queue(0, 10)]), 1);
    before.measure_rates(None);
    let mut after = fan_out(10_000, Some(vec![queue(0, 30)]), 1);
    after.measure_rates(Some(&before));
    let first = |snapshot: &Snapshot| {
        checks::run(&Visible::new(snapshot, &|_| true))
            .findings
            .remove(0)
    };
    assert_eq!(first(&before).severity, Severity::Warning);
    assert_eq!(first(&after).severity, Severity::Problem);
    assert!(first(&after).summary.ends_with("growing by 2.0/s"));
}

#[test]
fn a_target_is_missing_only_if_its_service_responded() {
    for (queues, expected) in [(Some(Vec::new()), (1, false)), (None, (0, true))] {
        let checks = checks::run(&Visible::new(&fan_out(0, queues, 1), &|_| true));
        assert_eq!((checks.warnings, checks.is_incomplete), expected);
    }
}

#[test]
fn many_failures_of_one_kind_do_not_displace_another() {
    let failing = |node| Node {
        error: Some("denied".to_owned()),
        ..node
    };
    let topic = Node::new(Kind::Topic, TOPIC.to_owned(), REGION, "news");
    let nodes = (0..1_000).map(|n| queue(n, 0)).chain([topic]).map(failing);
    let graph = Graph {
        nodes: nodes.collect(),
        edges: Vec::new(),
    };
    let snapshot = Snapshot::new(AccountId::DEFAULT, 0, vec![("all", Some(graph))]);
    let checks = checks::run(&Visible::new(&snapshot, &|_| true));
    assert_eq!((checks.problems, checks.findings.len()), (1_001, 50));
    assert!(checks.findings.iter().any(|f| f.resource.name == "news"));
}

#[test]
fn resources_that_the_caller_may_not_list_are_hidden() {
    let snapshot = fan_out(0, Some(vec![queue(0, 5), queue(1, 5)]), 1);
    let topics = Visible::new(&snapshot, &|permission| permission.action == "topics");
    let nodes = select(&topics, REGION, "").graph.nodes;
    let shown = Vec::from_iter(nodes.iter().map(|node| (node.name.as_str(), node.backlog)));
    assert_eq!(shown, [("q0", None), ("news", None)]);
    assert!(checks::run(&topics).findings.is_empty());
    let queues = Visible::new(&snapshot, &|permission| permission.action == "queues");
    let graph = select(&queues, REGION, "q0").graph;
    assert_eq!((graph.nodes.len(), graph.edges.len()), (1, 0));
}

#[test]
fn a_large_fan_out_shows_the_focus_and_the_unhealthy_queue() {
    let queues = (0..1_000).map(|n| queue(n, u64::from(n == 777))).collect();
    let snapshot = fan_out(0, Some(queues), 1_000);
    let nodes = select(&Visible::new(&snapshot, &|_| true), REGION, "q500")
        .graph
        .nodes;
    let find = |name: &str| nodes.iter().find(|node| node.name == name).unwrap();
    assert!(nodes.len() <= SELECTED_MAX);
    assert_eq!(
        (find("q500").severity, find("q777").severity),
        (None, Some(Severity::Warning))
    );
    assert_eq!(find("news").hidden_neighbors, 1_001 - nodes.len());
}

#[test]
fn queues_are_filtered_and_sorted_with_unavailable_ones_first() {
    let unavailable = Node {
        backlog: None,
        ..queue(2, 0)
    };
    let snapshot = fan_out(0, Some(vec![queue(1, 5), unavailable, queue(0, 0)]), 0);
    let names = |filter: &str, sort: &str| {
        let listing = Listing {
            sort: sort.to_owned(),
            page: 9,
            only_dead_letter_queues: false,
        };
        let rows = page(
            &Visible::new(&snapshot, &|_| true),
            REGION,
            filter,
            &listing,
        )
        .rows;
        Vec::from_iter(rows.into_iter().map(|row| row.queue.name))
    };
    assert_eq!(names("", "age"), ["q2", "q1", "q0"]);
    assert_eq!(names("", "waiting"), ["q1", "q0", "q2"]);
    assert_eq!(names("", "name"), ["q0", "q1", "q2"]);
    assert_eq!(names("Q1", "name"), ["q1"]);
}
