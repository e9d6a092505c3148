//! The wire encoding of envelopes. Integers are little-endian. Lengths are checked against their limits and
//! the remaining input before anything is allocated. This module does not interpret messages.
//!
//! Layout: version `u8`, kind `u8`, two incarnations `u64`, domain (`u16` length, UTF-8), then the kind's
//! fields. Lists carry a `u32` count. Within a version, fields are only appended, and a decoder ignores
//! trailing bytes.

use byte_reader::ByteReader as _;
use bytes::{BufMut, Bytes, BytesMut};
use thiserror::Error;

use super::message::{
    ClaimNumber, Envelope, Grant, MAX_FRAME_BYTES, MAX_KEYS, MAX_NAME_BYTES, MAX_POINTERS, MAX_STATE_BYTES,
    Message, Pointer, WantResponse,
};
use super::view::Name;
use crate::ClaimKey;

/// Version of the layout.
const VERSION: u8 = 1;

/// An error decoding an envelope. No variant is fatal: the caller counts and drops the frame.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// A newer node used an unknown layout version.
    #[error("unsupported ownership message version {0}: this node supports version {VERSION}; upgrade it")]
    Version(u8),
    /// A newer node sent an unknown message kind.
    #[error("unknown ownership message kind {0}: a peer runs a newer version than this node")]
    Kind(u8),
    /// The frame ends within a field.
    #[error("truncated ownership message: {field} needs {needed} more bytes, {remaining} remain")]
    Truncated {
        /// The field.
        field: &'static str,
        /// The number of bytes required.
        needed: usize,
        /// The number of bytes remaining.
        remaining: usize,
    },
    /// A length exceeds its limit.
    #[error("invalid ownership message: {field} has length {length}, the limit is {limit}")]
    TooLong {
        /// The field.
        field: &'static str,
        /// The declared length.
        length: usize,
        /// The limit.
        limit: usize,
    },
    /// A name is not UTF-8.
    #[error("invalid ownership message: {0} is not valid UTF-8")]
    NotUtf8(&'static str),
}

impl Envelope {
    /// Encodes the envelope. The result is at most [`MAX_FRAME_BYTES`] long if the message is within its
    /// limits. Names are truncated to 65,535 bytes.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(64 + self.domain.len());
        out.put_u8(VERSION);
        out.put_u8(self.message.kind());
        out.put_u64_le(self.from_incarnation);
        out.put_u64_le(self.to_incarnation);
        put_name(&mut out, &self.domain);
        put_message(&mut out, &self.message);
        out.freeze()
    }

    /// Decodes an envelope. Allocates at most the length of the frame.
    ///
    /// # Errors
    /// See [`DecodeError`].
    pub fn decode(frame: &[u8]) -> Result<Self, DecodeError> {
        check_length("frame", frame.len(), MAX_FRAME_BYTES)?;
        let mut input = Reader { rest: frame };

        let version = input.u8("version")?;
        if version != VERSION {
            return Err(DecodeError::Version(version));
        }

        let kind = input.u8("kind")?;
        Ok(Self {
            from_incarnation: input.u64("sender incarnation")?,
            to_incarnation: input.u64("receiver incarnation")?,
            domain: input.name("domain")?,
            message: decode_message(&mut input, kind)?,
        })
    }
}

impl Message {
    /// Returns the wire tag of the message kind.
    fn kind(&self) -> u8 {
        match self {
            Self::Want { .. } => 1,
            Self::WantResponse(_) => 2,
            Self::Grant(_) => 3,
            Self::Ack { .. } => 4,
            Self::Query { .. } => 5,
            Self::Status { .. } => 6,
            Self::Forgot { .. } => 7,
        }
    }
}

fn put_message(out: &mut BytesMut, message: &Message) {
    match message {
        Message::Want { claim, keys } => {
            out.put_u64_le(claim.0);
            put_keys(out, keys);
        }
        Message::WantResponse(response) => put_want_response(out, response),
        Message::Grant(grants) => {
            put_count(out, grants.len());
            grants.iter().for_each(|grant| put_grant(out, grant));
        }
        Message::Ack { taken, declined } => {
            put_key_claims(out, taken);
            put_key_claims(out, declined);
        }
        Message::Query { round, keys } => {
            out.put_u64_le(*round);
            put_keys(out, keys);
        }
        Message::Status { round, held, known, unknown } => {
            out.put_u64_le(*round);
            put_keys(out, held);
            put_keys(out, known);
            put_keys(out, unknown);
        }
        Message::Forgot { keys } => put_keys(out, keys),
    }
}

