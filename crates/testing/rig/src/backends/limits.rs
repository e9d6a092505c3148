//! Applies the limits of an intake to the size and the rate of requests.

use tokio::time::Instant;

use super::profile::{Limit, Rule, Unit};

/// The size of a request in every [`Unit`].
#[derive(Clone, Copy, Debug)]
pub(super) struct RequestSize {
    pub items: u64,
    pub wire_bytes: u64,
    pub decoded_bytes: u64,
}

impl RequestSize {
    fn measured_in(self, unit: Unit) -> u64 {
        match unit {
            Unit::Requests => 1,
            Unit::Items => self.items,
            Unit::WireBytes => self.wire_bytes,
            Unit::DecodedBytes => self.decoded_bytes,
        }
    }
}

/// What the other senders of an account leave of its rate limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Quota {
    /// There are no other senders.
    #[default]
    Available,
    /// Every request exceeds the rate limits.
    Exhausted,
}

/// A limit that a request exceeds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Excess {
    pub rule: Rule<Limit>,
    /// The size of the request in the limit's unit.
    pub amount: u64,
}

/// The state of an intake's limits.
#[derive(Debug)]
pub(super) struct Limiter {
    rules: &'static [Rule<Limit>],
    /// For each rule, the tokens that its bucket lacks.
    used: Vec<f64>,
    refilled_at: Instant,
}

impl Limiter {
    pub fn new(rules: &'static [Rule<Limit>]) -> Self {
        Self { rules, used: vec![0.0; rules.len()], refilled_at: Instant::now() }
    }

    /// Charges a request to the rate limits, unless it exceeds any limit.
    pub fn admit(&mut self, size: RequestSize, quota: Quota, now: Instant) -> Result<(), Excess> {
        let elapsed = now.duration_since(std::mem::replace(&mut self.refilled_at, now)).as_secs_f64();
        for (rule, used) in self.rules.iter().zip(&mut self.used) {
            if let Limit::Rate { per_second, .. } = rule.requires {
                *used = (*used - elapsed * per_second as f64).max(0.0);
            }
        }

        let mut charged = self.used.clone();
        for (&rule, used) in self.rules.iter().zip(&mut charged) {
            let (Limit::Size(_, unit) | Limit::Rate { unit, .. }) = rule.requires;
            let amount = size.measured_in(unit);

            let fits = match rule.requires {
                Limit::Size(maximum, _) => amount <= maximum,
                Limit::Rate { burst, .. } => {
                    *used += amount as f64;
                    quota == Quota::Available && *used <= burst as f64
                }
            };
            if !fits {
                return Err(Excess { rule, amount });
            }
        }

        self.used = charged;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::backends::Reply;

    const RULES: &[Rule<Limit>] = &[Rule {
        requires: Limit::Rate { per_second: 10, burst: 30, unit: Unit::Items },
        otherwise: Reply::Error(429, ""),
        source: "",
    }];

    #[test]
    fn bucket_refills_up_to_its_burst_and_rejected_requests_are_free() {
        let mut limiter = Limiter::new(RULES);
        let start = Instant::now();
        let mut admits = |items, second| {
            let size = RequestSize { items, wire_bytes: 0, decoded_bytes: 0 };
            limiter.admit(size, Quota::Available, start + Duration::from_secs(second)).is_ok()
        };

        assert_eq!([admits(20, 0), admits(11, 0), admits(10, 0), admits(1, 0)], [true, false, true, false]);
        assert_eq!([admits(11, 1), admits(10, 1)], [false, true]);
        assert_eq!([admits(31, 100), admits(30, 100)], [false, true]);
    }
}
