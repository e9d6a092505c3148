//! Reads the network adapters and their traffic counters.

use std::net::IpAddr;
use std::{io, ptr};

use windows_sys::Win32::Foundation::{ERROR_BUFFER_OVERFLOW, ERROR_NO_DATA};
use windows_sys::Win32::NetworkManagement::IpHelper::{
    GAA_FLAG_SKIP_DNS_SERVER, GAA_FLAG_SKIP_MULTICAST, GetAdaptersAddresses, GetIfEntry2,
    IF_TYPE_SOFTWARE_LOOPBACK, IP_ADAPTER_ADDRESSES_LH, MIB_IF_ROW2,
};
use windows_sys::Win32::NetworkManagement::Ndis::NET_LUID_LH;
use windows_sys::Win32::Networking::WinSock::{
    AF_INET, AF_INET6, AF_UNSPEC, SOCKADDR_IN, SOCKADDR_IN6, SOCKET_ADDRESS,
};

use super::buffer::{Buffer, Outcome, from_wide_ptr};
use super::{check_code, is_error};
use crate::host::{Adapter, AdapterId, Traffic, TrafficTotals};

pub fn list() -> io::Result<Vec<Adapter>> {
    let flags = GAA_FLAG_SKIP_MULTICAST | GAA_FLAG_SKIP_DNS_SERVER;
    let buffer = Buffer::fill(|adapters, bytes| {
        // SAFETY: `adapters` has a capacity of `bytes`.
        match unsafe { GetAdaptersAddresses(AF_UNSPEC.into(), flags, ptr::null(), adapters.cast(), bytes) } {
            ERROR_BUFFER_OVERFLOW => Ok(Outcome::TooSmall),
            code => check_code(code).map(|()| Outcome::Complete),
        }
    });
    if is_error(&buffer, ERROR_NO_DATA) {
        return Ok(Vec::new());
    }
    let buffer = buffer?;

    let mut adapters = Vec::new();
    // SAFETY: The structure consists of integers and raw pointers. The call has built a linked list that
    // starts at the beginning of `buffer`, and all its pointers are null or point into `buffer`.
    unsafe {
        let mut next = buffer.items::<IP_ADAPTER_ADDRESSES_LH>(1).first();
        while let Some(entry) = next {
            adapters.push(adapter(entry));
            next = entry.Next.as_ref();
        }
    }
    Ok(adapters)
}

/// Copies an entry of the list.
///
/// # Safety
/// The entry must be part of a live result of `GetAdaptersAddresses`.
unsafe fn adapter(entry: &IP_ADAPTER_ADDRESSES_LH) -> Adapter {
    let [mac @ .., _, _] = entry.PhysicalAddress;
    let mut addresses = Vec::new();

    // SAFETY: The caller guarantees that the pointers are valid. Every bit pattern is a valid identifier.
    unsafe {
        let mut unicast = entry.FirstUnicastAddress;
        while let Some(address) = unicast.as_ref() {
            addresses.extend(ip_address(&address.Address));
            unicast = address.Next;
        }

        let mut anycast = entry.FirstAnycastAddress;
        while let Some(address) = anycast.as_ref() {
            addresses.extend(ip_address(&address.Address));
            anycast = address.Next;
        }

        Adapter {
            id: AdapterId(entry.Luid.Value),
            description: from_wide_ptr(entry.Description),
            friendly_name: from_wide_ptr(entry.FriendlyName),
            mac,
            status: entry.OperStatus,
            is_loopback: entry.IfType == IF_TYPE_SOFTWARE_LOOPBACK,
            addresses,
        }
    }
}

/// Returns the address if it is an IP address.
///
/// # Safety
/// The pointer must be null or point to a socket address that is complete for its family.
unsafe fn ip_address(address: &SOCKET_ADDRESS) -> Option<IpAddr> {
    let socket = address.lpSockaddr;

    // SAFETY: The family determines the structure, and every bit pattern is a valid address.
    unsafe {
        match socket.as_ref()?.sa_family {
            AF_INET => {
                Some(socket.cast::<SOCKADDR_IN>().read_unaligned().sin_addr.S_un.S_addr.to_ne_bytes().into())
            }
            AF_INET6 => Some(socket.cast::<SOCKADDR_IN6>().read_unaligned().sin6_addr.u.Byte.into()),
            _ => None,
        }
    }
}

pub fn traffic(adapter: AdapterId) -> io::Result<Traffic> {
    let mut row = MIB_IF_ROW2 { InterfaceLuid: NET_LUID_LH { Value: adapter.0 }, ..Default::default() };
    // SAFETY: `row` is writable.
    check_code(unsafe { GetIfEntry2(&mut row) })?;

    Ok(Traffic {
        received: TrafficTotals {
            bytes: row.InOctets,
            packets: row.InUcastPkts + row.InNUcastPkts,
            errors: row.InErrors,
            discarded: row.InDiscards,
        },
        sent: TrafficTotals {
            bytes: row.OutOctets,
            packets: row.OutUcastPkts + row.OutNUcastPkts,
            errors: row.OutErrors,
            discarded: row.OutDiscards,
        },
    })
}
