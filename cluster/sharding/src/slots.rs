//! Slot arithmetic, and a clock that smooths small wall clock steps. Clock readings are passed as arguments;
//! the caller handles timers and scraping.

use std::num::NonZeroU64;
use std::ops::Add;
use std::time::Duration;

use xxhash_rust::xxh3::Xxh3;

use crate::ClaimKey;

/// Slots start at multiples of a hundredth of their interval, capped at this many milliseconds. Scraping
/// several targets in a row costs a third less than waking up for each, and nothing depends on the exact
/// hashed offset.
const MAX_STEP_MS: u64 = 100;

/// Offset in milliseconds of a key's slots within its interval: the same on every node, version and
/// architecture.
#[must_use]
pub fn phase(cluster: &str, key: ClaimKey, interval_ms: u64) -> u64 {
    let mut hash = Xxh3::new();
    hash.update(cluster.as_bytes());
    // A separator that never occurs in UTF-8, so that name and key are unambiguous.
    hash.update(&[0xff]);
    hash.update(&key.0.to_le_bytes());
    let phase = hash.digest() % interval_ms.max(1);
    phase - phase % (interval_ms / 100).clamp(1, MAX_STEP_MS)
}

/// The position of a slot among the slots of one key, counted from the Unix epoch. Numbers are comparable
/// only if they refer to the same phase and interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SlotNumber(pub u64);

impl SlotNumber {
    /// The first slot after the epoch.
    pub const FIRST: Self = Self(0);

    /// Returns the slot after this one.
    #[must_use]
    pub fn next(self) -> Self {
        self + 1
    }

    /// Returns the slot before this one, or [`Self::FIRST`] if there is none.
    #[must_use]
    pub fn previous(self) -> Self {
        Self(self.0.saturating_sub(1))
    }

    /// Returns the slot that is `count` slots earlier, or `None` if it would precede the epoch.
    #[must_use]
    pub fn checked_sub(self, count: u64) -> Option<Self> {
        self.0.checked_sub(count).map(Self)
    }

    /// Returns how many slots have begun after `earlier`, up to this one. It is 0 if `earlier` is later.
    #[must_use]
    pub fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl Add<u64> for SlotNumber {
    type Output = Self;

    /// Returns the slot that is `count` slots later. Saturates instead of overflowing.
    fn add(self, count: u64) -> Self {
        Self(self.0.saturating_add(count))
    }
}

/// The slots of one key: slot k begins at phase + k·interval, in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SlotClock {
    phase_ms: u64,
    interval_ms: NonZeroU64,
}

impl SlotClock {
    /// Creates the slots of `key`. An interval of 0 is treated as 1 ms.
    #[must_use]
    pub fn new(cluster: &str, key: ClaimKey, interval_ms: u64) -> Self {
        let phase_ms = phase(cluster, key, interval_ms);
        Self { phase_ms, interval_ms: NonZeroU64::new(interval_ms).unwrap_or(NonZeroU64::MIN) }
    }

    /// Returns the slot interval in milliseconds.
    #[must_use]
    pub fn interval_ms(&self) -> u64 {
        self.interval_ms.get()
    }

    /// Returns the slot that contains `now_ms`, or 0 before the first slot after the epoch.
    #[must_use]
    pub fn slot_at(&self, now_ms: u64) -> SlotNumber {
        SlotNumber(now_ms.saturating_sub(self.phase_ms) / self.interval_ms)
    }

    /// The nominal instant of a slot in milliseconds since the epoch.
    #[must_use]
    pub fn instant(&self, slot: SlotNumber) -> u64 {
        slot.0.saturating_mul(self.interval_ms.get()).saturating_add(self.phase_ms)
    }

    /// The first slot that has not begun at `now_ms`.
    #[must_use]
    pub fn next_after(&self, now_ms: u64) -> SlotNumber {
        if now_ms < self.phase_ms {
            return SlotNumber::FIRST;
        }
        self.slot_at(now_ms).next()
    }

    /// Returns the slot to wait for after `slot`. It is a later one, unless the clock has jumped back.
    #[must_use]
    pub fn following(&self, slot: SlotNumber, now_ms: u64) -> SlotNumber {
        let has_jumped_back = self.instant(slot) > now_ms.saturating_add(MAX_SLEWED_BACK_MS);
        self.next_after(now_ms).max(if has_jumped_back { SlotNumber::FIRST } else { slot.next() })
    }
}

/// Wall clock offsets above this many milliseconds are reported.
pub const REPORTED_OFFSET_MS: u64 = 1_000;
/// Larger forward offsets are stepped instead of slewed. After a suspend, the slots in between are lost
/// anyway.
const JUMP_THRESHOLD: Duration = Duration::from_secs(10);
/// The clock slews by a tenth of the elapsed time, so that intervals stay within 10% of their length.
const SLEW_DIVISOR: u128 = 10;
/// Backward offsets up to this many milliseconds are slewed, which keeps each series in order. Larger ones
/// are jumped, because timestamps would otherwise stay in the future for twice as long as the offset.
pub const MAX_SLEWED_BACK_MS: u64 = 60_000;
/// Backward offsets above [`JUMP_THRESHOLD`] are slewed by half of the elapsed time.
const STEEP_SLEW_DIVISOR: u128 = 2;

