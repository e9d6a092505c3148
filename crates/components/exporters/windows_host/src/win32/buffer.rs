//! Output buffers and UTF-16 strings for system calls.

use std::{io, ptr, slice};

/// The maximum size of a result. The largest ones, the lists of adapters, need about 1 KiB per adapter.
const MAX_BYTES: u32 = 16 << 20;
/// A result can grow between the call that reports its size and the call that reads it.
const MAX_ATTEMPTS: usize = 8;

/// Zeroed memory with the alignment of every structure that the calls return.
pub struct Buffer(Vec<u64>);

/// The outcome of a call that writes a result of unknown size.
pub enum Outcome {
    Complete,
    /// The call has stored the required size.
    TooSmall,
}

impl Buffer {
    pub fn new(bytes: u32) -> Self {
        Self(vec![0; (bytes as usize).div_ceil(size_of::<u64>())])
    }

    /// Repeats `call` until its result fits. It receives a pointer and the number of bytes that are writable
    /// there, which it replaces with the required number.
    pub fn fill(mut call: impl FnMut(*mut u8, &mut u32) -> io::Result<Outcome>) -> io::Result<Self> {
        for _ in 0..MAX_ATTEMPTS {
            // Some functions report the required size reliably only when they receive no buffer.
            let mut bytes = 0;
            if let Outcome::Complete = call(ptr::null_mut(), &mut bytes)? {
                return Ok(Self::new(0));
            }
            if bytes > MAX_BYTES {
                return Err(io::Error::other(format!("the result is larger than {MAX_BYTES} bytes")));
            }

            let mut buffer = Self::new(bytes);
            if let Outcome::Complete = call(buffer.as_mut_ptr(), &mut bytes)? {
                return Ok(buffer);
            }
        }
        Err(io::Error::other("the size of the result keeps changing"))
    }

    pub fn as_mut_ptr<T>(&mut self) -> *mut T {
        self.0.as_mut_ptr().cast()
    }

    /// Returns the first `count` structures, or as many as fit into the buffer.
    ///
    /// # Safety
    /// Every bit pattern must be a valid `T`, as for a C structure of integers and raw pointers.
    pub unsafe fn items<T>(&self, count: usize) -> &[T] {
        const { assert!(align_of::<T>() <= align_of::<u64>()) };
        let capacity = size_of_val(self.0.as_slice()) / size_of::<T>();

        // SAFETY: The memory is initialized, aligned and large enough, and the caller guarantees validity.
        unsafe { slice::from_raw_parts(self.0.as_ptr().cast(), count.min(capacity)) }
    }
}

/// Encodes a string with a terminating null.
pub fn to_wide(text: &str) -> Vec<u16> {
    text.encode_utf16().chain([0]).collect()
}

/// Decodes a string up to its terminating null or the end of the slice.
pub fn from_wide(units: &[u16]) -> String {
    let length = units.iter().position(|unit| *unit == 0).unwrap_or(units.len());
    String::from_utf16_lossy(&units[..length])
}

/// Decodes a string. A null pointer is the empty string.
///
/// # Safety
/// A pointer that is not null must point to a null-terminated string.
pub unsafe fn from_wide_ptr(start: *const u16) -> String {
    if start.is_null() {
        return String::new();
    }

    // SAFETY: Reading stops at the terminator, which the caller guarantees.
    let units = (0..).map(|index| unsafe { start.add(index).read_unaligned() });
    String::from_utf16_lossy(&units.take_while(|unit| *unit != 0).collect::<Vec<_>>())
}
