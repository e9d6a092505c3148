//! The HTTP/2 and gRPC arguments shared by all HTTP servers, named as in Alloy.

use std::time::Duration;

use hyper_util::rt::TokioTimer;
use hyper_util::server::conn::auto::Http2Builder;
use syntax::Block;

use super::config::ServerTlsConfig;

/// The frame sizes that Go accepts (RFC 9113, 4.2).
const FRAME_SIZES: std::ops::RangeInclusive<u32> = (16 << 10)..=((16 << 20) - 1);
/// The smallest window size that can be configured, which is the protocol's initial size (RFC 9113, 6.5.2).
const MIN_WINDOW: u32 = (64 << 10) - 1;

/// HTTP/2 server settings.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Http2ServerConfig {
    /// Has no effect: HTTP/2 is always enabled.
    #[syntax(ignored)]
    pub enabled: bool,
    /// Has no effect: `max_concurrent_streams` and `conn_limit` limit the concurrent requests.
    #[syntax(ignored)]
    pub max_handlers: u32,
    /// Maximum number of concurrent requests per connection. If 0, the limit is 100.
    #[syntax(default = 100_u32)]
    pub max_concurrent_streams: u32,
    /// Has no effect: the header compression table holds 4096 bytes.
    #[syntax(default = 4096_u32, ignored)]
    pub max_decoder_header_table_size: u32,
    /// Has no effect: the header compression table size is negotiated with the client.
    #[syntax(default = 4096_u32, ignored)]
    pub max_encoder_header_table_size: u32,
    /// Maximum size in bytes of a frame from a client, from 16384 to 16777215. Any other value means 16384.
    pub max_read_frame_size: u32,
    /// Has no effect: the server has no cipher suites that HTTP/2 prohibits.
    #[syntax(ignored)]
    pub permit_prohibited_ciphers: bool,
    /// Has no effect: `server_idle_timeout` also applies to HTTP/2.
    #[syntax(ignored)]
    pub idle_timeout: Duration,
    /// How long a connection may receive no frames before the server sends a ping. If 0, no pings are sent.
    pub read_idle_timeout: Duration,
    /// How long the client has to acknowledge a ping before the connection is closed.
    #[syntax(default = Duration::from_secs(15))]
    pub ping_timeout: Duration,
    /// Has no effect: `server_write_timeout` also applies to HTTP/2.
    #[syntax(ignored)]
    pub write_byte_timeout: Duration,
    /// Flow control window per connection: how many unread bytes a client may send. Values below 65535 mean 1
    /// MiB.
    pub max_upload_buffer_per_connection: u32,
    /// Flow control window per request, in bytes. Values below 65535 mean 1 MiB.
    pub max_upload_buffer_per_stream: u32,
}

impl Http2ServerConfig {
    /// Applies the HTTP/2 limits and ping settings.
    pub(super) fn apply<E>(&self, mut builder: Http2Builder<'_, E>) {
        let streams = if self.max_concurrent_streams == 0 { 100 } else { self.max_concurrent_streams };
        let window = |configured: u32| Some(configured).filter(|configured| *configured >= MIN_WINDOW);
        builder
            .timer(TokioTimer::new())
            .max_concurrent_streams(streams)
            .keep_alive_timeout(self.ping_timeout);
        if FRAME_SIZES.contains(&self.max_read_frame_size) {
            builder.max_frame_size(self.max_read_frame_size);
        }
        if !self.read_idle_timeout.is_zero() {
            builder.keep_alive_interval(self.read_idle_timeout);
        }
        if let Some(window) = window(self.max_upload_buffer_per_connection) {
            builder.initial_connection_window_size(window);
        }
        if let Some(window) = window(self.max_upload_buffer_per_stream) {
            builder.initial_stream_window_size(window);
        }
    }
}

/// Has no effect: no gRPC server is started. The arguments are accepted so that existing configurations load.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct GrpcServerConfig {
    /// Has no effect.
    pub listen_address: String,
    /// Has no effect.
    pub listen_port: u16,
    /// Has no effect.
    pub conn_limit: usize,
    /// Has no effect.
    pub max_connection_age: Option<Duration>,
    /// Has no effect.
    pub max_connection_age_grace: Option<Duration>,
    /// Has no effect.
    pub max_connection_idle: Option<Duration>,
    /// Has no effect.
    #[syntax(default = 4_194_304_usize)]
    pub server_max_recv_msg_size: usize,
    /// Has no effect.
    #[syntax(default = 4_194_304_usize)]
    pub server_max_send_msg_size: usize,
    /// Has no effect.
    #[syntax(default = 100_u32)]
    pub server_max_concurrent_streams: u32,
    /// Has no effect.
    #[syntax(block)]
    pub tls: Option<ServerTlsConfig>,
}
