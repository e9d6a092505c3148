//! Compresses outgoing bodies.

use std::io::{self, Write as _};

use libdeflater::{CompressionLvl, Compressor};

use super::{BodyEncoding, Encoding};

/// The default compression level, which achieves most of the reduction in the least time.
const DEFAULT_LEVEL: i32 = 1;

impl BodyEncoding {
    /// Returns the name used in `Content-Encoding` and `grpc-encoding`, or `None` for uncompressed bodies.
    #[must_use]
    pub fn header(self) -> Option<&'static str> {
        match self {
            Self::Http(Encoding::Identity) => None,
            Self::Http(encoding) => Some(encoding.as_str()),
            Self::Snappy | Self::SnappyBlock => Some("snappy"),
            Self::Lz4 => Some("lz4"),
        }
    }

    /// Appends the compressed body to `out`.
    ///
    /// # Errors
    /// Fails if the level is invalid for this encoding.
    pub fn compress(self, body: &[u8], level: Option<i32>, out: &mut Vec<u8>) -> io::Result<()> {
        let start = out.len();
        match self {
            Self::Http(Encoding::Identity) => out.extend_from_slice(body),
            Self::Http(Encoding::Gzip) => {
                let mut compressor = new_compressor(level)?;
                out.resize(start + compressor.gzip_compress_bound(body.len()), 0);
                let len = compressor.gzip_compress(body, &mut out[start..]).map_err(io::Error::other)?;
                out.truncate(start + len);
            }
            Self::Http(Encoding::Deflate) => {
                let mut compressor = new_compressor(level)?;
                out.resize(start + compressor.zlib_compress_bound(body.len()), 0);
                let len = compressor.zlib_compress(body, &mut out[start..]).map_err(io::Error::other)?;
                out.truncate(start + len);
            }
            Self::Http(Encoding::Zstd) => {
                out.reserve(zstd::zstd_safe::compress_bound(body.len()));
                let mut end = io::Cursor::new(out);
                end.set_position(start as u64);
                zstd::bulk::Compressor::new(level.unwrap_or(DEFAULT_LEVEL))?
                    .compress_to_buffer(body, &mut end)?;
            }
            Self::Snappy => snap::write::FrameEncoder::new(out).write_all(body)?,
            Self::SnappyBlock => out.extend(snap::raw::Encoder::new().compress_vec(body)?),
            Self::Lz4 => {
                let mut encoder = lz4_flex::frame::FrameEncoder::new(out);
                encoder.write_all(body)?;
                encoder.finish().map_err(io::Error::other)?;
            }
        }
        Ok(())
    }
}

fn new_compressor(level: Option<i32>) -> io::Result<Compressor> {
    let level = CompressionLvl::new(level.unwrap_or(DEFAULT_LEVEL));
    level.map(Compressor::new).map_err(|_| io::Error::other("the compression level must be between 1 and 12"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compression_round_trips() {
        let body = b"repeated text compresses well; repeated text compresses well; again".repeat(9);
        let http_encodings =
            [Encoding::Identity, Encoding::Gzip, Encoding::Deflate, Encoding::Zstd].map(BodyEncoding::Http);
        for encoding in http_encodings.into_iter().chain([
            BodyEncoding::Snappy,
            BodyEncoding::SnappyBlock,
            BodyEncoding::Lz4,
        ]) {
            let mut out = b"before".to_vec();
            encoding.compress(&body, None, &mut out).unwrap();
            assert_eq!(*encoding.decompress(&out[6..], body.len()).unwrap(), *body, "{encoding:?}");
            assert!(encoding.header().is_none() || out.len() < body.len() / 2, "{encoding:?}");
        }
        assert!(BodyEncoding::Http(Encoding::Gzip).compress(&body, Some(99), &mut Vec::new()).is_err());
    }
}
