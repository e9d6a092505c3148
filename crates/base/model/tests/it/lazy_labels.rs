//! Tests that a list of derived label sets behaves like one of stored sets, and derives only what is read.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use model::labels::{LabelSource, MappedList};
use model::relabel::{Action, Config, Rules};
use model::{Labels, LabelsBuilder, LabelsList, LazyLabels};
use proptest::prelude::*;

/// A pod with three ports.
struct Pod {
    number: usize,
    derivations: Arc<AtomicUsize>,
}

impl LabelSource for Pod {
    fn count(&self) -> usize {
        3
    }

    fn derive(&self, index: usize) -> LabelsBuilder {
        self.derivations.fetch_add(1, Relaxed);

        let mut labels = LabelsBuilder::default();
        labels.add("port", index.to_string()).add("pod", self.number.to_string()).add("zone", "");
        labels
    }
}

fn ports_of(pods: impl IntoIterator<Item = usize>, derivations: &Arc<AtomicUsize>) -> Vec<LazyLabels> {
    let source = |number| Arc::new(Pod { number, derivations: derivations.clone() }) as Arc<dyn LabelSource>;
    let sources: Vec<_> = pods.into_iter().map(source).collect();

    sources.iter().flat_map(LazyLabels::all_of).collect()
}

/// Drops one port by a label that an earlier rule writes, and then overwrites that label.
fn without_port(port: &str) -> MappedList {
    let read = |name: &str| Config { source_labels: vec![name.to_owned()], ..Config::default() };
    let rules = Rules::new(vec![
        Config { target_label: "copy".to_owned(), ..read("port") },
        Config { action: Action::Drop, regex: port.to_owned(), ..read("copy") },
        Config { target_label: "copy".to_owned(), ..read("pod") },
    ]);

    MappedList::new(Arc::new(rules.expect("the rules are valid")))
}

#[test]
fn update_derives_only_new_members_and_frees_old_sources() {
    let derivations = Arc::default();
    let mut members = ports_of(0..1000, &derivations);
    let mut list: LabelsList = members.iter().cloned().collect();
    let mut mapped = without_port("0");
    assert_eq!(mapped.update(&list).len(), 2000);
    assert_eq!(derivations.swap(0, Relaxed), 3000);

    drop(members.splice(300..330, ports_of([5000], &derivations)));
    list = list.with_members(&members);
    mapped.update(&list);

    assert_eq!(derivations.load(Relaxed), 3);
    assert_eq!(Arc::strong_count(&derivations), 1 + 991);
}

#[test]
fn only_retained_label_sets_are_stored() {
    let derivations = Arc::default();
    let list: LabelsList = ports_of(0..100, &derivations).into_iter().collect();

    let derived: Vec<Labels> = list.iter().collect();
    assert_eq!(list.unstored_len(), 300);

    derivations.store(0, Relaxed);
    for _ in 0..2 {
        assert!(list.iter_retained().eq(&derived));
    }
    assert_eq!((derivations.load(Relaxed), list.unstored_len()), (300, 0));
}

proptest! {
    #[test]
    fn derived_and_stored_lists_are_relabeled_alike(
        versions in prop::collection::vec(prop::collection::vec(0..3_usize, 0..4), 1..5),
    ) {
        let mut first = without_port("0");
        let mut second = without_port("2");
        let mut previous = (Vec::new(), LabelsList::default());

        for pods in versions {
            let derived: LabelsList = ports_of(pods.clone(), &Arc::default()).into_iter().collect();
            let stored: LabelsList = derived.iter().collect();
            prop_assert_eq!(&derived, &stored);

            let output = second.update(&first.update(&LabelsList::concat(&[derived, stored])));
            let expected = pods.iter().chain(&pods).map(|pod| format!(r#"{{copy="{pod}", pod="{pod}", port="1"}}"#));
            let is_expected = output.iter().map(|labels| labels.to_string()).eq(expected);
            prop_assert!(is_expected);

            prop_assert_eq!(output == previous.1, pods == previous.0);
            previous = (pods, output);
        }
    }
}
