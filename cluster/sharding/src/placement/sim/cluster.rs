//! The simulated cluster: the owner of each key after each table, and whether the owner has measured its
//! weight.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::super::{
    MAX_REPORTED_KEYS, PlannerState, Proposal, Report, Table, WeightedKey, domain_of_rank, forecast,
    mostly_unmeasured, plan,
};
use super::script::{Event, Script};
use super::verify::Verifier;
use crate::Name;
use crate::ring::Ring;

/// The number of tables until a new owner has measured a key. With the usual interval, the first scrape may
/// be a minute away.
const TABLES_UNTIL_MEASURED: u32 = 2;
/// The number of tables within which a cluster must converge if its reports list all keys.
const MAX_TABLES: usize = 10;

/// The number of planning rounds with weights that only fluctuate.
const FLUCTUATION_ROUNDS: usize = 12;

/// A replica of a key.
#[derive(Debug, Clone)]
pub(super) struct HeldKey {
    pub(super) domain: Name,
    pub(super) key: u64,
    pub(super) weight: u64,
    pub(super) is_giant: bool,
    pub(super) owner: Name,
    /// The number of tables since the key moved to its owner.
    tables_since_move: u32,
}

/// The owner of each replica of each key.
pub(super) type Owners = BTreeMap<(Name, u64), Name>;

pub(super) struct Cluster {
    pub(super) script: Script,
    pub(super) nodes: Vec<Name>,
    pub(super) keys: Vec<HeldKey>,
    rng: StdRng,
    ring: Ring,
    pub(super) zones: BTreeMap<Name, Name>,
    table: Table,
    planner_state: PlannerState,
    /// The owners at the time that the cluster converged.
    pub(super) converged: Owners,
    next_name: usize,
    next_key: u64,
}

impl Cluster {
    pub(super) fn new(seed: u64, shares_by_mean: bool) -> Self {
        let script = Script::from_seed(seed);
        let (light, giants, nodes) = (script.light.clone(), script.giants.clone(), script.nodes);
        let mut cluster = Self {
            script,
            nodes: Vec::new(),
            keys: Vec::new(),
            rng: StdRng::seed_from_u64(seed ^ 0x5eed),
            ring: Ring::new(Vec::<Name>::new()),
            zones: BTreeMap::new(),
            table: Table::default(),
            planner_state: PlannerState::with_shares_by_mean(shares_by_mean),
            converged: Owners::new(),
            next_name: 0,
            next_key: 0,
        };
        (0..nodes).for_each(|_| cluster.join());
        light.into_iter().for_each(|weight| cluster.add_key(weight, false));
        giants.into_iter().for_each(|weight| cluster.add_key(weight, true));
        cluster
    }

    /// Measures planning time with one giant and `keys` light keys.
    pub(super) fn benchmark(nodes: usize, keys: u64) -> [Duration; 3] {
        let mut cluster = Self::new(0, false);
        (cluster.nodes, cluster.next_name) = (Vec::new(), 0);
        cluster.keys.clear();
        (0..nodes).for_each(|_| cluster.join());
        (0..keys).for_each(|key| cluster.add_key(500 + key % 500, false));
        cluster.add_key(keys * 200, true);
        cluster.keys.iter_mut().for_each(|held| held.tables_since_move = TABLES_UNTIL_MEASURED);
        let plan_once = |cluster: &mut Self| {
            let (reports, proposal) = (cluster.reports(MAX_REPORTED_KEYS), cluster.proposal());
            let started = Instant::now();
            let plan =
                plan(&proposal, &cluster.table, &reports, "author", &mut cluster.planner_state).unwrap();
            let elapsed = started.elapsed();
            cluster.table = plan.table;
            cluster.apply_proposal();
            cluster.keys.iter_mut().for_each(|held| held.tables_since_move = TABLES_UNTIL_MEASURED);
            (elapsed, plan.moved)
        };
        let (first, _) = plan_once(&mut cluster);
        let last =
            std::iter::repeat_with(|| plan_once(&mut cluster)).find(|(_, moved)| *moved == 0).unwrap().0;
        let reports: Vec<_> = cluster.nodes.iter().cloned().zip(cluster.reports(usize::MAX)).collect();
        let started = Instant::now();
        assert!(
            !forecast(&cluster.proposal(), &cluster.table, &reports, &[name_of(nodes)], &[], &[])
                .moves
                .is_empty()
        );
        [first, last, started.elapsed()]
    }

