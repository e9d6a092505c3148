//! Metadata about the client that sent telemetry.

use std::net::IpAddr;

/// A list of name-value pairs.
pub type NameValuePairs = Vec<(Box<str>, Box<str>)>;

/// The metadata of a request, for components that use it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Origin {
    /// The client's IP address.
    pub peer: Option<IpAddr>,
    /// The request headers, if the receiver is configured to keep them.
    pub headers: NameValuePairs,
    /// The attributes that authentication produced.
    pub attributes: NameValuePairs,
}

impl Origin {
    /// Iterates over the values of a header. The name is case-insensitive.
    pub fn header<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let has_name = move |(other, _): &&(Box<str>, Box<str>)| other.eq_ignore_ascii_case(name);
        self.headers.iter().filter(has_name).map(|(_, value)| &**value)
    }
}
