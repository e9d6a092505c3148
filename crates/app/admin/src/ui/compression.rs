//! Compresses pages. A graph of 300 components shrinks from 230 KB to 15 KB.

use axum::body::Bytes;
use axum::http::header::{ACCEPT_ENCODING, CONTENT_ENCODING};
use axum::http::{HeaderMap, HeaderName};
use libdeflater::{CompressionLvl, Compressor};

/// Smaller pages fit into one packet without compression.
const MIN_BYTES: usize = 1_400;

/// Compresses a page if the client accepts gzip, and returns it with the `Content-Encoding` header.
pub fn compress(
    page: String,
    request_headers: &HeaderMap,
) -> (Option<[(HeaderName, &'static str); 1]>, Bytes) {
    let encodings = request_headers.get_all(ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    let accepts_gzip = encodings.flat_map(|value| value.split(',')).any(is_gzip);
    if page.len() < MIN_BYTES || !accepts_gzip {
        return (None, page.into());
    }
    match gzip(page.as_bytes()) {
        Some(compressed) => (Some([(CONTENT_ENCODING, "gzip")]), compressed.into()),
        None => (None, page.into()),
    }
}

/// Whether an element of `Accept-Encoding` accepts gzip; `q=0` rejects it (RFC 9110, section 12.5.3).
fn is_gzip(element: &str) -> bool {
    let (coding, weight) = element.split_once(';').unwrap_or((element, "q=1"));
    let weight = weight.trim().strip_prefix("q=").and_then(|weight| weight.trim().parse::<f32>().ok());
    coding.trim().eq_ignore_ascii_case("gzip") && weight.is_none_or(|weight| weight > 0.0)
}

fn gzip(page: &[u8]) -> Option<Vec<u8>> {
    let mut compressor = Compressor::new(CompressionLvl::default());
    let mut compressed = vec![0; compressor.gzip_compress_bound(page.len())];
    let len = compressor.gzip_compress(page, &mut compressed).ok()?;
    compressed.truncate(len);
    Some(compressed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compresses_only_for_clients_that_accept_gzip() {
        let compress_for = |accepts: &str| {
            let headers = HeaderMap::from_iter([(ACCEPT_ENCODING, accepts.parse().unwrap())]);
            compress("page ".repeat(1000), &headers)
        };
        let (header, body) = compress_for("deflate, GZIP;q=0.5");
        let mut page = vec![0; 5000];
        libdeflater::Decompressor::new().gzip_decompress(&body, &mut page).unwrap();
        assert!(header.is_some() && body.len() < 100 && page.starts_with(b"page page"));
        for accepts in ["", "br", "gzip;q=0", "gzip; q=0.0"] {
            assert!(compress_for(accepts).0.is_none(), "{accepts}");
        }
        assert!(compress("short".to_owned(), &HeaderMap::new()).0.is_none());
    }
}