    /// Runs the script and stops at the first violation.
    pub(super) fn run(&mut self) -> Result<(), String> {
        self.reconcile("initial state")?;
        for event in self.script.events.clone() {
            // Keep at least two nodes, so that there is load to balance.
            let event = if self.nodes.len() < 3 { Event::Join } else { event };
            let before = Verifier::before(self);
            let predicted = self.predict(event);
            self.apply_event(event)?;
            self.reconcile(&format!("{event:?}"))?;
            before.verify_moves(self, event)?;
            if let Some(expected) = predicted {
                Verifier::verify_forecast(self, &expected).map_err(|error| format!("{event:?}: {error}"))?;
            }
        }
        Ok(())
    }

    fn apply_event(&mut self, event: Event) -> Result<(), String> {
        let first_giant = self.keys.iter().find(|held| held.is_giant).map(|held| (held.key, held.weight));
        let light = self.script.light[0];
        match event {
            Event::Join => self.join(),
            Event::Leave => self.leave(self.heaviest_node()),
            Event::Restart { before_next_plan: soon } => {
                let name = self.heaviest_node();
                self.leave(name);
                if !soon {
                    self.reconcile("node stopped for a restart")?;
                }
                self.nodes.push(name_of(name));
                self.change_ring();
            }
            Event::Grow => {
                for step in 1..=20 {
                    let Some((key, weight)) = first_giant else { break };
                    self.set_weight(key, weight + weight * step / 20);
                    self.write_table()?;
                }
            }
            Event::Shrink => first_giant.into_iter().for_each(|(key, _)| self.set_weight(key, light)),
            Event::Appear => self.add_key(light * 300, true),
            Event::Churn => {
                let removed = self
                    .keys
                    .iter()
                    .filter(|held| !held.is_giant && held.key.is_multiple_of(10))
                    .map(|held| held.key);
                let removed: std::collections::BTreeSet<u64> = removed.collect();
                self.keys.retain(|held| !removed.contains(&held.key));
                removed.iter().for_each(|_| self.add_key(light, false));
            }
        }
        Ok(())
    }

    /// Returns the forecast that the CLI would print before the event, if there is one.
    fn predict(&self, event: Event) -> Option<Owners> {
        let (add, remove) = match event {
            Event::Join => (vec![name_of(self.next_name)], vec![]),
            Event::Leave => (vec![], vec![name_of(self.heaviest_node())]),
            _ => return None,
        };
        // A forecast does not know the zones of new nodes.
        if self.script.zones > 0 {
            return None;
        }
        let reports: Vec<_> = self.nodes.iter().cloned().zip(self.reports(usize::MAX)).collect();
        let forecast = forecast(&self.proposal(), &self.table, &reports, &add, &remove, &[]);
        let mut owners = self.owners();
        owners.extend(forecast.moves.into_iter().map(|step| ((step.domain, step.key), step.to)));
        Some(owners)
    }

    /// Plans until no key moves, then verifies that fluctuating weights cause no oscillation.
    fn reconcile(&mut self, after: &str) -> Result<(), String> {
        let listed = self.keys.len() / self.nodes.len() / MAX_REPORTED_KEYS;
        let tables = MAX_TABLES + 2 * listed * self.nodes.len();
        let converged = (0..tables).find_map(|_| match self.write_table() {
            Ok(moved) => (moved == 0
                && self.keys.iter().all(|held| held.tables_since_move > TABLES_UNTIL_MEASURED))
            .then_some(Ok(())),
            Err(error) => Some(Err(error)),
        });
        converged
            .unwrap_or_else(|| Err(format!("keys are still moving after {tables} tables")))
            .map_err(|error| format!("{after}: {error}"))?;
        Verifier::verify_shares(self).map_err(|error| format!("{after}: {error}"))?;
        self.converged = self.owners();
        let weights: Vec<u64> = self.keys.iter().map(|held| held.weight).collect();
        let mut tables = 0;
        let mut moves = vec![0; weights.len()];
        for round in 0..=FLUCTUATION_ROUNDS {
            for (held, weight) in self.keys.iter_mut().zip(&weights) {
                // The last round restores the original weights.
                held.weight = if round == FLUCTUATION_ROUNDS {
                    *weight
                } else {
                    weight * self.rng.random_range(98..=102) / 100
                };
            }
            tables += usize::from(self.write_table()? > 0);
            self.keys
                .iter()
                .zip(&mut moves)
                .for_each(|(held, moves)| *moves += u32::from(held.tables_since_move == 0));
        }
        // A node that was just within its bounds may exceed them, but no key may move twice.
        let moved_twice = moves.iter().filter(|moves| **moves > 1).count();
        if tables > FLUCTUATION_ROUNDS / 3 || moved_twice > 0 {
            return Err(format!(
                "{after}: {tables} tables moved keys and {moved_twice} keys moved repeatedly, although weights \
                 fluctuated by only 2%"
            ));
        }
        Ok(())
    }