fn put_want_response(out: &mut BytesMut, response: &WantResponse) {
    out.put_u64_le(response.claim.0);
    put_keys(out, &response.free);
    put_keys(out, &response.busy);
    put_keys(out, &response.granting);
    put_key_times(out, &response.last);
    put_count(out, response.pointers.len());
    for pointer in &response.pointers {
        put_name(out, &pointer.name);
        out.put_u64_le(pointer.incarnation);
        out.put_u8(u8::from(pointer.taken));
        put_keys(out, &pointer.keys);
    }
}

fn put_grant(out: &mut BytesMut, grant: &Grant) {
    out.put_u64_le(grant.key);
    out.put_u64_le(grant.claim.0);
    out.put_u64_le(grant.last_ms);
    match &grant.state {
        None => out.put_u8(0),
        Some(state) => {
            out.put_u8(1);
            put_count(out, state.len());
            out.put_slice(state);
        }
    }
}

fn put_keys(out: &mut BytesMut, keys: &[u64]) {
    put_count(out, keys.len());
    keys.iter().for_each(|key| out.put_u64_le(*key));
}

fn put_key_times(out: &mut BytesMut, times: &[(ClaimKey, u64)]) {
    put_count(out, times.len());

    for (key, time_ms) in times {
        out.put_u64_le(key.0);
        out.put_u64_le(*time_ms);
    }
}

fn put_key_claims(out: &mut BytesMut, claims: &[(u64, ClaimNumber)]) {
    put_count(out, claims.len());

    for (key, claim) in claims {
        out.put_u64_le(*key);
        out.put_u64_le(claim.0);
    }
}

/// Writes a count. Message builders keep counts far below `u32::MAX`.
fn put_count(out: &mut BytesMut, count: usize) {
    out.put_u32_le(u32::try_from(count).unwrap_or(u32::MAX));
}

fn put_name(out: &mut BytesMut, name: &str) {
    let end = name.floor_char_boundary(MAX_NAME_BYTES);
    out.put_u16_le(u16::try_from(end).unwrap_or(u16::MAX));
    out.put_slice(&name.as_bytes()[..end]);
}

fn decode_message(input: &mut Reader<'_>, kind: u8) -> Result<Message, DecodeError> {
    Ok(match kind {
        1 => Message::Want { claim: input.claim("claim")?, keys: input.keys("keys")? },
        2 => Message::WantResponse(decode_want_response(input)?),
        3 => Message::Grant(decode_grants(input)?),
        4 => Message::Ack { taken: input.key_claims("taken")?, declined: input.key_claims("declined")? },
        5 => Message::Query { round: input.u64("round")?, keys: input.keys("keys")? },
        6 => Message::Status {
            round: input.u64("round")?,
            held: input.keys("held")?,
            known: input.keys("known")?,
            unknown: input.keys("unknown")?,
        },
        7 => Message::Forgot { keys: input.keys("keys")? },
        unknown => return Err(DecodeError::Kind(unknown)),
    })
}

fn decode_want_response(input: &mut Reader<'_>) -> Result<WantResponse, DecodeError> {
    let mut response = WantResponse {
        claim: input.claim("claim")?,
        free: input.keys("free")?,
        busy: input.keys("busy")?,
        granting: input.keys("granting")?,
        last: input.key_times("last")?,
        pointers: Vec::new(),
    };

    // A pointer takes at least 15 bytes: two lengths, incarnation, flag.
    for _ in 0..input.count("pointers", MAX_POINTERS, 15)? {
        response.pointers.push(Pointer {
            name: input.name("pointer name")?,
            incarnation: input.u64("pointer incarnation")?,
            taken: input.u8("pointer flag")? != 0,
            keys: input.keys("pointer keys")?,
        });
    }
    Ok(response)
}

fn decode_grants(input: &mut Reader<'_>) -> Result<Vec<Grant>, DecodeError> {
    let count = input.count("grants", MAX_KEYS, 25)?;
    let mut grants = Vec::with_capacity(count);

    for _ in 0..count {
        grants.push(Grant {
            key: input.u64("key")?,
            claim: input.claim("claim")?,
            last_ms: input.u64("last slot time")?,
            state: match input.u8("state flag")? {
                0 => None,
                _ => {
                    let length = input.count("state", MAX_STATE_BYTES, 1)?;
                    Some(Bytes::copy_from_slice(input.take("state", length)?))
                }
            },
        });
    }

    Ok(grants)
}

