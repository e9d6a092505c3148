//! Replaces `memcmp` and `bcmp` in musl builds, and is empty in other builds.
//!
//! Every comparison of strings or byte slices calls one of these functions, and musl compares one byte at a
//! time (docs/development/design/build.md#release-artifacts).

#![cfg(any(target_env = "musl", test))]
// Keeps the compiler from turning this code into a call to `memcmp`, and excludes it from link-time
// optimization, which could discard the symbols before code generation emits calls to them.
#![cfg_attr(not(test), no_builtins)]
#![cfg_attr(not(test), no_std)]
#![allow(unsafe_code)]

use core::ffi::{c_int, c_void};

/// Compares two byte ranges lexicographically.
///
/// # Safety
/// Both pointers must be valid for reads of `len` bytes.
#[cfg_attr(not(test), unsafe(no_mangle))]
pub unsafe extern "C" fn memcmp(left: *const c_void, right: *const c_void, len: usize) -> c_int {
    // SAFETY: the caller's guarantee.
    let (left, right) = unsafe { first_difference(left.cast(), right.cast(), len) };
    let (left, right) = (u64::from_be(left), u64::from_be(right));
    c_int::from(left > right) - c_int::from(left < right)
}

/// Returns zero if two byte ranges are equal.
///
/// # Safety
/// Both pointers must be valid for reads of `len` bytes.
#[cfg_attr(not(test), unsafe(no_mangle))]
pub unsafe extern "C" fn bcmp(left: *const c_void, right: *const c_void, len: usize) -> c_int {
    // SAFETY: the caller's guarantee.
    let (left, right) = unsafe { first_difference(left.cast(), right.cast(), len) };
    c_int::from(left != right)
}

/// Returns two words whose bytes, in memory order, compare like the ranges.
///
/// # Safety
/// Both pointers must be valid for reads of `len` bytes.
#[inline(always)]
unsafe fn first_difference(left: *const u8, right: *const u8, len: usize) -> (u64, u64) {
    if len < 8 {
        // SAFETY: the caller's guarantee.
        return unsafe { (short_word(left, len), short_word(right, len)) };
    }
    // SAFETY: every call below has `offset + 8 <= len`.
    let words = |offset: usize| unsafe {
        (left.add(offset).cast::<u64>().read_unaligned(), right.add(offset).cast::<u64>().read_unaligned())
    };
    let mut offset = 0;
    while offset + 32 < len {
        let (a, b, c, d) = (words(offset), words(offset + 8), words(offset + 16), words(offset + 24));
        if (a.0 ^ a.1) | (b.0 ^ b.1) | (c.0 ^ c.1) | (d.0 ^ d.1) != 0 {
            break;
        }
        offset += 32;
    }
    while offset + 8 < len {
        let pair = words(offset);
        if pair.0 != pair.1 {
            return pair;
        }
        offset += 8;
    }
    // The last word may overlap bytes that are known to be equal.
    words(len - 8)
}

/// Loads fewer than eight bytes into a word with overlapping reads, which preserves their order.
///
/// # Safety
/// The pointer must be valid for reads of `len` bytes.
#[inline(always)]
unsafe fn short_word(bytes: *const u8, len: usize) -> u64 {
    // SAFETY: each branch reads only below `len`.
    let value = unsafe {
        if len >= 4 {
            let first = u32::from_be(bytes.cast::<u32>().read_unaligned());
            let last = u32::from_be(bytes.add(len - 4).cast::<u32>().read_unaligned());
            (u64::from(first) << 32) | u64::from(last)
        } else if len > 0 {
            let (first, middle, last) = (*bytes, *bytes.add(len / 2), *bytes.add(len - 1));
            (u64::from(first) << 16) | (u64::from(middle) << 8) | u64::from(last)
        } else {
            0
        }
    };
    value.to_be()
}

#[cfg(test)]
mod tests {
    fn check(left: &[u8], right: &[u8]) {
        let (a, b, len) = (left.as_ptr().cast(), right.as_ptr().cast(), left.len());
        assert_eq!(len, right.len());
        // SAFETY: both slices have `len` bytes.
        let (order, difference) = unsafe { (super::memcmp(a, b, len), super::bcmp(a, b, len)) };
        assert_eq!(order.cmp(&0), left.iter().cmp(right), "{left:?} {right:?}");
        assert_eq!(difference == 0, left.iter().eq(right), "{left:?} {right:?}");
    }

    #[test]
    fn first_different_byte_decides_at_every_length_and_position() {
        for len in 0..=100 {
            // The bytes around the ranges differ, so reading them would change the result.
            let (mut left, mut right) = (vec![1; len + 2], vec![2; len + 4]);
            let (left, right) = (&mut left[1..=len], &mut right[3..len + 3]);
            left.fill(0x7f);
            right.fill(0x7f);
            check(left, right);
            for position in (0..len).rev() {
                right[position] = 0x80;
                check(left, right);
                check(right, left);
                // In later iterations, this byte has the opposite order of the first difference.
                right[position] = 0;
            }
        }
    }
}
