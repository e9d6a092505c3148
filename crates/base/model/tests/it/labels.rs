//! Tests that a label set with a base behaves like one without.

use std::collections::BTreeMap;
use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash, Hasher};

use model::Labels;
use proptest::prelude::*;

#[derive(Clone, Debug)]
enum Edit {
    Set(String, String),
    Remove(String),
    /// Retains labels by the length of their names.
    Retain {
        longer_than: usize,
    },
    /// Builds the set and continues editing from the result.
    Build,
}

fn edits() -> impl Strategy<Value = Vec<Edit>> {
    let name = "[a-c]{1,3}";
    let edit = prop_oneof![
        6 => (name, "[xyö]{0,2}").prop_map(|(name, value)| Edit::Set(name, value)),
        2 => name.prop_map(Edit::Remove),
        1 => (0..3_usize).prop_map(|longer_than| Edit::Retain { longer_than }),
        3 => Just(Edit::Build),
    ];
    prop::collection::vec(edit, 0..40)
}

fn hash(labels: &Labels) -> u64 {
    let mut hasher = DefaultHasher::new();
    labels.hash(&mut hasher);
    hasher.finish()
}

proptest! {
    #[test]
    fn sets_with_and_without_a_base_are_equivalent(
        start in prop::collection::btree_map("[a-c]{1,3}", "[xyö]{1,2}", 0..12),
        edits in edits(),
    ) {
        let mut expected: BTreeMap<String, String> = start.clone();
        let mut builder = start.into_iter().collect::<Labels>().to_builder();
        for edit in edits {
            match edit {
                Edit::Set(name, value) => {
                    builder.set(&name, &value);
                    if value.is_empty() { expected.remove(&name); } else { expected.insert(name, value); }
                }
                Edit::Remove(name) => {
                    builder.remove(&name);
                    expected.remove(&name);
                }
                Edit::Retain { longer_than } => {
                    builder.retain(|name, _| name.len() > longer_than);
                    expected.retain(|name, _| name.len() > longer_than);
                }
                Edit::Build => builder = builder.build().to_builder(),
            }
            prop_assert!(builder.iter().eq(expected.iter().map(|(name, value)| (&**name, &**value))));
            prop_assert_eq!(builder.len(), expected.len());
            prop_assert_eq!(builder.is_empty(), expected.is_empty());
        }
        let built = builder.build();
        let plain: Labels = expected.iter().map(|(name, value)| (&**name, &**value)).collect();
        prop_assert_eq!(&built, &plain);
        prop_assert_eq!((hash(&built), built.stable_hash()), (hash(&plain), plain.stable_hash()));
        prop_assert_eq!(built.len(), expected.len());
        for name in ["a", "b", "ab", "ccc", ""] {
            prop_assert_eq!(built.get(name), expected.get(name).map(String::as_str));
            let builder = built.to_builder();
            prop_assert_eq!(builder.get(name), built.get(name));
        }
    }

    #[test]
    fn different_sets_differ(one in prop::collection::btree_map("[ab]{1,2}", "[xy]{1,2}", 0..4),
                             other in prop::collection::btree_map("[ab]{1,2}", "[xy]{1,2}", 0..4)) {
        let labels = |set: &BTreeMap<String, String>| set.clone().into_iter().collect::<Labels>();
        prop_assert_eq!(labels(&one) == labels(&other), one == other);
        prop_assert_eq!(labels(&one).cmp(&labels(&other)), one.iter().cmp(other.iter()));
    }
}
