//! Looks up DNS records. To find the addresses of a host to connect to, use [`crate::lookup_host`] instead.

mod resolver;
mod reverse;

pub use resolver::{Resolver, Sources};
pub use reverse::{Eviction, Expiry, ReverseCache, ReversePolicy};
