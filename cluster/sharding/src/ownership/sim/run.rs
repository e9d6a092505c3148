//! Executes script operations and implements the driver: sending, scrape loops and leaving.

use rand::RngExt;

use super::super::mutant::Mutant;
use super::cluster::{Cluster, Event, NodeEvent, START_MS};
use super::gossip::{CONVERGE_MS, DETECT_MS, MemberState, PROPAGATION_MS, Stage};
use super::node::{CLUSTER, Loop, Node, domain_of, name_of};
use super::script::{Class, Op};
use crate::ClaimKey;
use crate::ownership::{Action, Name, NodeState, Start, StartReason, StopReason, Stopped};
use crate::slots::SlotClock;

/// A leaving node must exit within this many ms.
const LEAVE_MS: u64 = 25_000;

impl Cluster {
    pub(super) fn execute(&mut self, op: Op) {
        self.log.trace(self.now, format_args!("op {op:?}"));
        match op {
            Op::Start(node) => self.start(node),
            Op::Leave(node) => self.begin_leave(node, None),
            Op::Restart(node, delay) => self.begin_leave(node, Some(delay)),
            Op::Crash(node) => self.crash(node),
            Op::Stall(node, duration_ms) => self.stall(node, duration_ms),
            Op::Cut(sides) => self.cut(sides),
            Op::Sever(from, to) => self.sever(from, to),
            Op::Heal => self.heal(),
            Op::Break(from, to, duration_ms) => {
                self.network.break_stream(from, to, self.now + duration_ms);
                self.schedule_after(duration_ms, from, NodeEvent::Connected(to));
            }
            Op::Discover(node, key, is_discovered) => self.rediscover(node, key, is_discovered),
            Op::WriteTable(number) => self.write_table(number),
            Op::LearnLagging(node, lagging) => self.learn_lagging(node, lagging),
        }
    }

    fn learn_lagging(&mut self, node: usize, lagging: u32) {
        let Some(running) = self.nodes.get_mut(&node) else { return };
        running.lagging = lagging;
        self.schedule_after(0, node, NodeEvent::View);
    }

    fn start(&mut self, node: usize) {
        if self.nodes.contains_key(&node) {
            return;
        }
        let incarnation = self.actual_states.get(&node).map_or(1, |member| member.incarnation + 1);
        self.actual_states.insert(node, MemberState { incarnation, stage: Stage::Viewer });
        let skew = self.script.skews[node];
        self.nodes.insert(node, Node::new(node, incarnation, skew, self.now, self.mutant));
        self.begin_quorum(node);
        let first = self.nodes.len() == 1;
        let sync = if first { 0 } else { self.rng.random_range(50..2_000) };
        self.schedule_after(0, node, NodeEvent::Tick);
        self.schedule_after(sync, node, NodeEvent::Sync(0));
        let discover = self.rng.random_range(0..2_500);
        self.schedule_after(discover, node, NodeEvent::Discover);
        if !self.table.is_empty() {
            self.send_table(node);
        }
        self.propagate_state(node);
    }

    fn begin_leave(&mut self, node: usize, restart_after: Option<u64>) {
        // At least one node must stay.
        if !self.has_survivor(node) {
            return;
        }
        let Some(running) =
            self.nodes.get_mut(&node).filter(|node| !node.stalled && node.stage != Stage::Terminating)
        else {
            return;
        };
        running.leave_started_at = Some(self.now);
        running.restart_after = restart_after;
        self.enter_stage(node, Stage::Terminating);
    }

    pub(super) fn exit(&mut self, node: usize) {
        if self.is_still_voter(node) {
            return self.schedule_after(200, node, NodeEvent::Exit);
        }
        let Some(exited) = self.nodes.remove(&node) else { return };
        self.actual_states.insert(node, MemberState { incarnation: exited.incarnation, stage: Stage::Left });
        self.log.trace(self.now, format_args!("node-{node} has left"));
        let known_nodes = exited.membership.nodes();
        // If other nodes fail at the same time, the node may have to exit with keys.
        let fault_free = matches!(self.script.class, Class::Planned | Class::Lossy | Class::Sets);
        if fault_free
            && !exited.loops.is_empty()
            && known_nodes.iter().any(|node| node.state == NodeState::Participant)
        {
            self.log.violation(format!(
                "node-{node} exited while still holding {:?}",
                exited.loops.keys().collect::<Vec<_>>()
            ));
        }
        self.propagate_state(node);
        self.close_streams(node);
        if let Some(delay) = exited.restart_after {
            self.schedule_at(self.now + delay, Event::Op(Op::Start(node)));
        }
    }

