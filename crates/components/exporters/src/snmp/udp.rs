//! A UDP transport that tolerates empty `IpAddress` values, which some devices return for unset addresses.
//! The SNMP library would discard the whole response, and the request would time out.

use std::net::SocketAddr;

use async_snmp::{Candidate, ReceiveLimits, RequestRegistration, Transport, UdpHandle, UdpTransport};
use bytes::Bytes;
use component::ClassifiedError;

/// BER tags (RFC 2578, 7.1.5 and X.690, 8.1.2).
const IP_ADDRESS: u8 = 0x40;
const NULL: u8 = 0x05;
const CONSTRUCTED_FLAG: u8 = 0x20;

pub struct LenientUdp(UdpHandle);

impl LenientUdp {
    pub async fn open(host: &str, port: u16) -> Result<Self, ClassifiedError> {
        let device = net::lookup_host(host, port)
            .await
            .map_err(|error| net::classified(error).context(format_args!("failed to resolve {host}")))?
            .next()
            .ok_or_else(|| format!("{host} has no address"))?;
        let local = if device.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
        let socket = UdpTransport::bind(local).await.map_err(net::classified)?;
        socket.handle(device).map(Self).map_err(net::classified)
    }
}

impl Transport for LenientUdp {
    async fn send(&self, data: &[u8]) -> async_snmp::Result<()> {
        self.0.send(data).await
    }

    async fn request_with<T, F>(
        &self,
        data: &[u8],
        registration: RequestRegistration,
        mut validate: F,
    ) -> async_snmp::Result<T>
    where
        T: Send,
        F: FnMut(Bytes, SocketAddr) -> async_snmp::Result<Candidate<T>> + Send,
    {
        let validate_repaired =
            move |response: Bytes, source: SocketAddr| validate(replace_empty_addresses(response), source);
        self.0.request_with(data, registration, validate_repaired).await
    }

    fn peer_addr(&self) -> SocketAddr {
        self.0.peer_addr()
    }

    fn local_addr(&self) -> SocketAddr {
        self.0.local_addr()
    }

    fn is_reliable(&self) -> bool {
        self.0.is_reliable()
    }

    fn receive_limits(&self) -> ReceiveLimits {
        self.0.receive_limits()
    }

    fn send_capacity(&self) -> usize {
        self.0.send_capacity()
    }
}

/// Replaces each empty `IpAddress` with `NULL`, which has the same size and is exported as an empty string.
/// An authenticated version 3 message cannot be repaired: it is either encrypted or fails verification.
fn replace_empty_addresses(response: Bytes) -> Bytes {
    let mut message = Vec::from(response);
    let mut position = 0;
    while let Some((tag, header_length, length)) = message.get(position..).and_then(parse_header) {
        if tag == IP_ADDRESS && length == 0 {
            message[position] = NULL;
        }
        // The content of a constructed element is a sequence of elements, which are visited next.
        let skipped = if tag & CONSTRUCTED_FLAG == 0 { length } else { 0 };
        position = (position + header_length).saturating_add(skipped);
    }
    Bytes::from(message)
}

/// Returns the tag, header length and content length of a BER element.
fn parse_header(element: &[u8]) -> Option<(u8, usize, usize)> {
    let (tag, first) = (*element.first()?, usize::from(*element.get(1)?));
    if first < 0x80 {
        return Some((tag, 2, first));
    }
    let header_length = 2 + (first - 0x80);
    let mut length: usize = 0;
    for byte in element.get(2..header_length)? {
        length = length.checked_mul(256)? + usize::from(*byte);
    }
    Some((tag, header_length, length))
}

/// Fuzzing entry point for the repair of SNMP responses.
pub fn fuzz(data: &[u8]) {
    assert_eq!(replace_empty_addresses(Bytes::copy_from_slice(data)).len(), data.len());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_empty_addresses_are_replaced() {
        // A string that looks like an empty address, an empty address, and a truncated address.
        let response = Bytes::from_static(&[0x30, 0x82, 0, 9, 4, 2, 0x40, 0, 0x40, 0, 0x40, 4, 1]);
        let expected = Bytes::from_static(&[0x30, 0x82, 0, 9, 4, 2, 0x40, 0, NULL, 0, 0x40, 4, 1]);
        assert_eq!(replace_empty_addresses(response), expected);
    }
}
