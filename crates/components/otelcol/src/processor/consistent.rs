//! Consistent probability sampling
//! (<https://opentelemetry.io/docs/specs/otel/trace/tracestate-probability-sampling/>).
//!
//! All items of a trace share a 56-bit randomness value. An item is kept if that value reaches the rejection
//! threshold, which is then propagated with the item.

/// A threshold above every randomness value, which rejects everything.
pub const NEVER: u64 = 1 << 56;
const DIGITS: i32 = 14;
const MAX_TRACE_STATE_LEN: usize = 512;

/// The sampling state that a span or log record carries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SamplingState {
    /// The explicit randomness value.
    pub randomness: Option<u64>,
    /// The threshold that an earlier sampler applied.
    pub threshold: Option<u64>,
}

impl SamplingState {
    /// Parses both values from their hexadecimal encoding. Returns `None` if one is invalid.
    pub fn read(randomness: Option<&str>, threshold: Option<&str>) -> Option<Self> {
        let hex = |text: Option<&str>, min_digits: usize| match text {
            None => Some(None),
            Some(text) => {
                let is_valid = (min_digits..=DIGITS as usize).contains(&text.len())
                    && text.bytes().all(|digit| digit.is_ascii_hexdigit());
                u64::from_str_radix(&format!("{text:0<14}"), 16).ok().filter(|_| is_valid).map(Some)
            }
        };
        Some(Self { randomness: hex(randomness, DIGITS as usize)?, threshold: hex(threshold, 1)? })
    }

    /// Parses the `ot` member of a `tracestate`. Returns `None` if the `tracestate` or a value is invalid.
    pub fn from_trace_state(state: &str) -> Option<Self> {
        if !is_valid_trace_state(state) {
            return None;
        }
        let member = state.split(',').find_map(|member| member.trim().strip_prefix("ot="));
        let field =
            |name: &str| member?.split(';').find_map(|field| field.strip_prefix(name)?.strip_prefix(':'));
        Self::read(field("rv"), field("th"))
    }

    /// Writes these values into a `tracestate`. Returns it unchanged if the result would be too long.
    pub fn into_trace_state(self, state: &str) -> String {
        let (mut fields, mut others) = (Vec::new(), Vec::new());
        for member in state.split(',').map(str::trim).filter(|member| !member.is_empty()) {
            match member.strip_prefix("ot=") {
                Some(member) => {
                    let is_other = |field: &&str| !field.starts_with("rv:") && !field.starts_with("th:");
                    fields.extend(member.split(';').filter(is_other).map(str::to_owned));
                }
                None => others.push(member.to_owned()),
            }
        }
        let randomness = self.randomness.map(|number| format!("rv:{number:014x}"));
        let threshold = self.threshold.map(|number| format!("th:{}", encode_threshold(number)));
        let member = randomness.into_iter().chain(threshold).chain(fields).collect::<Vec<_>>().join(";");
        if !member.is_empty() {
            others.insert(0, format!("ot={member}"));
        }
        let encoded = others.join(",");
        if encoded.len() > MAX_TRACE_STATE_LEN { state.to_owned() } else { encoded }
    }
}

/// Returns whether all members of a `tracestate` have the syntax of W3C Trace Context.
pub fn is_valid_trace_state(state: &str) -> bool {
    let is_key_byte = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-' | b'*' | b'/' | b'@');
    state.split(',').map(str::trim).filter(|member| !member.is_empty()).all(|member| {
        let (key, value) = member.split_once('=').unwrap_or_default();
        // A key is `system` or `tenant@system`.
        let system = key.split_once('@').map_or(key, |(_, system)| system);
        system.starts_with(|letter: char| letter.is_ascii_lowercase())
            && key.bytes().all(is_key_byte)
            && (1..=256).contains(&value.len())
            && value.bytes().all(|byte| matches!(byte, b' '..=b'~') && byte != b'=')
    })
}

