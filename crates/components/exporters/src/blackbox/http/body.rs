//! Reads the response body of a probe. Only the module's `compression` selects a decoder; `Content-Encoding`
//! is ignored.

use std::io::Read;

use flate2::read::{DeflateDecoder, MultiGzDecoder};
use http_body_util::BodyExt as _;
use net::ResponseBody;

use crate::blackbox::config::Http;

/// The size limit for a buffered body if the module sets no `body_size_limit`.
const MAX_BUFFERED: u64 = 256 << 20;
const BUFFER_SIZE: usize = 16 << 10;

/// What a probe needs of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyUse {
    /// Its data.
    Buffer,
    /// Only its length.
    Measure,
}

/// The part of a body that was read.
#[derive(Default)]
pub struct Content {
    /// The decompressed length, up to the limit.
    pub length: u64,
    /// The data, if it is buffered.
    pub data: Vec<u8>,
}

impl Content {
    fn append(&mut self, chunk: &[u8], limit: u64, body_use: BodyUse) -> Result<(), String> {
        self.length = self.length.saturating_add(chunk.len() as u64);
        if self.length > limit {
            self.length = limit;
            return Err(format!("the body is larger than {limit} bytes; raise body_size_limit"));
        }
        if body_use == BodyUse::Buffer {
            self.data.extend_from_slice(chunk);
        }
        Ok(())
    }
}

/// Reads and decompresses a body into `content`, which keeps the partial length after a failure.
pub async fn read(
    body: ResponseBody,
    module: &Http,
    body_use: BodyUse,
    content: &mut Content,
) -> Result<(), String> {
    let algorithm = module.compression.to_ascii_lowercase();
    let is_compressed = !matches!(&*algorithm, "" | "identity");
    let limit = match module.body_size_limit {
        0 if body_use == BodyUse::Buffer || is_compressed => {
            MAX_BUFFERED.min(memory::budget().share(4) as u64)
        }
        0 => u64::MAX,
        limit => limit,
    };
    if !is_compressed {
        return receive(body, limit, body_use, content).await;
    }
    // Incompressible data grows slightly when it is compressed.
    let compressed_limit = limit.saturating_add(limit / 100).saturating_add(64 << 10);
    let mut compressed = Content::default();
    receive(body, compressed_limit, BodyUse::Buffer, &mut compressed).await?;
    let task = attribution::spawn_blocking(move || {
        let mut content = Content::default();
        let result = decompress(&algorithm, &compressed.data, limit, body_use, &mut content);
        (content, result)
    });
    let (decompressed, result) = task.await.map_err(|error| error.to_string())?;
    *content = decompressed;
    result
}

async fn receive(
    mut body: ResponseBody,
    limit: u64,
    body_use: BodyUse,
    content: &mut Content,
) -> Result<(), String> {
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| format!("failed to read the response body: {error}"))?;
        if let Some(chunk) = frame.data_ref() {
            content.append(chunk, limit, body_use)?;
        }
    }
    Ok(())
}

fn decompress(
    algorithm: &str,
    data: &[u8],
    limit: u64,
    body_use: BodyUse,
    content: &mut Content,
) -> Result<(), String> {
    let mut decoder: Box<dyn Read + '_> = match algorithm {
        "br" => Box::new(brotli_decompressor::Decompressor::new(data, BUFFER_SIZE)),
        "deflate" => Box::new(DeflateDecoder::new(data)),
        _ => Box::new(MultiGzDecoder::new(data)),
    };
    let mut buffer = vec![0; BUFFER_SIZE];
    loop {
        match decoder.read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(length) => content.append(&buffer[..length], limit, body_use)?,
            Err(error) => return Err(format!("failed to decompress the body as {algorithm}: {error}")),
        }
    }
}
