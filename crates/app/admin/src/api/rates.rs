//! The throughput of each component, averaged over a minute, which covers most scrape intervals.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use runtime::Controller;

/// The sampling interval, and the number of readings kept.
const PAUSE: Duration = Duration::from_secs(5);
const COUNTS: usize = 13;

/// A reading: the total items forwarded, by component and kind.
type Count = (Instant, HashMap<String, Vec<(&'static str, u64)>>);

/// A cloneable handle to the recent readings.
#[derive(Clone, Default)]
pub struct Rates(Arc<Mutex<VecDeque<Count>>>);

/// A component's throughput for one kind of item.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Rate {
    pub items: &'static str,
    pub per_second: f64,
}

impl Rates {
    /// Takes readings until the controller stops.
    pub async fn run(self, controller: Controller) {
        let mut ticks = tokio::time::interval(PAUSE);
        loop {
            tokio::select! {
                _ = ticks.tick() => self.note(&controller, Instant::now()),
                () = controller.stopped() => return,
            }
        }
    }

    fn note(&self, controller: &Controller, now: Instant) {
        let count = (now, controller.sent().into_iter().collect());
        let mut counts = self.0.lock();
        counts.truncate(COUNTS - 1);
        counts.push_front(count);
    }

    /// Returns the rates by component ID. There are none before the second reading.
    pub fn now(&self) -> HashMap<String, Vec<Rate>> {
        let counts = self.0.lock();
        let Some((until, last)) = counts.front() else { return HashMap::new() };
        let rate = |id: &String, items: &'static str, total: u64| {
            // A new component's count is zero in the last reading before it existed.
            let first = counts.iter().rposition(|(_, count)| count.contains_key(id))?;
            let (begun, before) = counts.get(first + 1).or(counts.get(first))?;
            let before = before.get(id).into_iter().flatten().find(|(known, _)| *known == items);
            let seconds = until.duration_since(*begun).as_secs_f64();
            // A rebuilt component's counter restarts at zero.
            let before = before.map(|(_, total)| *total).filter(|before| *before <= total);
            let sent = total - before.unwrap_or(0);
            (seconds > 0.0).then(|| Rate { items, per_second: sent as f64 / seconds })
        };
        let of = |(id, sent): (&String, &Vec<(&'static str, u64)>)| {
            (id.clone(), sent.iter().filter_map(|(items, total)| rate(id, items, *total)).collect())
        };
        last.iter().map(of).collect()
    }
}

impl Rate {
    /// `31.2 k/s`
    pub fn short(&self) -> String {
        let (figure, unit) = match self.per_second {
            rate @ ..1e3 => (rate, ""),
            rate @ ..1e6 => (rate / 1e3, " k"),
            rate => (rate / 1e6, " M"),
        };
        let digits = usize::from(figure < 99.95 && figure > 0.0);
        format!("{figure:.digits$}{unit}/s")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counted(counts: &[(u64, &[(&str, u64)])]) -> Rates {
        let begin = Instant::now();
        let count = |(at, sent): &(u64, &[(&str, u64)])| {
            let sent = sent.iter().map(|(id, total)| ((*id).to_owned(), vec![("samples", *total)]));
            (begin + Duration::from_secs(*at), sent.collect())
        };
        Rates(Arc::new(Mutex::new(counts.iter().rev().map(count).collect())))
    }

    #[test]
    fn rates_are_averaged_since_the_earliest_reading() {
        let rates =
            counted(&[(0, &[("a", 100)]), (10, &[("a", 100), ("b", 0)]), (20, &[("a", 300), ("b", 50)])])
                .now();
        assert_eq!((rates["a"][0].per_second, rates["b"][0].per_second), (10.0, 2.5));
        assert!(counted(&[(0, &[("a", 100)])]).now()["a"].is_empty() && counted(&[]).now().is_empty());
        let anew = counted(&[(0, &[("a", 100)]), (10, &[("a", 20)])]).now();
        assert_eq!(anew["a"][0].per_second, 2.0, "the counter restarted when the component was rebuilt");
    }

    #[test]
    fn short_format_uses_unit_prefixes() {
        let short = |per_second| Rate { items: "samples", per_second }.short();
        assert_eq!(
            [0.0, 0.25, 99.0, 500.0, 31_234.0, 2.5e6].map(short),
            ["0/s", "0.2/s", "99.0/s", "500/s", "31.2 k/s", "2.5 M/s"]
        );
    }
}