/// Returns the number of original spans that a span with this `tracestate` represents. A fraction is rounded
/// up or down at random, so that totals are unbiased.
pub fn adjusted_count(state: &str) -> u64 {
    let Some(threshold) = SamplingState::from_trace_state(state).and_then(|state| state.threshold) else {
        return 1;
    };
    let kept = NEVER - threshold;
    NEVER / kept + u64::from(rand::random::<u64>() % kept < NEVER % kept)
}

/// Encodes a threshold in hexadecimal without trailing zeros.
pub fn encode_threshold(threshold: u64) -> String {
    let digits = format!("{threshold:014x}");
    let digits = digits.trim_end_matches('0');
    if digits.is_empty() { "0".to_owned() } else { digits.to_owned() }
}

/// Returns the sampling probability of a threshold.
pub fn probability(threshold: u64) -> f64 {
    (NEVER - threshold.min(NEVER)) as f64 / NEVER as f64
}

/// Returns the threshold for a probability, rounded to `digits` significant hexadecimal digits.
pub fn threshold(probability: f64, digits: u32) -> u64 {
    if probability >= 1.0 {
        return 0;
    }
    let rejected = NEVER - ((probability * NEVER as f64).round() as u64).clamp(1, NEVER);
    // Leading `0` and `f` digits are not significant, so probabilities near 0 or 1 get extra digits.
    let leading = |fraction: f64| (-(fraction.log2().floor() as i32 + 1)).max(0) / 4;
    let digits = digits as i32 + leading(probability).max(leading(1.0 - probability));
    let shift = 4 * (DIGITS - digits.min(DIGITS));
    if shift == 0 { rejected } else { ((rejected + (1 << (shift - 1))) >> shift) << shift }
}

/// Derives a randomness value from arbitrary bytes for the `hash_seed` mode, in which 14 bits of an FNV-1a
/// hash decide (`sampler_mode.go` and `fnvhasher.go` in OpenTelemetry's `probabilisticsamplerprocessor`).
pub fn hashed_randomness(bytes: &[u8], seed: u32) -> u64 {
    let step = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(16_777_619);
    let hash = seed.to_le_bytes().iter().chain(bytes).fold(2_166_136_261, step);
    let (low, high) = (u64::from(hash & 0x3fff), u64::from(hash >> 18));
    ((0x3fff - low) << 42) | ((high ^ (high << 10)) << 14) | low
}

/// Returns the last seven bytes of a trace ID as a randomness value, unless the ID is all zeros.
pub fn trace_randomness(id: &[u8]) -> Option<u64> {
    let last: [u8; 8] = id.last_chunk().copied()?;
    id.iter().any(|byte| *byte != 0).then(|| u64::from_be_bytes(last) & (NEVER - 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thresholds_match_specification() {
        // Cases from the table "Converting sampling probability to threshold" and the tests of
        // `pkg/sampling`.
        for (fraction, digits, encoded) in [
            (1.0, 4, "0"),
            (0.5, 4, "8"),
            (0.25, 4, "c"),
            (0.1, 4, "e666"),
            (1.0 / 3.0, 3, "aab"),
            (0.01, 4, "fd70a"),
            (0.99, 4, "028f6"),
        ] {
            assert_eq!(encode_threshold(threshold(fraction, digits)), encoded, "{fraction}");
        }
        assert!((probability(threshold(0.1, 14)) - 0.1).abs() < 1e-12);
    }

    #[test]
    fn trace_state_preserves_other_members() {
        let sampling = SamplingState::from_trace_state("a=1, ot=th:c;x:y;rv:abcdefabcdefab ,b=2").unwrap();
        assert_eq!(
            sampling,
            SamplingState { randomness: Some(0xab_cdef_abcd_efab), threshold: Some(0xc0_0000_0000_0000) }
        );
        let raised = SamplingState { threshold: Some(0xe0_0000_0000_0000), ..sampling };
        assert_eq!(raised.into_trace_state("a=1, ot=th:c;x:y,b=2"), "ot=rv:abcdefabcdefab;th:e;x:y,a=1,b=2");
        assert_eq!(SamplingState::from_trace_state("ot=th:zz;rv:12"), None);
        assert_eq!(SamplingState::default().into_trace_state(""), "");
    }
}
