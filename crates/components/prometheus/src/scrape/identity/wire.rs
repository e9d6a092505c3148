//! The encoding of requests to the coordinator and of its responses. ADR 34 describes the format.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};

use super::registry::{Claim, ClaimQuery};
use super::table::{BUCKETS, Digest};

/// The request kind for the coordinator's [`Digest`]. The request has no body.
pub(super) const DIGEST: &str = "scrape.claims.digest";
/// The request kind that resolves queries to claims.
pub(super) const RESOLVE: &str = "scrape.claims.resolve";

/// The maximum number of queries in a request.
pub(super) const MAX_QUERIES: usize = 2_048;

#[derive(Default)]
struct Writer {
    bytes: Vec<u8>,
    domains: HashMap<Arc<str>, u32>,
}

impl Writer {
    fn claim(&mut self, claim: &Claim) {
        self.bytes.put_u64(claim.key);
        let next = self.domains.len() as u32;
        let index = *self.domains.entry(claim.domain.clone()).or_insert(next);
        self.bytes.put_u32(index);
        if index == next {
            self.bytes.put_u32(claim.domain.len() as u32);
            self.bytes.put_slice(claim.domain.as_bytes());
        }
    }
}

struct Reader<'a> {
    bytes: &'a [u8],
    domains: Vec<Arc<str>>,
}

impl Reader<'_> {
    fn claim(&mut self) -> Option<Claim> {
        let key = self.bytes.try_get_u64().ok()?;
        let index = self.bytes.try_get_u32().ok()? as usize;
        if index == self.domains.len() {
            let length = self.bytes.try_get_u32().ok()? as usize;
            let (name, rest) = self.bytes.split_at_checked(length)?;
            self.domains.push(str::from_utf8(name).ok()?.into());
            self.bytes = rest;
        }
        Some(Claim { key, domain: self.domains.get(index)?.clone() })
    }

    fn query(&mut self) -> Option<ClaimQuery> {
        let (natural, current) = (self.claim()?, self.claim()?);
        let (series, path) = (self.bytes.try_get_u64().ok()?, self.bytes.try_get_u64().ok()?);
        let rivals = (0..self.bytes.try_get_u8().ok()?).map(|_| self.claim()).collect::<Option<_>>()?;
        Some(ClaimQuery { natural, series, path, current, competing_claims: rivals })
    }
}

fn decode_all<'a, T>(bytes: &'a [u8], read: impl Fn(&mut Reader<'a>) -> Option<T>) -> Option<Vec<T>> {
    let mut reader = Reader { bytes, domains: Vec::new() };
    let mut items = Vec::new();
    while !reader.bytes.is_empty() && items.len() < MAX_QUERIES {
        items.push(read(&mut reader)?);
    }
    reader.bytes.is_empty().then_some(items)
}

pub(super) fn encode_queries(queries: &[ClaimQuery]) -> Bytes {
    let mut writer = Writer::default();
    for query in queries {
        writer.claim(&query.natural);
        writer.claim(&query.current);
        writer.bytes.put_u64(query.series);
        writer.bytes.put_u64(query.path);
        writer.bytes.put_u8(query.competing_claims.len() as u8);
        query.competing_claims.iter().for_each(|rival| writer.claim(rival));
    }
    writer.bytes.into()
}

pub(super) fn decode_queries(bytes: &[u8]) -> Option<Vec<ClaimQuery>> {
    decode_all(bytes, Reader::query)
}

pub(super) fn encode_claims(claims: &[Claim]) -> Bytes {
    let mut writer = Writer::default();
    claims.iter().for_each(|claim| writer.claim(claim));
    writer.bytes.into()
}

pub(super) fn decode_claims(bytes: &[u8]) -> Option<Vec<Claim>> {
    decode_all(bytes, Reader::claim)
}

pub(super) fn encode_digest(digest: &[u64]) -> Bytes {
    digest.iter().flat_map(|checksum| checksum.to_be_bytes()).collect()
}

pub(super) fn decode_digest(bytes: &[u8]) -> Option<Digest> {
    decode_all(bytes, |reader| reader.bytes.try_get_u64().ok()).filter(|digest| digest.len() == BUCKETS)
}

/// Fuzzing entry point for claim messages.
pub fn fuzz(data: &[u8]) {
    drop(decode_digest(data));
    if let Some(queries) = decode_queries(data) {
        assert!(decode_queries(&encode_queries(&queries)).is_some());
    }
    if let Some(claims) = decode_claims(data) {
        assert!(decode_claims(&encode_claims(&claims)).is_some());
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn claims() -> impl Strategy<Value = Claim> {
        (any::<u64>(), "[ab]{0,2}").prop_map(|(key, domain)| Claim { key, domain: domain.into() })
    }

    fn queries() -> impl Strategy<Value = ClaimQuery> {
        (claims(), claims(), any::<(u64, u64)>(), prop::collection::vec(claims(), 0..3)).prop_map(
            |(natural, current, (series, path), rivals)| ClaimQuery {
                natural,
                series,
                path,
                current,
                competing_claims: rivals,
            },
        )
    }

    proptest! {
        #[test]
        fn queries_round_trip(queries in prop::collection::vec(queries(), 1..5)) {
            let bytes = encode_queries(&queries);
            prop_assert_eq!(decode_queries(&bytes[..bytes.len() - 1]), None);
            prop_assert_eq!(decode_queries(&bytes), Some(queries));
        }

        #[test]
        fn decoded_size_is_bounded_by_input_size(bytes in prop::collection::vec(0..3_u8, 0..200)) {
            prop_assert!(decode_queries(&bytes).is_none_or(|queries| queries.len() * 41 <= bytes.len()));
            prop_assert!(decode_claims(&bytes).is_none_or(|claims| claims.len() * 12 <= bytes.len()));
            prop_assert_eq!(decode_digest(&bytes), None);
        }
    }

    #[test]
    fn wire_format_is_stable() {
        let claim = Claim { key: 1, domain: "a".into() };
        let bytes = b"\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x01a\0\0\0\0\0\0\0\x01\0\0\0\0";
        assert_eq!(&encode_claims(&[claim.clone(), claim])[..], bytes);
    }
}
