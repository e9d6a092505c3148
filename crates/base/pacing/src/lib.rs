//! Exponential backoff and token buckets. The crate neither reads a clock nor waits.

mod backoff;
mod token_bucket;

pub use backoff::{Backoff, Jitter};
pub use token_bucket::{Refill, TokenBucket};
