//! The body of a request, and its halves for a receiver that finds even one block too large: a line that it
//! will never take must not cost its neighbours.

use bytes::Bytes;
use proto::wire::{Malformed, Reader};
use proto::write;

/// Fields of Loki's `PushRequest` and `StreamAdapter` (`pkg/push/push.proto`).
const STREAMS: u32 = 1;
const LABELS: u32 = 1;
const ENTRIES: u32 = 2;

/// A push request, packed with snappy.
#[derive(Clone)]
pub(super) struct Part {
    pub body: Bytes,
    pub entries: usize,
}

/// An entry as it is written, with the labels of its stream.
type Line<'a> = (&'a [u8], &'a [u8]);

impl Part {
    /// The first lines and the others; none if there is only one.
    pub fn halves(&self) -> Option<[Self; 2]> {
        let plain = snap::raw::Decoder::new().decompress_vec(&self.body).ok()?;
        let lines = lines(&plain).ok().filter(|lines| lines.len() > 1)?;
        let (first, others) = lines.split_at(lines.len() / 2);
        Some([Self::of(first)?, Self::of(others)?])
    }

    fn of(lines: &[Line<'_>]) -> Option<Self> {
        let mut plain = Vec::new();
        for stream in lines.chunk_by(|a, b| a.0 == b.0) {
            write::message(STREAMS, &mut plain, |out| {
                write::bytes(LABELS, stream[0].0, out);
                stream.iter().for_each(|(_, entry)| write::bytes(ENTRIES, entry, out));
            });
        }
        let body = snap::raw::Encoder::new().compress_vec(&plain).ok()?.into();
        Some(Self { body, entries: lines.len() })
    }
}

/// The lines of a request that was written here: labels stand first in each stream.
fn lines(request: &[u8]) -> Result<Vec<Line<'_>>, Malformed> {
    let (mut streams, mut lines) = (Reader::new(request), Vec::new());
    while let Some((_, stream)) = streams.field()? {
        let (mut stream, mut labels) = (stream.bytes()?, &[][..]);
        while let Some((field, value)) = stream.field()? {
            match field {
                LABELS => labels = value.bytes()?.rest(),
                _ => lines.push((labels, value.bytes()?.rest())),
            }
        }
    }
    Ok(lines)
}
