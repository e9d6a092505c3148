//! Encodes telemetry and writes it to files. All functions block.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use component::ClassifiedError;
use net::{BodyEncoding, Encoding};
use otlp::{Kind, Resource, Telemetry, Value};
use platform::fs::OpenOptionsExt as _;

use super::{Arguments, Format};
use crate::exporter::resource_groups::group_by_resource;

/// The coarsest resolution of modification times among common file systems.
const MTIME_RESOLUTION: Duration = Duration::from_secs(2);

/// What happens to the content that the files have when a writer starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExistingContent {
    /// It stays only with `append` or `rotation`.
    Stale,
    /// It stays, because its source does not send it again.
    Keep,
}

/// Why telemetry was not written.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum WriteError {
    /// The name of its group is not a usable file name, so no retry can succeed.
    UnusableGroup,
    /// The file cannot be written now.
    Io(ClassifiedError),
}

/// The output files of the component.
pub(super) struct FileWriter {
    arguments: Arguments,
    /// The file that was written last. No other file is open.
    open: Option<(PathBuf, File)>,
    /// The file of a group that was last modified before this time is truncated.
    stale_before: SystemTime,
}

impl FileWriter {
    /// Opens the file, unless its path depends on the data.
    pub fn new(arguments: Arguments, existing: ExistingContent) -> Result<Self, ClassifiedError> {
        let stale_before = match existing {
            ExistingContent::Stale => SystemTime::now() - MTIME_RESOLUTION,
            ExistingContent::Keep => SystemTime::UNIX_EPOCH,
        };

        let mut writer = Self { arguments, open: None, stale_before };
        if writer.arguments.group_attribute().is_none() {
            let path = PathBuf::from(&writer.arguments.path);
            let file = writer.open_file(&path, existing);
            let file = file.map_err(|error| describe(&path, &error))?;
            writer.open = Some((path, file));
        }
        Ok(writer)
    }

    /// Returns a writer with other arguments. It does not truncate the files of this one.
    pub fn updated(&self, arguments: Arguments, existing: ExistingContent) -> Result<Self, ClassifiedError> {
        if arguments.path != self.arguments.path {
            return Self::new(arguments, existing);
        }
        Ok(Self { stale_before: self.stale_before, ..Self::new(arguments, ExistingContent::Keep)? })
    }

    /// Returns the `path` argument.
    pub fn pattern(&self) -> &str {
        &self.arguments.path
    }

    /// Verifies that the files of groups can be created, unless an open file proves it. Leaves no file.
    pub fn check_directory(&self) -> Result<(), ClassifiedError> {
        if self.open.is_some() || self.arguments.group_attribute().is_none() {
            return Ok(());
        }

        // The last ancestor of a relative path is empty, which does not name the working directory.
        let pattern = Path::new(".").join(&self.arguments.path);
        let mut directories = pattern.ancestors();
        let Some(directory) = directories.find(|directory| !directory.to_string_lossy().contains('*')) else {
            return Ok(());
        };

        let probe = fs::create_dir_all(directory).and_then(|()| tempfile::tempfile_in(directory));
        probe.map(drop).map_err(|error| describe(directory, &error))
    }

