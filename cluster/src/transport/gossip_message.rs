//! Validates the size of gossip messages. This version of chitchat decompresses any input, so the parts of a
//! message are counted by their declared lengths first. chitchat interprets the message, and `gossip` bounds
//! the resulting state.

use std::{
    fmt,
    net::{IpAddr, SocketAddr},
};

use byte_reader::{ByteReader as _, ReadError};
use bytes::Bytes;

use crate::membership::{Identity, MAX_NAME_BYTES};

/// The maximum message size in bytes. chitchat limits messages to a UDP datagram.
const MAX_BYTES: usize = 65_507 + 64;

/// The maximum number of blocks in a delta. Each decompresses to at most 64 KiB, 8 MiB in total. A valid
/// delta fills its blocks to 16 KiB, so text that compresses by a factor of 20 yields 80 blocks.
const MAX_BLOCKS: usize = 128;

/// The maximum decompressed size of a block.
const MAX_BLOCK_BYTES: usize = 65_536;

/// The maximum number of processes in a digest: the digest's size limit with the shortest names.
const MAX_PROCESSES: usize = 1024;

/// Magic number, version and type.
const HEADER_BYTES: usize = 4;
/// The heartbeat, the maximum version and the last garbage-collected version, 8 bytes each.
const STATE_BYTES: usize = 24;
const SYN: u8 = 0;
const SYN_ACK: u8 = 1;
const ACK: u8 = 2;
const NO_MORE_BLOCKS: u8 = 0;

/// The reason that a message is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InvalidGossip {
    /// The message, of this many bytes, exceeds chitchat's maximum.
    TooLong(usize),
    /// The digest lists too many processes.
    TooManyProcesses(usize),
    /// A node name is too long or not UTF-8.
    InvalidName(usize),
    /// The delta has too many blocks.
    TooManyBlocks,
    /// The message is truncated.
    Truncated,
}

impl From<ReadError> for InvalidGossip {
    fn from(_: ReadError) -> Self {
        Self::Truncated
    }
}

impl fmt::Display for InvalidGossip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLong(bytes) => {
                write!(f, "gossip message of {bytes} bytes exceeds the limit of {MAX_BYTES}")
            }
            Self::TooManyProcesses(count) => {
                write!(f, "gossip digest with {count} processes exceeds the limit of {MAX_PROCESSES}")
            }
            Self::InvalidName(bytes) => {
                write!(f, "gossiped node name of {bytes} bytes exceeds the limit of {MAX_NAME_BYTES}")
            }
            Self::TooManyBlocks => write!(f, "gossip delta has more than {MAX_BLOCKS} compressed blocks"),
            Self::Truncated => f.write_str("gossip message is truncated"),
        }
    }
}

/// A gossip message that is within its limits.
#[derive(Debug)]
pub(crate) struct GossipMessage {
    /// The advertised address of its sender.
    pub(crate) from: SocketAddr,
    pub(crate) message: Bytes,
    /// The processes that its digest names.
    pub(crate) processes: Vec<Identity>,
    /// An upper bound of the decompressed size of its keys and values.
    pub(crate) max_value_bytes: usize,
}

impl GossipMessage {
    /// Checks a message against the limits.
    ///
    /// # Errors
    /// The first limit that the message exceeds.
    pub(crate) fn parse(from: SocketAddr, message: Bytes) -> Result<Self, InvalidGossip> {
        if message.len() > MAX_BYTES {
            return Err(InvalidGossip::TooLong(message.len()));
        }

        let mut input = &message[..];
        let [.., kind] = input.take_array::<HEADER_BYTES>()?;

        // Other kinds have no parts, or are also unknown to chitchat.
        let processes = if matches!(kind, SYN | SYN_ACK) { read_digest(&mut input)? } else { Vec::new() };
        let blocks = if matches!(kind, SYN_ACK | ACK) { read_blocks(&mut input)? } else { 0 };
        Ok(Self { from, message, processes, max_value_bytes: blocks * MAX_BLOCK_BYTES })
    }
}

fn read_digest(input: &mut &[u8]) -> Result<Vec<Identity>, InvalidGossip> {
    let count = usize::from(input.take_u16_le()?);
    if count > MAX_PROCESSES {
        return Err(InvalidGossip::TooManyProcesses(count));
    }
    (0..count).map(|_| read_process(input)).collect()
}