    /// Kills a node, unless no working node would remain.
    fn crash(&mut self, node: usize) {
        if !self.nodes.contains_key(&node) || !self.has_survivor(node) {
            return;
        }
        self.nodes.remove(&node);
        // During other membership changes, a claim may also wait for those to propagate.
        let quiet = self.script.is_quiet_around(self.now - START_MS);
        let propagation_ms = if quiet { 0 } else { PROPAGATION_MS };
        self.log.fault(self.now, self.now + DETECT_MS.end() + CONVERGE_MS + propagation_ms);
        self.mark_silent(node);
        self.close_streams(node);
    }

    /// Returns whether another working node exists.
    fn has_survivor(&self, node: usize) -> bool {
        let is_working = |other: &Node| {
            other.stage == Stage::Participant && other.synced && other.discovered && !other.stalled
        };
        self.nodes.values().any(|other| other.index != node && is_working(other))
    }

    /// Breaks the streams of a node that has exited.
    fn close_streams(&mut self, node: usize) {
        for other in 0..self.script.nodes {
            self.network.break_stream(node, other, self.now);
            self.network.break_stream(other, node, self.now);
        }
    }

    fn stall(&mut self, node: usize, duration_ms: u64) {
        let Some(running) = self.nodes.get_mut(&node).filter(|node| !node.stalled) else { return };
        running.stalled = true;
        self.schedule_at(self.now + duration_ms, Event::Wake(node));
        self.log.fault(self.now, self.now + duration_ms.max(*DETECT_MS.end()) + PROPAGATION_MS + CONVERGE_MS);
        self.mark_silent(node);
    }