/// The unread remainder of a frame. Its errors name the field.
struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn take(&mut self, field: &'static str, length: usize) -> Result<&'a [u8], DecodeError> {
        let remaining = self.rest.len();
        self.rest.take_bytes(length).map_err(|_| DecodeError::Truncated { field, needed: length, remaining })
    }

    fn array<const N: usize>(&mut self, field: &'static str) -> Result<[u8; N], DecodeError> {
        let remaining = self.rest.len();
        self.rest.take_array().map_err(|_| DecodeError::Truncated { field, needed: N, remaining })
    }

    fn u8(&mut self, field: &'static str) -> Result<u8, DecodeError> {
        self.array::<1>(field).map(|[byte]| byte)
    }

    fn u64(&mut self, field: &'static str) -> Result<u64, DecodeError> {
        self.array(field).map(u64::from_le_bytes)
    }

    /// Reads a count and checks it against its limit and against the minimum size of that many items.
    fn count(&mut self, field: &'static str, limit: usize, item_bytes: usize) -> Result<usize, DecodeError> {
        let count = self.array(field).map(u32::from_le_bytes)? as usize;
        check_length(field, count, limit)?;
        let needed = count.saturating_mul(item_bytes);
        if needed > self.rest.len() {
            return Err(DecodeError::Truncated { field, needed, remaining: self.rest.len() });
        }
        Ok(count)
    }

    fn keys(&mut self, field: &'static str) -> Result<Vec<u64>, DecodeError> {
        let count = self.count(field, MAX_KEYS, 8)?;
        (0..count).map(|_| self.u64(field)).collect()
    }

    fn key_times(&mut self, field: &'static str) -> Result<Vec<(ClaimKey, u64)>, DecodeError> {
        let count = self.count(field, MAX_KEYS, 16)?;
        (0..count).map(|_| Ok((ClaimKey(self.u64(field)?), self.u64(field)?))).collect()
    }

    fn claim(&mut self, field: &'static str) -> Result<ClaimNumber, DecodeError> {
        self.u64(field).map(ClaimNumber)
    }

    fn key_claims(&mut self, field: &'static str) -> Result<Vec<(u64, ClaimNumber)>, DecodeError> {
        let count = self.count(field, MAX_KEYS, 16)?;
        (0..count).map(|_| Ok((self.u64(field)?, self.claim(field)?))).collect()
    }

    fn name(&mut self, field: &'static str) -> Result<Name, DecodeError> {
        let length = usize::from(self.array(field).map(u16::from_le_bytes)?);
        let bytes = self.take(field, length)?;
        std::str::from_utf8(bytes).map(Name::from).map_err(|_| DecodeError::NotUtf8(field))
    }
}

