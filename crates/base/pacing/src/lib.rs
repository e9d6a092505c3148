//! Exponential backoff, `Retry-After` and token buckets. The crate neither reads a clock nor waits.

mod backoff;
mod retry_after;
mod token_bucket;

pub use backoff::{Backoff, Jitter};
pub use retry_after::parse_retry_after;
pub use token_bucket::{Refill, TokenBucket};
