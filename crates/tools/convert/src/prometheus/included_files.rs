//! Adds the jobs of `scrape_config_files` to a Prometheus configuration.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use go_compat::glob::PathPattern;

use super::paths;
use crate::Report;
use crate::yaml::{self, Node, Section, Value};

const KEY: &str = "scrape_config_files";
/// The maximum total size of the included files. Thousands of jobs need a few MiB.
const MAX_INCLUDED_BYTES: u64 = 64 << 20;

/// The directory of a source file, and what a conversion has read apart from that file.
#[derive(Clone, Debug, Default)]
pub struct SourceFiles {
    directory: Option<PathBuf>,
    /// Each pattern, with its files or the reason why they could not be read.
    included: Vec<(PathBuf, Result<Vec<File>, String>)>,
}

#[derive(Clone, Debug, PartialEq)]
struct File {
    path: PathBuf,
    text: String,
}

impl SourceFiles {
    /// Creates the state for the conversion of the file at `path`. The directory of a pipe is unknown.
    pub fn of(path: &Path) -> Self {
        let absolute =
            std::path::absolute(path).ok().filter(|path| path.is_file() && !path.starts_with("/dev"));

        Self {
            directory: absolute.as_deref().and_then(Path::parent).map(Path::to_owned),
            included: Vec::new(),
        }
    }

    /// Returns whether the same files would be included again, with the same content. Blocks the thread.
    pub fn are_unchanged(&self) -> bool {
        let mut remaining_bytes = MAX_INCLUDED_BYTES;

        self.included.iter().all(|(pattern, files)| read_matches(pattern, &mut remaining_bytes) == *files)
    }
}

/// Resolves the relative paths of a configuration of `line_count` lines, and appends the included jobs.
pub fn resolve_files(config: &mut Section, line_count: usize, files: &mut SourceFiles, report: &mut Report) {
    paths::resolve(config, files.directory.as_deref(), report);

    let mut jobs = config.take_list("scrape_configs");
    let mut preceding_lines = line_count;
    let mut remaining_bytes = MAX_INCLUDED_BYTES;

    for node in config.take_list(KEY) {
        let line = node.line;
        let Some(pattern) = report.literal(KEY, node).map(PathBuf::from) else { continue };

        let matches = read_matches(&pattern, &mut remaining_bytes);
        match &matches {
            Ok(matches) if matches.is_empty() => {
                report.warn_at(line, &format!("{KEY}: no file matches {}", pattern.display()));
            }
            Ok(matches) => {
                for file in matches {
                    jobs.extend(read_jobs(file, preceding_lines, report));
                    preceding_lines += file.text.lines().count();
                }
            }
            Err(error) => report.error_at(line, &format!("{KEY}: {error}")),
        }
        files.included.push((pattern, matches));
    }

    config.put("scrape_configs", Value::List(jobs));
}

fn read_jobs(file: &File, preceding_lines: usize, report: &mut Report) -> Vec<Node> {
    let name = file.path.display().to_string();
    let mut node = match yaml::read(&file.text) {
        Ok(node) => node,
        Err(error) => {
            report.error(format!("{name}: {error}"));
            return Vec::new();
        }
    };

    node.shift_lines(preceding_lines);
    report.add_included_file(name, preceding_lines);

    let mut section = report.section("the file", node);
    paths::resolve(&mut section, file.path.parent(), report);
    let jobs = section.take_list("scrape_configs");

    for (key, node) in section.0 {
        report.reject(&key, node.line, "an included file may contain only scrape_configs");
    }
    jobs
}

/// Reads the files that match a pattern, in name order. As in Prometheus, a missing directory is not an
/// error.
fn read_matches(pattern: &Path, remaining_bytes: &mut u64) -> Result<Vec<File>, String> {
    let pattern =
        PathPattern::new(pattern).map_err(|error| format!("invalid pattern {pattern:?}: {error}"))?;

    let mut files = Vec::new();
    for path in pattern.expand().paths.into_iter().filter(|path| path.exists()) {
        let text = read(&path, remaining_bytes).map_err(|error| format!("{}: {error}", path.display()))?;
        files.push(File { path, text });
    }
    Ok(files)
}

fn read(path: &Path, remaining_bytes: &mut u64) -> Result<String, String> {
    // Opening a pipe could block forever.
    if !path.is_file() {
        return Err("it is not a regular file".to_owned());
    }

    let mut bytes = Vec::new();
    let file = std::fs::File::open(path).map_err(|error| error.to_string())?;
    file.take(*remaining_bytes + 1).read_to_end(&mut bytes).map_err(|error| error.to_string())?;

    *remaining_bytes = remaining_bytes
        .checked_sub(bytes.len() as u64)
        .ok_or_else(|| format!("the included files are larger than {MAX_INCLUDED_BYTES} bytes in total"))?;
    Ok(syntax::decode_text(&bytes).map_err(|error| error.to_string())?.into_owned())
}