    pub(super) fn owners(&self) -> Owners {
        self.keys.iter().map(|held| ((held.domain.clone(), held.key), held.owner.clone())).collect()
    }

    /// Runs one planning round. Returns the number of keys that moved.
    fn write_table(&mut self) -> Result<usize, String> {
        let reports = self.reports(MAX_REPORTED_KEYS);
        let proposal = self.proposal();
        if mostly_unmeasured(&reports) {
            // Advance time. The cluster has not converged just because nothing moved.
            self.apply_proposal();
            return Ok(usize::MAX);
        }
        let plan = plan(&proposal, &self.table, &reports, "author", &mut self.planner_state)
            .ok_or("no plan was produced")?;
        self.table = plan.table;
        let moved = self.apply_proposal();
        if moved.values().sum::<usize>() != plan.moved {
            return Err("the moved keys differ from the plan".to_owned());
        }
        match moved.values().max() {
            Some(max) if *max > MAX_REPORTED_KEYS => Err(format!("{max} keys left a node at once")),
            _ => Ok(plan.moved),
        }
    }

    /// Moves keys to their proposed owners. Returns how many each node gave up.
    fn apply_proposal(&mut self) -> BTreeMap<Name, usize> {
        let proposal = self.proposal();
        let mut moved = BTreeMap::new();
        for held in &mut self.keys {
            held.tables_since_move += 1;
            let owner = proposal.owner_name(&held.domain, held.key).unwrap();
            if *owner != held.owner {
                *moved.entry(std::mem::replace(&mut held.owner, owner.clone())).or_default() += 1;
                held.tables_since_move = 0;
            }
        }
        moved
    }

    pub(super) fn proposal(&self) -> Proposal {
        Proposal::new(self.ring.clone(), &self.zones, &self.table)
    }

    fn reports(&self, limit: usize) -> Vec<Report> {
        let mut held: BTreeMap<&Name, Vec<WeightedKey>> =
            self.nodes.iter().map(|name| (name, Vec::new())).collect();
        for key in &self.keys {
            let weight =
                (key.tables_since_move >= TABLES_UNTIL_MEASURED || limit == usize::MAX).then_some(key.weight);
            let weighted_key = WeightedKey {
                domain: key.domain.clone(),
                key: key.key,
                weight,
                is_proposed_owner: true,
                zone: None,
            };
            held.get_mut(&key.owner).unwrap().push(weighted_key);
        }
        held.into_values().map(|keys| Report::new(&self.table, 0, None, keys, limit)).collect()
    }

    fn add_key(&mut self, weight: u64, is_giant: bool) {
        self.next_key += 1;
        let key = xxhash_rust::xxh3::xxh3_64(&self.next_key.to_le_bytes());
        let proposal = self.proposal();
        for replica in 0..self.script.replicas {
            let domain =
                if replica == 0 { Name::from("pods") } else { Name::from(domain_of_rank("pods", replica)) };
            let owner = proposal.owner_name(&domain, key).unwrap().clone();
            self.keys.push(HeldKey { domain, key, weight, is_giant, owner, tables_since_move: 0 });
        }
    }

    fn set_weight(&mut self, key: u64, weight: u64) {
        let is_giant = weight > 50 * self.script.light[0];
        self.keys
            .iter_mut()
            .filter(|held| held.key == key)
            .for_each(|held| (held.weight, held.is_giant) = (weight, is_giant));
    }

    /// Returns the node with the heaviest key, whose departure has the largest effect.
    fn heaviest_node(&self) -> usize {
        let heaviest = self.keys.iter().max_by_key(|held| held.weight).unwrap();
        heaviest.owner.rsplit_once('-').unwrap().1.parse().unwrap()
    }

    fn join(&mut self) {
        self.nodes.push(name_of(self.next_name));
        self.next_name += 1;
        self.change_ring();
    }

    fn leave(&mut self, node: usize) {
        self.nodes.retain(|name| *name != name_of(node));
        self.change_ring();
    }

    fn change_ring(&mut self) {
        self.nodes.sort_unstable();
        self.ring = Ring::new(self.nodes.clone());
        if self.script.zones > 0 {
            let zone =
                |name: &Name| name.rsplit_once('-').unwrap().1.parse::<usize>().unwrap() % self.script.zones;
            self.zones = self
                .nodes
                .iter()
                .map(|name| (name.clone(), Name::from(format!("zone-{}", zone(name)))))
                .collect();
        }
        self.apply_proposal();
    }
}

fn name_of(index: usize) -> Name {
    Name::from(format!("node-{index:02}"))
}
