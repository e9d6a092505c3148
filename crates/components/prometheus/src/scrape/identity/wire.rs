//! The encoding of requests to the coordinator and of its responses. docs/development/formats.md#claims
//! describes the format.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};
use cluster::{Body, Malformed, PeerCall};

use super::registry::{Claim, ClaimQuery};
use super::table::{BUCKETS, Digest};

/// The maximum number of queries in a request.
pub(super) const MAX_QUERIES: usize = 2_048;

/// Returns the coordinator's [`Digest`].
pub(super) struct GetDigest;

impl PeerCall for GetDigest {
    const KIND: &str = "scrape.claims.digest";
    type Request = ();
    type Response = DigestBody;
}

/// Resolves queries to claims.
pub(super) struct Resolve;

impl PeerCall for Resolve {
    const KIND: &str = "scrape.claims.resolve";
    type Request = QueryList;
    type Response = ClaimList;
}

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

fn decode_all<'a, T>(
    bytes: &'a [u8],
    read: impl Fn(&mut Reader<'a>) -> Option<T>,
) -> Result<Vec<T>, Malformed> {
    let mut reader = Reader { bytes, domains: Vec::new() };
    let mut items = Vec::new();
    while !reader.bytes.is_empty() && items.len() < MAX_QUERIES {
        items.push(read(&mut reader).ok_or_else(malformed)?);
    }
    reader.bytes.is_empty().then_some(items).ok_or_else(malformed)
}

pub(super) fn malformed() -> Malformed {
    Malformed::new("malformed claim message")
}

pub(super) struct QueryList;

impl Body for QueryList {
    type Value = Vec<ClaimQuery>;

    fn encode(queries: &Self::Value) -> Result<Bytes, Malformed> {
        let mut writer = Writer::default();
        for query in queries {
            writer.claim(&query.natural);
            writer.claim(&query.current);
            writer.bytes.put_u64(query.series);
            writer.bytes.put_u64(query.path);
            writer.bytes.put_u8(query.competing_claims.len() as u8);
            query.competing_claims.iter().for_each(|rival| writer.claim(rival));
        }
        Ok(writer.bytes.into())
    }

    fn decode(body: Bytes) -> Result<Self::Value, Malformed> {
        decode_all(&body, Reader::query)
    }
}

pub(super) struct ClaimList;

impl Body for ClaimList {
    type Value = Vec<Claim>;

    fn encode(claims: &Self::Value) -> Result<Bytes, Malformed> {
        let mut writer = Writer::default();
        claims.iter().for_each(|claim| writer.claim(claim));
        Ok(writer.bytes.into())
    }

    fn decode(body: Bytes) -> Result<Self::Value, Malformed> {
        decode_all(&body, Reader::claim)
    }
}

pub(super) struct DigestBody;

impl Body for DigestBody {
    type Value = Digest;

    fn encode(digest: &Self::Value) -> Result<Bytes, Malformed> {
        Ok(digest.iter().flat_map(|checksum| checksum.to_be_bytes()).collect())
    }

    fn decode(body: Bytes) -> Result<Self::Value, Malformed> {
        let digest = decode_all(&body, |reader| reader.bytes.try_get_u64().ok())?;
        (digest.len() == BUCKETS).then_some(digest).ok_or_else(malformed)
    }
}

/// Fuzzing entry point for claim messages.
pub fn fuzz(data: &[u8]) {
    let body = Bytes::copy_from_slice(data);

    drop(DigestBody::decode(body.clone()));
    if let Ok(queries) = QueryList::decode(body.clone()) {
        assert!(QueryList::encode(&queries).and_then(QueryList::decode).is_ok());
    }
    if let Ok(claims) = ClaimList::decode(body) {
        assert!(ClaimList::encode(&claims).and_then(ClaimList::decode).is_ok());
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
            let bytes = QueryList::encode(&queries).unwrap();
            prop_assert_eq!(QueryList::decode(bytes.slice(..bytes.len() - 1)), Err(malformed()));
            prop_assert_eq!(QueryList::decode(bytes), Ok(queries));
        }

        #[test]
        fn decoded_size_is_bounded_by_input_size(bytes in prop::collection::vec(0..3_u8, 0..200)) {
            let bytes = Bytes::from(bytes);
            prop_assert!(QueryList::decode(bytes.clone()).unwrap_or_default().len() * 41 <= bytes.len());
            prop_assert!(ClaimList::decode(bytes.clone()).unwrap_or_default().len() * 12 <= bytes.len());
            prop_assert_eq!(DigestBody::decode(bytes), Err(malformed()));
        }
    }

    #[test]
    fn wire_format_is_stable() {
        let claim = Claim { key: 1, domain: "a".into() };
        let bytes = b"\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x01a\0\0\0\0\0\0\0\x01\0\0\0\0";
        assert_eq!(&ClaimList::encode(&vec![claim.clone(), claim]).unwrap()[..], bytes);
    }
}