/// Wall time that is derived from a monotonic clock and slewed towards the wall clock. It never stands
/// still, and goes back only if the wall clock is more than [`MAX_SLEWED_BACK_MS`] behind.
#[derive(Debug, Clone)]
pub struct SteadyClock {
    mono: Duration,
    steady: Duration,
}

/// One reading of a [`SteadyClock`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reading {
    /// Milliseconds since the Unix epoch.
    pub now_ms: u64,
    /// How far the wall clock is ahead of `now_ms`, in milliseconds.
    pub offset_ms: i64,
    /// The step applied by this reading in milliseconds: positive if forward, negative if backward,
    /// otherwise 0.
    pub jumped_ms: i64,
}

impl SteadyClock {
    /// A clock that starts at the wall clock. `mono` is a monotonic reading with any origin, `wall` the time
    /// since the epoch.
    #[must_use]
    pub fn new(mono: Duration, wall: Duration) -> Self {
        Self { mono, steady: wall }
    }

    /// Advances by the elapsed monotonic time, corrected towards `wall`.
    pub fn read(&mut self, mono: Duration, wall: Duration) -> Reading {
        let elapsed = mono.saturating_sub(self.mono);
        self.mono = self.mono.max(mono);
        self.steady += elapsed;

        let mut jumped_ms = 0;
        let has_jumped_ahead = wall > self.steady + JUMP_THRESHOLD;
        let has_jumped_back = self.steady > wall + Duration::from_millis(MAX_SLEWED_BACK_MS);
        if has_jumped_ahead || has_jumped_back {
            jumped_ms = signed_millis(wall) - signed_millis(self.steady);
            self.steady = wall;
        } else if wall >= self.steady {
            self.steady += (wall - self.steady).min(fraction(elapsed, SLEW_DIVISOR));
        } else {
            let behind = self.steady - wall;
            let divisor = if behind > JUMP_THRESHOLD { STEEP_SLEW_DIVISOR } else { SLEW_DIVISOR };
            self.steady -= behind.min(fraction(elapsed, divisor));
        }

        Reading {
            now_ms: millis(self.steady),
            offset_ms: signed_millis(wall) - signed_millis(self.steady),
            jumped_ms,
        }
    }
}

