//! Applies a delta to its base ("Deltified representation" in <https://git-scm.com/docs/gitformat-pack>).

use std::io::{self, BufRead, Read, Write};

use crate::git::scratch::{Content, Scratch, corrupt};

/// Marks a copy instruction, and a byte of a size that is not the last one.
const HIGH_BIT: u8 = 0x80;
/// The length of a copy instruction that encodes zero.
const DEFAULT_COPY_LENGTH: u64 = 0x10000;

enum Instruction {
    /// Append a range of the base.
    Copy { offset: u64, length: u64 },
    /// Append the bytes that follow the instruction.
    Insert { length: u64 },
}

impl Instruction {
    /// Returns `None` at the end of the delta.
    fn read(delta: &mut impl BufRead) -> io::Result<Option<Self>> {
        if delta.fill_buf()?.is_empty() {
            return Ok(None);
        }

        let opcode = read_byte(delta)?;
        if opcode == 0 {
            return Err(corrupt("a delta has a reserved instruction"));
        }
        if opcode & HIGH_BIT == 0 {
            return Ok(Some(Self::Insert { length: opcode.into() }));
        }

        let offset = read_sparse_number(delta, opcode & 0x0f)?;
        let length = match read_sparse_number(delta, (opcode >> 4) & 0x07)? {
            0 => DEFAULT_COPY_LENGTH,
            length => length,
        };
        Ok(Some(Self::Copy { offset, length }))
    }

    fn length(&self) -> u64 {
        match self {
            Self::Copy { length, .. } | Self::Insert { length } => *length,
        }
    }

    fn execute(&self, delta: &mut impl Read, base: &mut Content, output: &mut dyn Write) -> io::Result<()> {
        match *self {
            Self::Copy { offset, length } => base.copy_range(offset, length, output),
            Self::Insert { length } => {
                let mut buffer = [0; HIGH_BIT as usize];
                let data = &mut buffer[..length as usize];
                delta.read_exact(data)?;
                output.write_all(data)
            }
        }
    }
}

/// Returns the object that results from applying `delta` to `base`.
pub(super) fn apply(delta: &mut impl BufRead, base: &mut Content, scratch: &Scratch) -> io::Result<Content> {
    let base_size = read_size(delta)?;
    let size = read_size(delta)?;
    if base_size != base.size() {
        return Err(corrupt("a delta does not match its base"));
    }

    scratch.store(size, |output| {
        let mut written = 0;
        while let Some(instruction) = Instruction::read(delta)? {
            scratch.check_interrupt()?;

            written += instruction.length();
            if written > size {
                return Err(corrupt("a delta exceeds its declared size"));
            }
            instruction.execute(delta, base, output)?;
        }
        Ok(written)
    })
}

/// Reads a little-endian number with seven bits per byte.
fn read_size(delta: &mut impl Read) -> io::Result<u64> {
    let mut size = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = read_byte(delta)?;
        size |= u64::from(byte & !HIGH_BIT) << shift;
        if byte & HIGH_BIT == 0 {
            return Ok(size);
        }
    }
    Err(corrupt("a delta has an invalid size"))
}

/// Reads a little-endian number of which only the bytes in the bit mask `present` are stored.
fn read_sparse_number(delta: &mut impl Read, present: u8) -> io::Result<u64> {
    let mut bytes = [0; 8];
    for (index, byte) in bytes.iter_mut().enumerate() {
        if present & (1 << index) != 0 {
            *byte = read_byte(delta)?;
        }
    }
    Ok(u64::from_le_bytes(bytes))
}

fn read_byte(delta: &mut impl Read) -> io::Result<u8> {
    let mut byte = [0];
    delta.read_exact(&mut byte)?;
    Ok(byte[0])
}
