//! The simplest payload, for tests of the queue.

use crate::payload::{Codec, Head, Malformed, Payload, Records};

/// The bytes charged per payload in addition to its rows.
pub const OVERHEAD: usize = 256;
/// A source that retains its data until it is settled.
pub const KEEPS: u64 = 1 << 40;

/// A number of rows of a source. The time identifies the payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rows {
    pub source: u64,
    pub time: i64,
    pub rows: usize,
}

impl Payload for Rows {
    const ROWS: &'static str = "rows";
    type Tally = usize;
    type Codec = Plain;

    fn source(&self) -> u64 {
        self.source
    }

    fn rows(&self) -> usize {
        self.rows
    }

    fn time(&self) -> i64 {
        self.time
    }

    fn bytes(&self) -> usize {
        OVERHEAD + 8 * self.rows
    }

    fn tally(&self) -> usize {
        self.rows
    }

    fn is_kept_by_sources(&self) -> bool {
        self.source == KEEPS
    }
}

/// Encodes the fields of a payload without compression.
#[derive(Default)]
pub struct Plain;

impl Codec for Plain {
    type Payload = Rows;

    fn write(&mut self, record: u64, payload: &Rows, out: &mut Records) {
        let numbers = [record, payload.source, payload.time as u64, payload.rows as u64];
        out.put(|out| numbers.iter().for_each(|number| out.extend_from_slice(&number.to_le_bytes())));
    }

    fn read(&mut self, content: &[u8]) -> Result<Option<Head>, Malformed> {
        let (numbers, _) = content.as_chunks::<8>();
        let [record, source, time, rows] = numbers else { return Err(Malformed) };
        let number = |bytes: &[u8; 8]| u64::from_le_bytes(*bytes);
        let (time, rows) = (number(time) as i64, number(rows) as u32);
        Ok(Some(Head { record: number(record), source: number(source), time, rows }))
    }

    fn unpack(&self, content: &[u8]) -> Result<Rows, Malformed> {
        let head = Plain.read(content)?.ok_or(Malformed)?;
        Ok(Rows { source: head.source, time: head.time, rows: head.rows as usize })
    }
}