/// A fraction of a duration, to the nanosecond.
fn fraction(elapsed: Duration, divisor: u128) -> Duration {
    Duration::from_nanos(u64::try_from(elapsed.as_nanos() / divisor).unwrap_or(u64::MAX))
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn signed_millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn phases_are_stable_across_versions() {
        // Computed with an independent xxh3 implementation. All versions and architectures must agree.
        assert_eq!(phase("prod", ClaimKey(1), 15_000), 11_100);
        assert_eq!(phase("prod", ClaimKey(u64::MAX), 60_000), 13_200);
        assert_eq!(phase("", ClaimKey(1), 15_000), 5_600);
        assert_eq!(phase("prod", ClaimKey(1), 15), 3, "the step is 1 ms for intervals below 100 ms");
        assert_eq!(phase("prod", ClaimKey(1), 0), 0, "an interval of 0 counts as 1 ms");
    }

    #[test]
    fn phase_depends_on_cluster_and_key() {
        let phases =
            |cluster: &str| (0..64).map(|key| phase(cluster, ClaimKey(key), 60_000)).collect::<Vec<_>>();
        assert_ne!(phases("a"), phases("b"));
        let mut spread = phases("a");
        spread.sort_unstable();
        spread.dedup();
        assert!(spread.len() > 60, "64 keys have only {} distinct phases", spread.len());
    }

    proptest! {
        #[test]
        fn slot_spans_from_its_instant_to_the_next(key: u64, interval in 1..10_000_000_u64, now in 10_000_000..4_000_000_000_000_u64) {
            let clock = SlotClock::new("prod", ClaimKey(key), interval);
            let slot = clock.slot_at(now);
            prop_assert!(clock.instant(slot) <= now && now < clock.instant(slot + 1));
            prop_assert_eq!(clock.slot_at(clock.instant(slot)), slot);
            prop_assert_eq!(clock.next_after(now), slot + 1);
            prop_assert_eq!(clock.instant(slot + 1) - clock.instant(slot), interval);
            prop_assert!(clock.instant(SlotNumber::FIRST) < interval);
        }

        #[test]
        fn steady_clock_advances_unless_it_jumps_back(
            steps in prop::collection::vec((1..5_000_u64, -40_000_000..40_000_000_i64), 1..200)
        ) {
            let (mut mono, mut wall) = (7_u64, 1_700_000_000_000_i64);
            let mut clock = SteadyClock::new(Duration::from_millis(mono), Duration::from_millis(wall.cast_unsigned()));
            let mut before = wall.cast_unsigned();
            for (elapsed, step) in steps {
                mono += elapsed;
                wall += elapsed.cast_signed() + if elapsed % 10 == 0 { step } else { 0 };
                let reading = clock.read(Duration::from_millis(mono), Duration::from_millis(wall.cast_unsigned()));
                if reading.jumped_ms < 0 {
                    prop_assert!(reading.jumped_ms.unsigned_abs() >= MAX_SLEWED_BACK_MS);
                    prop_assert_eq!(reading.offset_ms, 0);
                } else {
                    prop_assert!(reading.now_ms >= before + elapsed / 2);
                }
                before = reading.now_ms;
            }
        }
    }

    #[test]
    fn next_slot_before_first_instant_is_zero() {
        let clock = (0..)
            .map(|key| SlotClock::new("prod", ClaimKey(key), 60_000))
            .find(|clock| clock.instant(SlotNumber::FIRST) > 0)
            .unwrap();
        assert_eq!(clock.next_after(0), SlotNumber::FIRST);
        assert_eq!(clock.next_after(clock.instant(SlotNumber::FIRST)), SlotNumber(1));
    }

    /// A clock that started a minute ago, in step with the wall clock.
    fn clock() -> (SteadyClock, Duration, Duration) {
        let (mono, wall) = (Duration::from_secs(60), Duration::from_secs(1_700_000_000));
        (SteadyClock::new(mono, wall), mono, wall)
    }

    #[test]
    fn backward_step_is_slewed() {
        let (mut clock, mono, wall) = clock();
        let second = Duration::from_secs(1);
        let stepped = wall - 3 * second;
        let reading = clock.read(mono + second, stepped + second);
        assert_eq!((reading.now_ms, reading.offset_ms, reading.jumped_ms), (1_700_000_000_900, -2_900, 0));
        let later = clock.read(mono + 40 * second, stepped + 40 * second);
        assert_eq!(
            (later.now_ms, later.offset_ms),
            (1_699_999_997_000 + 40_000, 0),
            "the offset must be corrected after 30 s"
        );
    }

    #[test]
    fn small_forward_step_is_slewed_and_large_one_jumps() {
        let second = Duration::from_secs(1);
        let (mut slewed, mono, wall) = clock();
        let reading = slewed.read(mono + second, wall + 6 * second);
        assert_eq!((reading.now_ms, reading.offset_ms, reading.jumped_ms), (1_700_000_001_100, 4_900, 0));
        let (mut jumped, mono, wall) = clock();
        let reading = jumped.read(mono + second, wall + 3_601 * second);
        assert_eq!((reading.now_ms, reading.offset_ms, reading.jumped_ms), (1_700_003_601_000, 0, 3_600_000));
    }

    #[test]
    fn slew_is_independent_of_read_frequency() {
        let (mut clock, mono, wall) = clock();
        let stepped = wall + Duration::from_secs(2);
        let mut last = 0;
        for micros in (0..10_000_000).step_by(300) {
            let elapsed = Duration::from_micros(micros);
            last = clock.read(mono + elapsed, stepped + elapsed).offset_ms;
        }
        assert_eq!(last, 1_000, "10 s of slewing must correct 1 s");
    }

    #[test]
    fn backward_monotonic_reading_is_ignored() {
        let (mut clock, mono, wall) = clock();
        assert_eq!(clock.read(mono - Duration::from_secs(9), wall).now_ms, 1_700_000_000_000);
        assert_eq!(
            clock.read(mono + Duration::from_secs(1), wall + Duration::from_secs(1)).now_ms,
            1_700_000_001_000
        );
    }

    #[test]
    fn large_backward_step_jumps_and_moderate_one_is_slewed() {
        let second = Duration::from_secs(1);
        let (mut jumped, mono, wall) = clock();
        jumped.read(mono, wall + 3_600 * second);
        let reading = jumped.read(mono + second, wall + second);
        assert_eq!(reading, Reading { now_ms: 1_700_000_001_000, offset_ms: 0, jumped_ms: -3_600_000 });
        let (mut slewed, mono, wall) = clock();
        let reading = slewed.read(mono + second, wall - 59 * second);
        assert_eq!(reading, Reading { now_ms: 1_700_000_000_500, offset_ms: -59_500, jumped_ms: 0 });
    }

    #[test]
    fn following_slot_goes_back_only_after_clock_jump() {
        let slots = SlotClock::new("prod", ClaimKey(1), 15_000);
        assert_eq!(
            slots.following(SlotNumber(1_000), slots.instant(SlotNumber(1_000)) - 5),
            SlotNumber(1_001)
        );
        assert_eq!(slots.following(SlotNumber(1_000), slots.instant(SlotNumber(1_003))), SlotNumber(1_004));
        assert_eq!(slots.following(SlotNumber(1_000), slots.instant(SlotNumber(760))), SlotNumber(761));
    }
}
