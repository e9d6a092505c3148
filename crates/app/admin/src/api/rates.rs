//! The throughput of each component, averaged over a minute, which covers most scrape intervals.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use runtime::Controller;

/// The sampling interval, and the number of readings kept.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
const MAX_READINGS: usize = 13;

/// A reading: the total items forwarded, by component and kind.
type Reading = (Instant, HashMap<String, Vec<(&'static str, u64)>>);

/// A cloneable handle to the recent readings.
#[derive(Clone, Default)]
pub struct Rates(Arc<Mutex<VecDeque<Reading>>>);

/// A component's throughput for one kind of item.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Rate {
    pub items: &'static str,
    pub per_second: f64,
}

impl Rates {
    /// Takes readings until the controller stops.
    pub async fn run(self, controller: Controller) {
        let mut ticks = tokio::time::interval(SAMPLE_INTERVAL);
        loop {
            tokio::select! {
                _ = ticks.tick() => self.record(&controller, Instant::now()),
                () = controller.stopped() => return,
            }
        }
    }

    fn record(&self, controller: &Controller, now: Instant) {
        let reading = (now, controller.sent().into_iter().collect());
        let mut readings = self.0.lock();
        readings.truncate(MAX_READINGS - 1);
        readings.push_front(reading);
    }

    /// Returns the rates by component ID. There are none before the second reading.
    pub fn current(&self) -> HashMap<String, Vec<Rate>> {
        let readings = self.0.lock();
        let Some((end, last)) = readings.front() else { return HashMap::new() };
        let rate = |id: &String, items: &'static str, total: u64| {
            // A new component's count is zero in the last reading before it existed.
            let first = readings.iter().rposition(|(_, count)| count.contains_key(id))?;
            let (start, before) = readings.get(first + 1).or(readings.get(first))?;
            let before = before.get(id).into_iter().flatten().find(|(kind, _)| *kind == items);
            let seconds = end.duration_since(*start).as_secs_f64();
            // A rebuilt component's counter restarts at zero.
            let before = before.map(|(_, total)| *total).filter(|before| *before <= total);
            let sent = total - before.unwrap_or(0);
            (seconds > 0.0).then(|| Rate { items, per_second: sent as f64 / seconds })
        };
        let component_rates = |(id, sent): (&String, &Vec<(&'static str, u64)>)| {
            (id.clone(), sent.iter().filter_map(|(items, total)| rate(id, items, *total)).collect())
        };
        last.iter().map(component_rates).collect()
    }
}

impl Rate {
    /// `31.2 k/s`
    pub fn format_short(&self) -> String {
        // A trickle must differ from nothing.
        if self.per_second > 0.0 && self.per_second < 0.05 {
            return format!("{:.2}/s", self.per_second.max(0.01));
        }

        let (value, unit) = match self.per_second {
            rate @ ..1e3 => (rate, ""),
            rate @ ..1e6 => (rate / 1e3, " k"),
            rate => (rate / 1e6, " M"),
        };
        let digits = usize::from(value < 99.95 && value > 0.0);
        format!("{value:.digits$}{unit}/s")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rates_from(readings: &[(u64, &[(&str, u64)])]) -> Rates {
        let begin = Instant::now();
        let count = |(at, sent): &(u64, &[(&str, u64)])| {
            let sent = sent.iter().map(|(id, total)| ((*id).to_owned(), vec![("samples", *total)]));
            (begin + Duration::from_secs(*at), sent.collect())
        };
        Rates(Arc::new(Mutex::new(readings.iter().rev().map(count).collect())))
    }

    #[test]
    fn rates_are_averaged_since_the_earliest_reading() {
        let rates =
            rates_from(&[(0, &[("a", 100)]), (10, &[("a", 100), ("b", 0)]), (20, &[("a", 300), ("b", 50)])])
                .current();
        assert_eq!((rates["a"][0].per_second, rates["b"][0].per_second), (10.0, 2.5));
        assert!(
            rates_from(&[(0, &[("a", 100)])]).current()["a"].is_empty()
                && rates_from(&[]).current().is_empty()
        );
        let rebuilt = rates_from(&[(0, &[("a", 100)]), (10, &[("a", 20)])]).current();
        assert_eq!(rebuilt["a"][0].per_second, 2.0, "the counter restarted when the component was rebuilt");
    }

    #[test]
    fn short_format_uses_unit_prefixes() {
        let short = |per_second| Rate { items: "samples", per_second }.format_short();
        assert_eq!(
            [0.0, 0.02, 0.25, 99.0, 500.0, 31_234.0, 2.5e6].map(short),
            ["0/s", "0.02/s", "0.2/s", "99.0/s", "500/s", "31.2 k/s", "2.5 M/s"]
        );
    }
}
