//! Keys that have a zone.

use super::*;

const ZONES: [&str; 3] = ["a", "b", "c"];

fn zoned(nodes: usize, keys: BTreeMap<u64, u64>, key_zones: &[&str]) -> Cluster {
    let zones = (0..=nodes).map(|index| (name(index), ZONES[index % 3].into())).collect();
    Cluster {
        zones,
        key_zones: key_zones.iter().copied().map(Name::from).collect(),
        ..Cluster::new(nodes, keys, 0)
    }
}

fn equal_weights(count: u64) -> BTreeMap<u64, u64> {
    (0..count).map(|key| (key, 1_000 + key % 7)).collect()
}

/// Returns the fraction of the load that is held in its own zone.
fn in_zone_fraction(cluster: &Cluster) -> f64 {
    let owners = cluster.owners();
    let in_zone =
        owners.iter().filter(|(key, node)| cluster.zone_of(**key).as_ref() == cluster.zones.get(*node));
    in_zone.map(|(key, _)| cluster.keys[key]).sum::<u64>() as f64 / cluster.keys.values().sum::<u64>() as f64
}

#[test]
fn keys_move_to_their_zones_when_zones_are_balanced() {
    for (nodes, keys) in [(3, 3), (3, 12), (6, 600), (3, 9_000), (150, 15_000)] {
        let mut cluster = zoned(nodes, equal_weights(keys), &ZONES);
        cluster.converge();
        assert!(
            in_zone_fraction(&cluster) > 0.999 && cluster.worst_load_ratio() <= 1.0,
            "{nodes}, {keys}: {}",
            in_zone_fraction(&cluster)
        );
    }
}

#[test]
fn load_balance_takes_priority_over_zones() {
    let mut cluster = zoned(6, equal_weights(600), &["a", "a", "a", "nowhere"]);
    cluster.converge();
    assert!(
        cluster.worst_load_ratio() <= 1.0 && in_zone_fraction(&cluster) > 0.33,
        "{}",
        in_zone_fraction(&cluster)
    );
    assert!(cluster.loads().values().all(|load| *load > 85_000), "{:?}", cluster.loads());
}

#[test]
fn keys_of_full_zone_do_not_hide_others_from_reports() {
    let mut cluster = zoned(3, equal_weights(18_000), &["a", "a", "a", "a", "a", "a", "a", "a", "b", "c"]);
    let converges = (0..40).any(|_| {
        let reports = cluster.reports(MAX_REPORTED_KEYS);
        let plan =
            plan(&cluster.proposal(), &cluster.table, &reports, "", &mut cluster.planner_state).unwrap();
        cluster.table = plan.table;
        plan.moved == 0
    });
    let owners = cluster.owners();
    let small_zone_keys = owners.iter().filter(|(key, _)| *key % 10 >= 8);
    let out_of_zone =
        small_zone_keys.filter(|(key, node)| cluster.zone_of(**key).as_ref() != cluster.zones.get(*node));
    let out_of_zone = out_of_zone.count();
    assert!(
        converges && out_of_zone < 36 && cluster.worst_load_ratio() <= 1.0,
        "{out_of_zone} of 3,600 keys are outside their zone"
    );
}

#[test]
fn mixed_weights_converge_and_join_moves_little() {
    for seed in 0..40 {
        let nodes = 3 * (1 + seed as usize % 4);
        let mut cluster = zoned(nodes, weight_mix(200 * nodes as u64, seed), &ZONES);
        cluster.converge();
        assert!(
            cluster.worst_load_ratio() <= 1.0 && in_zone_fraction(&cluster) > 0.6,
            "seed {seed}: {}",
            in_zone_fraction(&cluster)
        );
        let before = cluster.owners();
        cluster.nodes = sorted((0..=nodes).map(name));
        cluster.converge();
        let moved = cluster.moved_since(&before, nodes + 1);
        assert!(cluster.worst_load_ratio() <= 1.0 && moved < 3.0, "seed {seed}: {moved} shares");
    }
}

#[test]
fn full_table_still_moves_some_keys_to_their_zones() {
    let mut cluster = zoned(240, equal_weights(240_000), &ZONES);
    cluster.converge();
    assert!(in_zone_fraction(&cluster) > 0.6, "{}", in_zone_fraction(&cluster));
}