fn read_process(input: &mut &[u8]) -> Result<Identity, InvalidGossip> {
    let length = usize::from(input.take_u16_le()?);
    if length > MAX_NAME_BYTES {
        return Err(InvalidGossip::InvalidName(length));
    }
    let name =
        std::str::from_utf8(input.take_bytes(length)?).map_err(|_| InvalidGossip::InvalidName(length))?;
    let generation = input.take_u64_le()?;

    let ip = if input.take_u8()? == 4 {
        IpAddr::from(input.take_array::<4>()?)
    } else {
        IpAddr::from(input.take_array::<16>()?)
    };
    let port = input.take_u16_le()?;

    input.take_bytes(STATE_BYTES)?;
    Ok(Identity { name: name.into(), generation, addr: SocketAddr::new(ip, port) })
}

/// Skips the blocks of a delta and returns their number.
fn read_blocks(input: &mut &[u8]) -> Result<usize, InvalidGossip> {
    for count in 0..=MAX_BLOCKS {
        if input.take_u8()? == NO_MORE_BLOCKS {
            return Ok(count);
        }
        let length = usize::from(input.take_u16_le()?);
        input.take_bytes(length)?;
    }
    Err(InvalidGossip::TooManyBlocks)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn max_value_bytes(message: &[u8]) -> Result<usize, InvalidGossip> {
        GossipMessage::parse(([10, 0, 0, 1], 1).into(), Bytes::copy_from_slice(message))
            .map(|message| message.max_value_bytes)
    }

    fn check(message: &[u8]) -> Result<(), InvalidGossip> {
        max_value_bytes(message).map(drop)
    }

    fn digest(name: &str, processes: u16) -> Vec<u8> {
        let mut message = vec![0x53, 0xb0, 0, SYN];
        message.extend(processes.to_le_bytes());
        for _ in 0..processes {
            message.extend((name.len() as u16).to_le_bytes());
            message.extend(name.as_bytes());
            message.extend([0; 8]);
            message.extend([4, 127, 0, 0, 1, 0, 0]);
            message.extend([0; STATE_BYTES]);
        }
        message
    }

    fn delta(blocks: usize) -> Vec<u8> {
        let mut message = vec![0x53, 0xb0, 0, ACK];
        message.extend([1, 3, 0, 7, 7, 7].repeat(blocks));
        message.push(NO_MORE_BLOCKS);
        message
    }

    #[test]
    fn valid_messages_are_accepted() {
        assert_eq!(check(&[digest("collector-17", 500), vec![0, 0]].concat()), Ok(()));
        assert_eq!(check(&delta(MAX_BLOCKS)), Ok(()));
        let mut both = digest("a", 2);
        both[3] = SYN_ACK;
        assert_eq!(check(&[&both[..], &delta(1)[4..]].concat()), Ok(()));
    }

    #[test]
    fn only_delta_blocks_count_as_values() {
        assert_eq!(max_value_bytes(&digest("a", 7)), Ok(0));
        assert_eq!(max_value_bytes(&delta(0)), Ok(0));
        assert_eq!(max_value_bytes(&delta(3)), Ok(3 * 65_536));
    }

    #[test]
    fn messages_beyond_limits_are_rejected() {
        assert_eq!(check(&vec![0; MAX_BYTES + 1]), Err(InvalidGossip::TooLong(MAX_BYTES + 1)));
        assert_eq!(
            check(&digest("", MAX_PROCESSES as u16 + 1)),
            Err(InvalidGossip::TooManyProcesses(MAX_PROCESSES + 1))
        );
        assert_eq!(
            check(&digest(&"x".repeat(MAX_NAME_BYTES + 1), 1)),
            Err(InvalidGossip::InvalidName(MAX_NAME_BYTES + 1))
        );
        assert_eq!(check(&delta(MAX_BLOCKS + 1)), Err(InvalidGossip::TooManyBlocks));
    }

    #[test]
    fn truncated_message_is_rejected() {
        for message in [digest("node", 3), delta(3)] {
            for end in 0..message.len() {
                assert_eq!(check(&message[..end]), Err(InvalidGossip::Truncated), "{end}");
            }
        }
    }
}
