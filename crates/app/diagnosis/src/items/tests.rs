//! Tests of the selection of items, and of the conclusions from observations.

use component::LabelMatcher as _;
use node_state::log_sources::LogSourceState;

use super::observation::{Hop, Losses};
use super::selection::Selection;
use super::sources::Source;
use super::*;

fn passing(next: &[&str]) -> Hop {
    Hop { next: next.iter().map(|id| (*id).to_owned()).collect(), has_passed: true, ..Hop::default() }
}

fn unseen(next: &[&str], losses: Losses) -> Hop {
    Hop { has_passed: false, losses, ..passing(next) }
}

fn dropping(next: &[&str], has_passed: bool) -> Hop {
    Hop { has_passed, dropped_by: Some("a rule".to_owned()), ..passing(next) }
}

fn writer(outcome: Outcome) -> Hop {
    Hop { ends: vec![Step::new(Stage::Receiver, outcome, "it responds")], ..unseen(&[], Losses::None) }
}

fn node(hops: Vec<(&str, Hop)>) -> Observation {
    let hops = hops.into_iter().map(|(id, hop)| (id.to_owned(), hop)).collect();
    Observation { hops, ..Observation::default() }
}

fn cluster(nodes: Vec<Observation>) -> Observations {
    nodes.into_iter().enumerate().map(|(index, node)| (index.to_string(), node)).collect()
}

fn result(nodes: Vec<Observation>) -> Step {
    path::follow(&cluster(nodes), "logs").unwrap().result
}

fn through(filter: Hop, delivery: Outcome) -> Observation {
    node(vec![("in", passing(&["filter"])), ("filter", filter), ("out", writer(delivery))])
}

#[test]
fn first_line_names_the_component_that_drops() {
    let all = result(vec![through(dropping(&["out"], false), Outcome::Sent)]);
    let some = result(vec![through(dropping(&["out"], true), Outcome::Sent)]);

    assert!(all.to_string().starts_with("Not sent: all observed logs are dropped in filter by a rule"));
    assert!(some.to_string().starts_with("Partly sent: some logs are dropped in filter by a rule"));
}

#[test]
fn unobserved_component_passes_only_if_it_has_never_dropped() {
    let outcome = |losses, delivery| result(vec![through(unseen(&["out"], losses), delivery)]).outcome();

    assert_eq!(outcome(Losses::None, Outcome::Sent), Outcome::Sent);
    assert_eq!(outcome(Losses::Possible, Outcome::Sent), Outcome::Unconfirmed);
    assert_eq!(outcome(Losses::Possible, Outcome::NotSent), Outcome::NotSent);
    assert_eq!(outcome(Losses::All, Outcome::Sent), Outcome::NotSent);
}

#[test]
fn filtering_branch_is_no_loss_but_a_failing_writer_is() {
    let outcome = |branch: Hop| {
        let hops =
            vec![("in", passing(&["branch", "out"])), ("branch", branch), ("out", writer(Outcome::Sent))];
        result(vec![node(hops)]).outcome()
    };

    assert_eq!(outcome(dropping(&["out"], false)), Outcome::Sent);
    assert_eq!(outcome(writer(Outcome::NotSent)), Outcome::Partial);
}

#[test]
fn sampling_decision_of_another_node_applies() {
    let sampler = || Hop { is_clustered: true, is_buffer: true, ..unseen(&["out"], Losses::Possible) };
    let receiving = || through(sampler(), Outcome::Sent);
    let owner = || node(vec![("filter", dropping(&["out"], false)), ("out", writer(Outcome::Sent))]);

    assert!(path::is_waiting(&cluster(vec![receiving()])));
    assert!(!path::is_waiting(&cluster(vec![receiving(), owner()])));
    assert_eq!(result(vec![receiving()]).outcome(), Outcome::Unconfirmed);
    assert_eq!(result(vec![receiving(), owner()]).outcome(), Outcome::NotSent);
}