    /// Divides telemetry by its file. Resources without the attribute of `group_by` have none.
    pub fn group(&self, telemetry: Telemetry) -> Vec<(Option<String>, Telemetry)> {
        let Some(key) = self.arguments.group_attribute() else {
            return vec![(Some(self.arguments.path.clone()), telemetry)];
        };

        let path_of = |resource: &Resource<'_>| match resource.attributes().get(key) {
            Some(Value::Text(group)) => Some(group_path(&self.arguments.path, &group)),
            _ => None,
        };
        group_by_resource(telemetry, path_of).into_iter().collect()
    }

    /// Appends telemetry to a file from [`FileWriter::group`], completely or not at all.
    pub fn write(&mut self, path: &str, telemetry: &Telemetry) -> Result<(), WriteError> {
        let parts: Vec<&[u8]> = telemetry.parts().iter().map(|part| &*part.bytes).collect();
        let request = parts.concat();
        if request.is_empty() {
            return Ok(());
        }

        let path = Path::new(path);
        match self.encode(telemetry.kind(), request).and_then(|record| self.append(path, &record)) {
            Ok(()) => Ok(()),
            Err(error) if self.is_caused_by_group(&error) => Err(WriteError::UnusableGroup),
            Err(error) => Err(WriteError::Io(describe(path, &error))),
        }
    }

    /// Returns whether the name of a group caused an error.
    fn is_caused_by_group(&self, error: &io::Error) -> bool {
        use io::ErrorKind::{AlreadyExists, InvalidFilename, InvalidInput, IsADirectory, NotADirectory};

        // The directories before the `*` come from the configuration, so an operator can correct them.
        let directories = Path::new(&self.arguments.path).ancestors();
        let mut configured = directories.filter(|directory| !directory.to_string_lossy().contains('*'));

        self.arguments.group_attribute().is_some()
            && matches!(
                error.kind(),
                AlreadyExists | InvalidFilename | InvalidInput | IsADirectory | NotADirectory
            )
            && !configured.any(Path::is_file)
    }

    /// Returns a line of JSON, or a record with a length prefix.
    fn encode(&self, kind: Kind, request: Vec<u8>) -> io::Result<Vec<u8>> {
        let is_json = self.arguments.format == Format::Json;
        let mut message = if is_json { otlp::to_json(kind, &request).into_bytes() } else { request };
        let is_compressed = !self.arguments.compression.is_empty();
        if is_json && !is_compressed {
            message.push(b'\n');
            return Ok(message);
        }
        let mut record = vec![0; 4];
        let encoding = if is_compressed { Encoding::Zstd } else { Encoding::Identity };
        BodyEncoding::Http(encoding).compress(&message, self.arguments.compression_level(), &mut record)?;
        let length = u32::try_from(record.len() - 4).map_err(io::Error::other)?;
        record[..4].copy_from_slice(&length.to_be_bytes());
        Ok(record)
    }

    fn append(&mut self, path: &Path, record: &[u8]) -> io::Result<()> {
        let mut file = match self.open.take() {
            Some((open_path, file)) if open_path == path && is_at_path(&file, path) => file,
            _ => {
                let modified = fs::metadata(path).and_then(|metadata| metadata.modified());
                let is_stale = modified.is_ok_and(|modified| modified < self.stale_before);
                let is_grouped = self.arguments.group_attribute().is_some();
                let existing =
                    if is_stale && is_grouped { ExistingContent::Stale } else { ExistingContent::Keep };
                self.open_file(path, existing)?
            }
        };
        let mut length = file.metadata()?.len();
        if let Some(rotation) = &self.arguments.rotation
            && length > 0
            && length + record.len() as u64 > rotation.max_bytes()
        {
            rotation.rotate(path)?;
            (file, length) = (self.open_file(path, ExistingContent::Keep)?, 0);
        }
        if let Err(error) = file.write_all(record) {
            // A partial record would make the following ones unreadable. Pipes cannot be truncated.
            let _ = truncate(&file, path, length);
            return Err(error);
        }
        self.open = Some((path.to_owned(), file));
        Ok(())
    }

    /// Opens a file for appending.
    fn open_file(&self, path: &Path, existing: ExistingContent) -> io::Result<File> {
        let is_stale = existing == ExistingContent::Stale;
        let is_rotated = self.arguments.rotation.is_some();
        if let Some(directory) = path.parent()
            && (is_rotated || self.arguments.group_attribute().is_some())
        {
            fs::create_dir_all(directory)?;
        }
        let file = OpenOptions::new().create(true).append(true).mode(0o644).open(path)?;
        if is_stale && !self.arguments.append && !is_rotated && file.metadata()?.is_file() {
            truncate(&file, path, 0)?;
        }
        Ok(file)
    }
}

/// Returns whether a path still refers to an open file. Data in a deleted file would be lost unnoticed.
fn is_at_path(file: &File, path: &Path) -> bool {
    let Ok(open) = platform::fs::fstat(file) else { return true };

    // Reopening a pipe would end the input of its reader.
    !open.is_file()
        || platform::fs::stat(path).is_ok_and(|named| (named.dev(), named.ino()) == (open.dev(), open.ino()))
}

/// Truncates a file that is open for appending. On Windows, such a handle lacks the access right to do so.
fn truncate(file: &File, path: &Path, length: u64) -> io::Result<()> {
    if cfg!(windows) {
        OpenOptions::new().write(true).open(path)?.set_len(length)
    } else {
        file.set_len(length)
    }
}

fn describe(path: &Path, error: &io::Error) -> ClassifiedError {
    let message = format!(
        "cannot write to {path:?}: {error}; check the directory, its permissions and the free disk space"
    );
    net::classify(error).error(message)
}

/// Replaces the `*` of `pattern`. The group comes from the data, so it must not leave the directory.
fn group_path(pattern: &str, group: &str) -> String {
    let group = if cfg!(windows) { windows_group(group) } else { group.to_owned() };
    let names: Vec<&str> = group.split('/').filter(|name| !matches!(*name, "." | "..")).collect();
    pattern.replacen('*', &names.join("/"), 1)
}