fn check_length(field: &'static str, length: usize, limit: usize) -> Result<(), DecodeError> {
    if length > limit {
        return Err(DecodeError::TooLong { field, length, limit });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn claim() -> impl Strategy<Value = ClaimNumber> {
        any::<u64>().prop_map(ClaimNumber)
    }

    fn pointer() -> impl Strategy<Value = Pointer> {
        (".{0,20}", any::<u64>(), any::<bool>(), vec(any::<u64>(), 0..5)).prop_map(
            |(name, incarnation, taken, keys)| Pointer { name: name.into(), incarnation, taken, keys },
        )
    }

    fn response() -> impl Strategy<Value = Message> {
        let keys = || vec(any::<u64>(), 0..9);
        let last = vec((any::<u64>().prop_map(ClaimKey), any::<u64>()), 0..5);
        (claim(), keys(), keys(), keys(), last, vec(pointer(), 0..4)).prop_map(
            |(claim, free, busy, granting, last, pointers)| {
                Message::WantResponse(WantResponse { claim, free, busy, granting, last, pointers })
            },
        )
    }

    fn grant() -> impl Strategy<Value = Grant> {
        let state = prop::option::of(vec(any::<u8>(), 0..40).prop_map(Bytes::from));
        (any::<u64>(), claim(), any::<u64>(), state).prop_map(|(key, claim, last_ms, state)| Grant {
            key,
            claim,
            last_ms,
            state,
        })
    }

    fn message() -> impl Strategy<Value = Message> {
        let keys = || vec(any::<u64>(), 0..9);
        let pairs = || vec((any::<u64>(), claim()), 0..5);
        prop_oneof![
            (claim(), keys()).prop_map(|(claim, keys)| Message::Want { claim, keys }),
            response(),
            vec(grant(), 0..4).prop_map(Message::Grant),
            (pairs(), pairs()).prop_map(|(taken, declined)| Message::Ack { taken, declined }),
            (any::<u64>(), keys()).prop_map(|(round, keys)| Message::Query { round, keys }),
            (any::<u64>(), keys(), keys(), keys())
                .prop_map(|(round, held, known, unknown)| Message::Status { round, held, known, unknown }),
            keys().prop_map(|keys| Message::Forgot { keys }),
        ]
    }

    fn envelope() -> impl Strategy<Value = Envelope> {
        (any::<u64>(), any::<u64>(), ".{0,40}", message()).prop_map(
            |(from_incarnation, to_incarnation, domain, message)| Envelope {
                from_incarnation,
                to_incarnation,
                domain: domain.into(),
                message,
            },
        )
    }

    fn want(keys: Vec<u64>) -> Envelope {
        Envelope {
            from_incarnation: 1,
            to_incarnation: 2,
            domain: "d".into(),
            message: Message::Want { claim: ClaimNumber(3), keys },
        }
    }

    proptest! {
        #[test]
        fn envelope_round_trips(envelope in envelope()) {
            prop_assert_eq!(Envelope::decode(&envelope.encode()), Ok(envelope));
        }

        #[test]
        fn truncated_frame_is_rejected(envelope in envelope(), share in 0.0..1.0) {
            let frame = envelope.encode();
            let cut = (frame.len() as f64 * share) as usize;
            let outcome = Envelope::decode(&frame[..cut]);
            let is_truncated = matches!(outcome, Err(DecodeError::Truncated { .. } | DecodeError::NotUtf8(_)));
            prop_assert!(is_truncated, "{:?}", outcome);
        }

        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(mut bytes in vec(any::<u8>(), 0..200), kind in 0..9_u8) {
            let _ = Envelope::decode(&bytes);
            if bytes.len() > 20 {
                bytes[..2].copy_from_slice(&[VERSION, kind]);
                bytes[18..20].copy_from_slice(&[0, 0]);
                let _ = Envelope::decode(&bytes);
            }
        }

        #[test]
        fn trailing_bytes_are_ignored(envelope in envelope(), trailing in vec(any::<u8>(), 0..20)) {
            let mut frame = envelope.encode().to_vec();
            frame.extend(trailing);
            prop_assert_eq!(Envelope::decode(&frame), Ok(envelope));
        }
    }

    #[test]
    fn wire_format_is_stable() {
        let frame = want(vec![5]).encode();
        let expected = [
            &[1, 1][..],
            &[1, 0, 0, 0, 0, 0, 0, 0],
            &[2, 0, 0, 0, 0, 0, 0, 0],
            &[1, 0, b'd'],
            &[3, 0, 0, 0, 0, 0, 0, 0],
            &[1, 0, 0, 0],
            &[5, 0, 0, 0, 0, 0, 0, 0],
        ];
        assert_eq!(frame, expected.concat());
    }

    #[test]
    fn error_reports_unknown_version_or_kind() {
        let mut frame = want(vec![]).encode().to_vec();
        frame[1] = 99;
        assert_eq!(Envelope::decode(&frame), Err(DecodeError::Kind(99)));
        frame[0] = 2;
        assert_eq!(Envelope::decode(&frame), Err(DecodeError::Version(2)));
    }

    #[test]
    fn lengths_are_checked_before_allocation() {
        let mut frame = want(vec![]).encode().to_vec();
        let count = frame.len() - 4;
        frame[count..].copy_from_slice(&u32::MAX.to_le_bytes());
        let too_long = DecodeError::TooLong { field: "keys", length: u32::MAX as usize, limit: MAX_KEYS };
        assert_eq!(Envelope::decode(&frame), Err(too_long));
        frame[count..].copy_from_slice(&16_000_u32.to_le_bytes());
        assert_eq!(
            Envelope::decode(&frame),
            Err(DecodeError::Truncated { field: "keys", needed: 128_000, remaining: 0 })
        );
        let huge = vec![0; MAX_FRAME_BYTES + 1];
        let limit = MAX_FRAME_BYTES;
        assert_eq!(
            Envelope::decode(&huge),
            Err(DecodeError::TooLong { field: "frame", length: limit + 1, limit })
        );
    }

    #[test]
    fn long_name_is_truncated_at_char_boundary() {
        let mut envelope = want(vec![]);
        envelope.domain = "é".repeat(40_000).into();
        let decoded = Envelope::decode(&envelope.encode()).unwrap();
        assert_eq!(decoded.domain.len(), MAX_NAME_BYTES - 1);
    }

    #[test]
    fn largest_messages_fit_frame_limit() {
        let state = Some(Bytes::from(vec![0; MAX_STATE_BYTES]));
        let mut grants = vec![Grant { key: 1, claim: ClaimNumber(1), last_ms: 1, state }];
        grants.resize(MAX_KEYS, Grant { key: 1, claim: ClaimNumber(1), last_ms: 1, state: None });
        let keys: Vec<u64> = (0..MAX_KEYS as u64).collect();
        let pointer =
            Pointer { name: "n".repeat(1_000).into(), incarnation: 1, taken: true, keys: keys.clone() };
        let last = keys.iter().map(|key| (ClaimKey(*key), 0)).collect();
        let response = WantResponse {
            claim: ClaimNumber(1),
            free: keys,
            last,
            pointers: vec![pointer; 4],
            ..WantResponse::default()
        };
        for message in [Message::Grant(grants), Message::WantResponse(response)] {
            let envelope = Envelope { from_incarnation: 1, to_incarnation: 1, domain: "d".into(), message };
            assert!(envelope.encode().len() <= MAX_FRAME_BYTES);
        }
    }
}
