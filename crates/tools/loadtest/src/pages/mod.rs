//! Renders the recorded pages of real programs, for simulated fleets and the benchmarks.

mod kind;
mod page;
mod pod;
mod value;

use libdeflater::{CompressionLvl, Compressor};

pub use kind::Kind;
pub(crate) use page::split_line;
pub use page::{LineOrder, Page, SeriesCounts};
pub use pod::{Pod, mix};
pub use value::ScrapeTime;

/// Compresses a page.
pub fn gzip(page: &[u8], level: CompressionLvl) -> Vec<u8> {
    let mut compressor = Compressor::new(level);
    let mut body = vec![0; compressor.gzip_compress_bound(page.len())];

    let len = compressor.gzip_compress(page, &mut body).unwrap_or(0);
    body.truncate(len);
    body
}
