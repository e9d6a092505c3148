//! Delimits syslog messages on a transport.

/// How the receiver finds the end of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Framing {
    /// A datagram contains one message and nothing else (RFC 5426, 3.1).
    Datagram,
    /// The length precedes the message (RFC 6587, 3.4.1, and RFC 5425, 4.3).
    OctetCounting,
    /// A newline follows the message (RFC 6587, 3.4.2).
    Newline,
}

impl Framing {
    /// Returns the frame of a message.
    pub fn frame(self, message: String) -> String {
        match self {
            Self::Datagram => message,
            Self::OctetCounting => format!("{} {message}", message.len()),
            // The RFC notes that some receivers also end a frame at NUL.
            Self::Newline => message.replace('\n', "\\n").replace('\0', "\\0") + "\n",
        }
    }
}
