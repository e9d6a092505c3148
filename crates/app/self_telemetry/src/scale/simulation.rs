//! Simulates the Kubernetes autoscaler on the load signal: its published algorithm in 15-second steps
//! ("Horizontal Pod Autoscaling", and `pkg/controller/podautoscaler`), with the chart's limits and realistic
//! loads.

use std::collections::VecDeque;

use super::{Load, Recommendation, TargetUtilization};

const TARGET: TargetUtilization = TargetUtilization::DEFAULT;
const STEP_SECONDS: u64 = 15;
/// Smaller deviations are ignored.
const TOLERANCE: f64 = 0.1;
/// The startup time of a pod, in seconds.
const POD_STARTUP_SECONDS: u64 = 45;
/// The load of the busiest pod relative to the mean.
const PEAK_LOAD_RATIO: f64 = 1.07;
const POD_SERIES: f64 = 100_000.0;
const MIN_PODS: u64 = 3;
const MAX_PODS: u64 = 40;

/// The result of a simulation.
#[derive(Debug, Default)]
struct SimulationResult {
    pods: u64,
    max_pods: u64,
    changes: usize,
    /// Changes that undo the one before.
    reversals: usize,
    /// Minutes with a pod over its capacity.
    minutes_overloaded: f64,
}

struct Autoscaler {
    pods: VecDeque<(u64, u64)>,
    desired: VecDeque<(u64, u64)>,
}

impl Autoscaler {
    /// Returns the number of pods at an earlier time.
    fn pods_at(&self, at: u64) -> u64 {
        self.pods
            .iter()
            .rev()
            .find(|(time, _)| *time <= at)
            .or(self.pods.front())
            .map_or(MIN_PODS, |(_, pods)| *pods)
    }

    fn next(&mut self, now: u64, pods: u64, recommendation: &Recommendation) -> u64 {
        let ratio = recommendation.load / (TARGET.0 * pods as f64);
        let desired = if (ratio - 1.0).abs() <= TOLERANCE { pods } else { recommendation.desired_replicas };
        self.desired.push_back((now, desired));
        self.desired.retain(|(time, _)| time + 900 > now);
        let next = if desired > pods {
            // Scale up immediately, by at most 100% or 4 pods per 30 seconds.
            let pods_at = self.pods_at(now.saturating_sub(30));
            desired.min((2 * pods_at).max(pods_at + 4))
        } else {
            // Scale down to the highest recommendation of 15 minutes, by at most 25% per 5 minutes.
            let stable = self.desired.iter().map(|(_, desired)| *desired).max().unwrap_or(pods).min(pods);
            let pods_at = self.pods_at(now.saturating_sub(300));
            stable.max((pods_at as f64 * 0.75).floor() as u64).min(pods)
        };
        next.clamp(MIN_PODS, MAX_PODS)
    }
}

fn run(minutes: u64, series: impl Fn(f64) -> f64) -> SimulationResult {
    let first = (series(0.0) / POD_SERIES / TARGET.0).ceil() as u64;
    let mut pods = first.max(MIN_PODS);
    let mut scaler = Autoscaler { pods: VecDeque::from([(0, pods)]), desired: VecDeque::new() };
    let mut result = SimulationResult { max_pods: pods, ..SimulationResult::default() };
    let mut last_direction = 0;
    for now in (0..minutes * 60).step_by(STEP_SECONDS as usize) {
        let ready_pods = scaler
            .pods
            .iter()
            .rfind(|(time, _)| time + POD_STARTUP_SECONDS <= now)
            .map_or(pods, |(_, pods)| *pods)
            .min(pods);
        let load = series(now as f64 / 60.0) / POD_SERIES / ready_pods as f64;
        if load * PEAK_LOAD_RATIO > 1.0 {
            result.minutes_overloaded += STEP_SECONDS as f64 / 60.0;
        }
        let nodes: Vec<Option<Load>> =
            (0..ready_pods).map(|_| Some(Load { load, ..Load::default() })).collect();
        let next = scaler.next(now, pods, &Recommendation::from_loads(&nodes, TARGET));
        if next != pods {
            let direction = if next > pods { 1 } else { -1 };
            result.changes += 1;
            result.reversals += usize::from(direction == -last_direction);
            last_direction = direction;
            pods = next;
            scaler.pods.push_back((now, pods));
        }
        result.max_pods = result.max_pods.max(pods);
    }
    result.pods = pods;
    result
}

#[test]
fn growing_load_scales_up_in_time() {
    let result = run(180, |minute| 100_000.0 + 1_400_000.0 * (minute / 120.0).min(1.0));
    assert!((20..=22).contains(&result.pods) && result.max_pods <= 22, "{result:?}");
    assert!(result.reversals == 0 && result.minutes_overloaded <= 1.0, "{result:?}");
}

#[test]
fn load_jump_scales_up_without_overshoot() {
    let result = run(120, |minute| if minute < 10.0 { 200_000.0 } else { 1_000_000.0 });
    assert!((14..=15).contains(&result.pods) && result.max_pods <= 15, "{result:?}");
    assert!(result.reversals == 0 && result.changes <= 4, "{result:?}");
}

#[test]
fn shrinking_load_scales_down_without_reversals() {
    let result = run(240, |minute| 1_500_000.0 - 1_300_000.0 * (minute / 120.0).min(1.0));
    assert!(result.pods == 4 && result.reversals == 0 && result.minutes_overloaded == 0.0, "{result:?}");
}

#[test]
fn daily_cycle_causes_at_most_one_reversal() {
    let day = |minute: f64| 800_000.0 - 400_000.0 * (minute / 1440.0 * std::f64::consts::TAU).cos();
    let result = run(1440, day);
    assert!(result.reversals <= 1 && result.changes <= 25 && result.minutes_overloaded == 0.0, "{result:?}");
    assert!(result.max_pods <= 19, "{result:?}");
}

#[test]
fn hourly_spike_causes_one_scale_up_and_down() {
    let result = run(720, |minute| if minute % 60.0 < 5.0 { 1_600_000.0 } else { 800_000.0 });
    assert!(
        result.max_pods <= 23 && result.reversals <= 23 && result.minutes_overloaded < 12.0,
        "{result:?}"
    );
}
