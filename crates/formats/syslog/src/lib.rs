//! Framing (RFC 6587) and parsing (RFC 5424 and RFC 3164) of syslog messages.
//!
//! The crate contains no networking or configuration code.

pub mod canonical;
pub mod framing;
pub mod logplex;
mod message;
mod time;

pub use message::Message;
pub use time::rfc3339;

/// Fuzzing entry point for syslog streams, datagrams and messages, and Heroku drain requests.
#[doc(hidden)]
pub fn fuzz(data: &[u8]) {
    const NOW: i64 = 1_768_478_400_000_000_000;
    drop(logplex::parse(data));
    for content in [framing::Content::Syslog, framing::Content::Raw] {
        let mut buffer = bytes::BytesMut::new();
        let mut limit = framing::LengthLimit::new(256);
        for chunk in data.chunks(7) {
            buffer.extend_from_slice(chunk);
            limit.drop_oversized(&mut buffer);
            while framing::next(&mut buffer, b'\n', content).is_some() {}
        }
        drop(limit.take_incomplete(&mut buffer, content));
        for frame in framing::split_datagram(data, b'\n', content) {
            let text = String::from_utf8_lossy(frame);
            let parsed = match content {
                framing::Content::Syslog => Message::parse(&text, NOW),
                framing::Content::Raw => Message::raw(&text),
            };
            if parsed.is_rfc5424 {
                drop(canonical::format(&text, &parsed));
            }
        }
    }
}
