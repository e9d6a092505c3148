//! Extracts an archive whose dead letters would have expired.

use std::path::Path;

use tempfile::TempDir;

use super::archive;

/// Extracts an archive, as if its samples and log lines had just been rejected.
pub async fn extract(name: &str) -> TempDir {
    let directory = archive::extract(name).await;

    for queue in ["prometheus.remote_write.w/queue/metrics", "loki.write.w/queue/logs"] {
        let letters = directory.path().join("data").join(queue).join("dead-letters");
        std::fs::read_dir(letters).unwrap().for_each(|file| renew(&file.unwrap().path()));
    }
    directory
}

/// Sets the time of each rejection in a file to the present.
///
/// This deliberately does not use the collector's code, which may write a newer format.
fn renew(file: &Path) {
    const NOTE_KIND: u8 = 10;
    const TIME_KEY: &[u8] = br#""time":"#;

    let now = (otlp::now() / 1_000_000).to_string();
    let mut bytes = std::fs::read(file).unwrap();

    let mut rest = &mut bytes[..];
    while let Some((header, after_header)) = rest.split_first_chunk_mut::<12>() {
        let length = u32::from_le_bytes(header[4..8].try_into().unwrap());
        let (content, next) = after_header.split_at_mut(length as usize);
        rest = next;
        if content[0] != NOTE_KIND {
            continue;
        }

        let key = content.windows(TIME_KEY.len()).position(|window| window == TIME_KEY).unwrap();
        content[key + TIME_KEY.len()..][..now.len()].copy_from_slice(now.as_bytes());
        let mut checksum = flate2::Crc::new();
        checksum.update(&header[4..8]);
        checksum.update(content);
        header[8..].copy_from_slice(&checksum.sum().to_le_bytes());
    }

    std::fs::write(file, bytes).unwrap();
}
