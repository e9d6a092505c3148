//! Clusters over sockets on loopback, in real time.

mod http2;
mod relay;
mod relayed;
mod strangers;
mod tls;