    fn cut(&mut self, sides: u32) {
        self.network.cut = Some(sides);
        if self.script.class == Class::Majority {
            return self.cut_majority(sides);
        }
        self.log.fault(self.now, self.now + DETECT_MS.end() + CONVERGE_MS);
        self.log.cut = Some((self.now, sides));
        for node in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.mark_silent(node);
        }
    }

    fn heal(&mut self) {
        self.network.cut = None;
        self.release_delayed();
        self.silent_since.clear();
        self.log.healed_at = Some(self.now);
        for node in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.propagate_state(node);
            for other in self.others(node) {
                let delay = self.rng.random_range(0..1_000);
                self.schedule_after(delay, node, NodeEvent::Connected(other));
            }
        }
    }

    fn rediscover(&mut self, node: usize, key: usize, is_discovered: bool) {
        let plan = self.script.keys[key];
        // The first two nodes never lose a key, so that some node always discovers it.
        let Some(running) =
            self.nodes.get_mut(&node).filter(|running| running.discovered && (is_discovered || node > 1))
        else {
            return;
        };
        if is_discovered {
            running.keys.insert((plan.domain, plan.key), plan.interval_ms);
        } else if running.keys.remove(&(plan.domain, plan.key)).is_some() {
            // The key is free immediately, but the claimer may have to wait for a provisional peer.
            self.log.key_fault(plan.key, self.now, self.now + 7_000);
        }
        self.update_keys(node, plan.domain);
    }

    /// Executes a machine's action.
    pub(super) fn execute_action(&mut self, node: usize, action: Action) {
        if !matches!(action, Action::Send { .. }) {
            self.log.trace(self.now, format_args!("node-{node} {action:?}"));
        }
        match action {
            Action::Send { to, envelope } => self.send(node, &to, &envelope),
            Action::Start(start) => self.start_loop(node, start),
            Action::Stop { domain, key, reason } => self.stop_loop(node, domain, key, &reason),
            Action::Fence { .. } => {
                let running = self.nodes.get_mut(&node).unwrap();
                running.loops.clear();
                running.synced = false;
                running.sync_round += 1;
                let round = running.sync_round;
                let delay = self.rng.random_range(50..3_000);
                self.schedule_after(delay, node, NodeEvent::Sync(round));
            }
            Action::Drained => {
                let delay = self.rng.random_range(0..200);
                self.schedule_after(delay, node, NodeEvent::Exit);
            }
        }
    }

    fn start_loop(&mut self, node: usize, start: Start) {
        let plan = *self
            .script
            .keys
            .iter()
            .find(|plan| plan.key == start.key && domain_of(plan.domain) == start.domain)
            .unwrap();
        let host = name_of(node);
        let cluster = if self.mutant == Some(Mutant::PhaseByHost) { &*host } else { CLUSTER };
        let clock = SlotClock::new(cluster, ClaimKey(start.key), plan.interval_ms);
        let running = self.nodes.get_mut(&node).unwrap();
        let loop_key = (start.domain.clone(), start.key);
        let before = running.loops.get(&loop_key);
        if before.is_some() && start.reason != StartReason::Rescheduled {
            self.log.violation(format!(
                "node-{node} received a start for {loop_key:?}, which is already running"
            ));
        }
        if start.state.is_none()
            && matches!(start.reason, StartReason::Handover { .. } | StartReason::Returned { .. })
        {
            self.log.violation(format!("node-{node} received {loop_key:?} without its state"));
        }
        let generation = self.now * 1_000 + before.map_or(0, |before| before.generation % 1_000 + 1);
        let stopping = !running.keys.contains_key(&(plan.domain, plan.key));
        running.loops.insert(
            loop_key,
            Loop { clock, next: start.first_slot, last_started: None, generation, stopping },
        );
        self.schedule_scrape(node, start.domain, start.key);
    }

    /// Sets the timer for a loop's next slot.
    fn schedule_scrape(&mut self, node: usize, domain: Name, key: u64) {
        let running = &self.nodes[&node];
        let scrape_loop = running.loops[&(domain.clone(), key)];
        let at = running.true_time(scrape_loop.clock.instant(scrape_loop.next)).max(self.now);
        let event = NodeEvent::Scrape { domain, key, generation: scrape_loop.generation };
        self.schedule_after(at - self.now, node, event);
    }

    pub(super) fn scrape(&mut self, node: usize, domain: Name, key: u64, generation: u64) {
        let now = self.now;
        let running = self.nodes.get_mut(&node).unwrap();
        let wall_ms = running.now(now).wall_ms;
        let until = running.scrape_until_ms(now);
        let Some(scrape_loop) = running.loops.get_mut(&(domain.clone(), key)) else { return };
        if scrape_loop.generation != generation || scrape_loop.stopping || now >= until {
            return;
        }
        // A late loop scrapes the current slot and skips past ones.
        let slot = scrape_loop.next.max(scrape_loop.clock.slot_at(wall_ms));
        scrape_loop.last_started = Some(slot);
        scrape_loop.next = slot + 1;
        let instant = scrape_loop.clock.instant(slot);
        self.log.scraped(&domain, key, instant, node, now);
        self.check_owners(node, &domain, key);
        self.schedule_scrape(node, domain, key);
    }

    fn stop_loop(&mut self, node: usize, domain: Name, key: u64, reason: &StopReason) {
        let running = self.nodes.get_mut(&node).unwrap();
        let loop_key = (domain.clone(), key);
        let Some(stopped) = running.loops.get_mut(&loop_key) else {
            self.log.violation(format!("node-{node} received a stop for {loop_key:?}, which is not running"));
            return;
        };
        if *reason == StopReason::Undiscovered {
            self.log.ended(&domain, key, self.now);
        }
        if !matches!(reason, StopReason::Handover { .. }) {
            running.loops.remove(&loop_key);
            return;
        }
        stopped.stopping = true;
        let generation = stopped.generation;
        let delay = if self.rng.random_bool(0.5) { 0 } else { self.rng.random_range(0..300) };
        self.schedule_after(delay, node, NodeEvent::Stopped { domain, key, generation });
    }

    pub(super) fn stopped(&mut self, node: usize, domain: &Name, key: u64, generation: u64) {
        let running = self.nodes.get_mut(&node).unwrap();
        let loop_key = (domain.clone(), key);
        if running.loops.get(&loop_key).is_none_or(|stopped| stopped.generation != generation) {
            return;
        }
        let last_slot = running.loops.remove(&loop_key).and_then(|stopped| stopped.last_started);
        let state = Some(bytes::Bytes::copy_from_slice(&key.to_le_bytes()));
        let stopped_keys = vec![Stopped { key, last_slot, state }];
        self.input(node, |machine, now| machine.stopped(now, domain, stopped_keys));
    }

    /// Reports leaving nodes that have not drained in time.
    pub(super) fn check_leavers(&mut self) {
        let tolerance = if matches!(self.script.class, Class::Planned | Class::Lossy | Class::Sets) {
            LEAVE_MS
        } else {
            2 * LEAVE_MS
        };
        for node in self.nodes.values() {
            if node.leave_started_at.is_some_and(|started_at| self.now - started_at > tolerance) {
                self.log.violation(format!("node-{} has not drained", node.index));
            }
        }
    }
}
