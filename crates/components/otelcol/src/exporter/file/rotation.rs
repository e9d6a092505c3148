//! Renames full files to backups such as `data-2026-01-02T03-04-05.000-size.json`, and deletes old backups.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use syntax::Block;

const DEFAULT_MEGABYTES: u64 = 100;

/// Limits the size of the file by renaming it when it is full. Existing data is never truncated.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Rotation {
    /// Size in MiB at which the file is rotated. 0 selects the default.
    #[syntax(default = DEFAULT_MEGABYTES)]
    pub max_megabytes: u64,
    /// Age in days at which rotated files are deleted, checked at each rotation. 0 disables this limit.
    pub max_days: u32,
    /// Number of rotated files to keep. 0 keeps all of them.
    #[syntax(default = 100_usize)]
    pub max_backups: usize,
    /// Use the local time instead of UTC in the names of rotated files.
    pub localtime: bool,
}

impl Rotation {
    pub(super) fn max_bytes(&self) -> u64 {
        let megabytes = if self.max_megabytes == 0 { DEFAULT_MEGABYTES } else { self.max_megabytes };
        megabytes.saturating_mul(1 << 20)
    }

    /// Renames the file and deletes the backups that exceed a limit.
    pub(super) fn rotate(&self, path: &Path) -> io::Result<()> {
        let zone = if self.localtime { TimeZone::system() } else { TimeZone::UTC };
        let now = zone.to_datetime(Timestamp::now());
        let prefix = format!("{}-", path.file_stem().unwrap_or_default().to_string_lossy());
        let extension = path.extension().map(|extension| format!(".{}", extension.to_string_lossy()));
        let suffix = format!("-size{}", extension.unwrap_or_default());
        let backup_at = |time: DateTime| {
            let (seconds, millis) = (time.strftime("%Y-%m-%dT%H-%M-%S"), time.millisecond());
            path.with_file_name(format!("{prefix}{seconds}.{millis:03}{suffix}"))
        };
        let mut time = now;
        while backup_at(time).exists() {
            time = time.saturating_add(SignedDuration::from_millis(1));
        }
        fs::rename(path, backup_at(time))?;

        let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        let mut backups: Vec<(DateTime, PathBuf)> = Vec::new();
        for entry in fs::read_dir(directory.unwrap_or(Path::new(".")))?.flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let time = name.strip_prefix(&prefix).and_then(|rest| rest.strip_suffix(&suffix));
            if let Some(time) = time.and_then(|time| DateTime::strptime("%Y-%m-%dT%H-%M-%S%.f", time).ok()) {
                backups.push((time, entry.path()));
            }
        }
        backups.sort();
        let max_age = SignedDuration::from_hours(i64::from(self.max_days) * 24);
        for (newer, (time, backup)) in backups.into_iter().rev().enumerate() {
            let is_surplus = self.max_backups > 0 && newer >= self.max_backups;
            let is_expired = self.max_days > 0 && now.duration_since(time) > max_age;
            if (is_surplus || is_expired)
                && let Err(error) = fs::remove_file(&backup)
            {
                tracing::warn!(path = %backup.display(), %error, "failed to delete a rotated file");
            }
        }
        Ok(())
    }
}
