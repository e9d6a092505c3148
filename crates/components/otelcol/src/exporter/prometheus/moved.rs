//! What the exporters of a cluster send to the owner of a job or a resource.

use byte_reader::ByteReader as _;
use bytes::Bytes;
use otlp::{Kind, Part};

use crate::clustering::RoutingKey;
use crate::clustering::message::{self, MessageError, MovedState};
use crate::processor::streams::MovedSeries;

const COLLISION_TAG: u8 = 0;
const EXPORT_TAG: u8 = 1;
const TARGET_INFO_TAG: u8 = 2;
const TOTAL_TAG: u8 = 3;

#[derive(Debug)]
pub(crate) enum Moved {
    /// The resources of this job need an instance.
    Collision(RoutingKey),
    /// An export that has not been converted.
    Export(RoutingKey, Part),
    /// A resource whose `target_info` is due.
    TargetInfo(RoutingKey, Part),
    /// The sum of the deltas of a series.
    Total(MovedSeries),
}

impl Moved {
    fn tag_and_request(&self) -> (u8, Option<&Part>) {
        match self {
            Self::Collision(_) => (COLLISION_TAG, None),
            Self::Total(_) => (TOTAL_TAG, None),
            Self::Export(_, request) => (EXPORT_TAG, Some(request)),
            Self::TargetInfo(_, request) => (TARGET_INFO_TAG, Some(request)),
        }
    }
}

impl MovedState for Moved {
    fn key(&self) -> RoutingKey {
        match self {
            Self::Collision(key) | Self::Export(key, _) | Self::TargetInfo(key, _) => *key,
            Self::Total(total) => total.key(),
        }
    }

    fn size(&self) -> usize {
        match self {
            Self::Total(total) => total.size(),
            _ => self.tag_and_request().1.map_or(0, message::part_size),
        }
    }

    fn write(&self, out: &mut Vec<u8>) {
        let (tag, request) = self.tag_and_request();
        out.push(tag);
        if let Self::Total(total) = self {
            return total.write(out);
        }
        out.extend(self.key().to_le_bytes());

        if let Some(request) = request {
            message::write_part(request, out);
        }
    }

    fn read(input: &mut &[u8], message: &Bytes) -> Result<Self, MessageError> {
        let tag = input.take_u8()?;
        if tag == TOTAL_TAG {
            return MovedSeries::read(input, message).map(Self::Total);
        }
        let key = RoutingKey::from_le_bytes(input.take_array()?);

        match tag {
            COLLISION_TAG => Ok(Self::Collision(key)),
            EXPORT_TAG => Ok(Self::Export(key, message::read_part(Kind::Metrics, input, message)?)),
            TARGET_INFO_TAG => Ok(Self::TargetInfo(key, message::read_part(Kind::Metrics, input, message)?)),
            _ => Err(MessageError::Malformed("unknown kind of state")),
        }
    }
}