#[test]
fn unreadable_source_counts_on_any_node_but_a_missing_file_only_alone() {
    let with_source = |state| {
        let source = Source { component: "in".to_owned(), state, step: Step::failed(Stage::Source, "no") };
        Observation { sources: vec![source], ..Observation::default() }
    };
    let sending = || through(passing(&["out"]), Outcome::Sent);

    assert_eq!(result(vec![sending(), with_source(LogSourceState::Failed)]).outcome(), Outcome::Partial);
    assert_eq!(result(vec![sending(), with_source(LogSourceState::Missing)]).outcome(), Outcome::Sent);
    assert_eq!(result(vec![with_source(LogSourceState::Missing)]).outcome(), Outcome::NotSent);
}

#[test]
fn silent_application_is_unconfirmed_if_it_could_push() {
    let outcome = |receiver: Option<&str>, title: &str| {
        let node = Observation { receiver: receiver.map(str::to_owned), ..Observation::default() };
        absence(&cluster(vec![node]), ItemSignal::Logs, title, true).result.outcome()
    };

    assert_eq!(outcome(Some("in"), "cart-0"), Outcome::Unconfirmed);
    assert_eq!(outcome(None, "cart-0"), Outcome::NotSent);
    assert_eq!(outcome(Some("in"), "/var/log/app.log"), Outcome::NotSent);
}

#[test]
fn pattern_without_files_precedes_the_rule_of_another_pipeline() {
    let causes = vec![Step::failed(Stage::TargetRules, "a rule"), Step::failed(Stage::Source, "no file")];
    let nodes = cluster(vec![Observation { causes, ..Observation::default() }]);

    assert_eq!(absence(&nodes, ItemSignal::Logs, "cart-0", true).result.to_string(), "Not sent: no file.");
}

#[test]
fn items_are_selected_by_their_origin_and_not_by_other_attributes() {
    let file = "/var/log/pods/shop_cart-0_1234/app/0.log";
    let labels = [("filename", file), ("service.name", "cart"), ("job", "pods"), ("user", "alice")];
    let matches = |target: &str| Selection::new(target).unwrap().matches(&labels);

    for target in [file, "cart", "pods", "cart-0", "shop/cart-0", "ns/shop", "sts/cart"] {
        assert!(matches(target), "{target}");
    }
    for target in ["/var/log", "car", "ads/cart-0", "alice", "user=alice"] {
        assert!(!matches(target), "{target}");
    }
}

#[test]
fn source_without_a_line_precedes_the_state_of_the_queue() {
    let step = Step::new(Stage::Source, Outcome::Unconfirmed, "no line");
    let source = Source { component: "in".to_owned(), state: LogSourceState::Reading, step };
    let queue =
        Hop { ends: vec![Step::new(Stage::Queue, Outcome::Pending, "queued")], ..unseen(&[], Losses::None) };
    let idle = node(vec![("in", unseen(&["out"], Losses::None)), ("out", queue)]);

    assert_eq!(result(vec![Observation { sources: vec![source], ..idle }]).text, "no line");
}

#[test]
fn receiver_that_rejects_the_signal_is_named() {
    let rejecting_receivers = vec!["closed".to_owned()];
    let node = Observation { receiver: Some("in".to_owned()), rejecting_receivers, ..Observation::default() };

    let text = absence(&cluster(vec![node]), ItemSignal::Traces, "cart", false).result.text;

    assert!(text.ends_with("closed are rejected, because output.traces is empty"), "{text}");
}

#[test]
fn pod_needs_a_file_on_only_one_node() {
    let with_files = |first: bool, second: bool| Observation {
        pod_has_file: [("cart-0".to_owned(), first), ("cart-1".to_owned(), second)].into(),
        ..Observation::default()
    };

    assert!(pod_without_file(&cluster(vec![with_files(true, false), with_files(false, true)])).is_none());
    assert!(pod_without_file(&cluster(vec![with_files(true, false)])).unwrap().text.ends_with("cart-1"));
}