/// Replaces the characters that Windows forbids in names, including its path and drive separators. Removes
/// trailing dots and spaces, which Windows ignores.
fn windows_group(group: &str) -> String {
    let group = group.replace(|c: char| c.is_ascii_control() || r#"\:*?"<>|"#.contains(c), "_");
    group.split('/').map(|name| name.trim_end_matches(['.', ' '])).collect::<Vec<_>>().join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(path: &Path, extra: &str) -> Arguments {
        syntax::decode_str(&format!("path = {path:?}\n{extra}"), &syntax::Scope::new()).unwrap()
    }

    fn logs(group: &str, body: &str) -> Telemetry {
        let json = serde_json::json!({"resourceLogs": [{
            "resource": {"attributes": [{"key": "g", "value": {"stringValue": group}}]},
            "scopeLogs": [{"logRecords": [{"body": {"stringValue": body}}]}],
        }]});
        let request = otlp::from_json(Kind::Logs, json.to_string().as_bytes()).unwrap();
        Telemetry::validate(Kind::Logs, request.into()).unwrap()
    }

    fn start(path: &Path, extra: &str) -> FileWriter {
        FileWriter::new(arguments(path, extra), ExistingContent::Stale).unwrap()
    }

    fn write(writer: &mut FileWriter, telemetry: &Telemetry) -> Result<(), WriteError> {
        let (path, group) = writer.group(telemetry.clone()).remove(0);
        writer.write(&path.unwrap(), &group)
    }

    #[test]
    fn file_is_truncated_at_startup_but_not_by_an_update() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.json");
        fs::write(&path, "old\n").unwrap();
        let mut first = start(&path, "");
        let telemetry = logs("a", "b");
        write(&mut first, &telemetry).unwrap();
        let mut second =
            first.updated(arguments(&path, "format = \"proto\""), ExistingContent::Stale).unwrap();
        write(&mut second, &telemetry).unwrap();
        let request = &telemetry.parts()[0].bytes[..];
        let (line, length) =
            (otlp::to_json(Kind::Logs, request) + "\n", (request.len() as u32).to_be_bytes());
        assert_eq!(fs::read(&path).unwrap(), [line.as_bytes(), &length[..], request].concat());
    }

    #[test]
    fn deleted_or_replaced_file_is_opened_again() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.json");
        let mut writer = start(&path, "");
        let mut lines_after_write = || {
            write(&mut writer, &logs("a", "b")).unwrap();
            fs::read_to_string(&path).unwrap().lines().count()
        };
        assert_eq!(lines_after_write(), 1);

        fs::remove_file(&path).unwrap();
        assert_eq!(lines_after_write(), 1);

        fs::rename(&path, directory.path().join("a.json.1")).unwrap();
        fs::write(&path, "new\n").unwrap();
        assert_eq!(lines_after_write(), 2);
    }

    #[test]
    fn compression_level_is_validated_and_applied() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.zst");
        let settings =
            |level: i32| format!("compression = \"zstd\"\ncompression_params {{ level = {level} }}");
        let body: Vec<String> = (0..5000).map(|number| format!("order {} was paid", number % 700)).collect();

        let sizes = [1, 11].map(|level| {
            write(&mut start(&path, &settings(level)), &logs("a", &body.join(" "))).unwrap();
            fs::metadata(&path).unwrap().len()
        });
        assert_ne!(sizes[0], sizes[1]);

        let invalid = format!("path = \"a\"\n{}", settings(23));
        let error = syntax::decode_str::<Arguments>(&invalid, &syntax::Scope::new()).unwrap_err();
        assert!(error.to_string().contains("invalid level 23"), "{error}");
    }

    #[test]
    fn windows_groups_have_no_drive_or_parent_directory() {
        assert_eq!(windows_group(r"C:\..\a/.. /b.c"), "C__.._a//b.c");
    }

    #[test]
    fn groups_stay_in_their_directory_and_survive_reopening() {
        let directory = tempfile::tempdir().unwrap();
        let group_by = "group_by {\nenabled = true\nresource_attribute = \"g\"\n}";
        let mut writer = start(&directory.path().join("out/*.json"), group_by);
        for group in ["a", "b/c", "../a"] {
            assert_eq!(write(&mut writer, &logs(group, "x")), Ok(()));
        }
        for unusable in ["x".repeat(300).as_str(), "a\0b", "a.json/b"] {
            assert_eq!(write(&mut writer, &logs(unusable, "x")), Err(WriteError::UnusableGroup));
        }
        let lines = |name: &str| fs::read_to_string(directory.path().join(name)).unwrap().lines().count();
        assert_eq!((lines("out/a.json"), lines("out/b/c.json")), (2, 1));
    }

    #[test]
    fn rotation_keeps_max_backups() {
        let directory = tempfile::tempdir().unwrap();
        let rotation = "format = \"proto\"\nrotation {\nmax_megabytes = 1\nmax_backups = 2\n}";
        let mut writer = start(&directory.path().join("a.bin"), rotation);
        let telemetry = logs("a", &"x".repeat(600_000));
        for _ in 0..5 {
            write(&mut writer, &telemetry).unwrap();
        }
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 3);
    }
}
