//! The flags that name the sources of queries, and the reading of files. Any failure is an error, because a
//! partial reading would drop data that is in use.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Error, Result, ensure};
use clap::{ArgGroup, Args};
use usage::{Sources, Usage};

use super::servers::Server;

/// The extensions of the files that are read in a directory of dashboards or rules.
const EXTENSIONS: [&str; 4] = ["json", "yaml", "yml", "rules"];

#[derive(Args)]
#[command(group(ArgGroup::new("source").required(true).multiple(true)))]
pub(super) struct SourceArgs {
    /// A file or directory of Grafana dashboards, also inside ConfigMaps; repeatable
    #[arg(long, value_name = "PATH", group = "source")]
    dashboards: Vec<PathBuf>,
    /// A Grafana whose dashboards, library panels and alert rules are read; repeatable
    #[arg(long, value_name = "URL", group = "source")]
    grafana: Vec<String>,
    /// A file with a service account token, for each --grafana in order
    #[arg(long, value_name = "PATH", requires = "grafana")]
    grafana_token_file: Vec<PathBuf>,
    /// A file or directory of rule files or PrometheusRule objects; repeatable
    #[arg(long, value_name = "PATH", group = "source")]
    rules: Vec<PathBuf>,
    /// A server whose /api/v1/rules is read; repeatable
    #[arg(long, value_name = "URL", group = "source")]
    ruler: Vec<String>,
    /// A file or directory of query logs of Prometheus or Mimir; repeatable
    #[arg(long, value_name = "PATH", group = "source")]
    query_log: Vec<PathBuf>,
    /// A file with one query per line; repeatable
    #[arg(long, value_name = "PATH", group = "source")]
    queries: Vec<PathBuf>,
    /// Series to leave as they are; repeatable
    #[arg(long, value_name = "SELECTOR")]
    keep: Vec<String>,
    /// A selector, a whole query or the UID of a library panel that does not count as usage; repeatable
    #[arg(long, value_name = "SELECTOR")]
    ignore: Vec<String>,
}

impl SourceArgs {
    pub(super) async fn read(&self) -> Result<Sources> {
        let mut sources = Sources::default();

        for path in self.dashboards.iter().chain(&self.rules) {
            report(&path.to_string_lossy(), read_documents(path, &mut sources)?)?;
        }
        for path in &self.query_log {
            let files = list_files(path)?;
            let count: Result<usize> = files.iter().map(|file| read_log(file, &mut sources)).sum();
            report(&path.to_string_lossy(), count?)?;
        }
        for path in &self.queries {
            let before = sources.count();
            sources.add_lines(&path.to_string_lossy(), &read_text(path)?);
            report(&path.to_string_lossy(), sources.count() - before)?;
        }

        for (index, url) in self.grafana.iter().enumerate() {
            let server = Server::new(
                url,
                self.grafana_token_file.get(index).map(|path| read_text(path)).transpose()?,
            )?;
            report(&server.name, server.read_grafana(&mut sources).await?)?;
        }
        for url in &self.ruler {
            let server = Server::new(url, None)?;
            report(&server.name, server.read("/api/v1/rules", &mut sources).await?)?;
        }
        Ok(sources)
    }

    /// Determines what the queries need, and lists those that keep more than they may need.
    pub(super) fn analyze(&self, sources: Sources) -> Result<Usage> {
        let usage = Usage::new(sources, &self.keep, &self.ignore).map_err(Error::msg)?;

        usage.unparsed.iter().chain(&usage.broad).for_each(|finding| eprintln!("Warning: {finding}"));
        Ok(usage)
    }
}

fn report(source: &str, queries: usize) -> Result<()> {
    ensure!(queries > 0, "{source} has no PromQL queries; check its format and the permissions, or omit it");

    eprintln!("Read {queries} queries from {source}");
    Ok(())
}

fn cannot_read(path: &Path) -> String {
    format!("cannot read {}", path.display())
}

pub(super) fn read_text(path: &Path) -> Result<String> {
    syntax::read_text(path).with_context(|| cannot_read(path))
}

/// Returns the files at or below a path, except hidden ones. A directory with several links is listed once.
fn list_files(root: &Path) -> Result<BTreeSet<PathBuf>> {
    let mut files = BTreeSet::new();
    let mut visited = BTreeSet::new();
    let mut pending = vec![root.to_owned()];

    while let Some(path) = pending.pop() {
        if !fs::metadata(&path).with_context(|| cannot_read(&path))?.is_dir() {
            files.insert(path);
        } else if visited.insert(path.canonicalize()?) {
            let entries: Vec<_> =
                fs::read_dir(&path).and_then(Iterator::collect).with_context(|| cannot_read(&path))?;
            let visible =
                entries.iter().filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'));
            pending.extend(visible.map(fs::DirEntry::path));
        }
    }
    Ok(files)
}

/// Returns the number of queries.
fn read_documents(root: &Path, sources: &mut Sources) -> Result<usize> {
    let before = sources.count();

    for path in list_files(root)? {
        let is_known = path
            .extension()
            .is_some_and(|found| EXTENSIONS.iter().any(|known| found.eq_ignore_ascii_case(known)));
        if !is_known && path != root {
            eprintln!("Warning: skipped {} because of its extension; name it to read it", path.display());
            continue;
        }

        let text = read_text(&path)?;
        ensure!(!text.trim().is_empty(), "{} is empty; export it again or remove it", path.display());
        sources.add_document(&path.to_string_lossy(), &text).map_err(Error::msg)?;
    }
    Ok(sources.count() - before)
}

/// Returns the number of queries. A log can be larger than the memory.
fn read_log(path: &Path, sources: &mut Sources) -> Result<usize> {
    let file = File::open(path).with_context(|| cannot_read(path))?;
    let mut queries = 0;

    for (number, line) in (1_u64..).zip(BufReader::new(file).lines()) {
        let origin = format!("{}:{number}", path.display());
        let line = line.with_context(|| format!("cannot read {origin} as uncompressed UTF-8"))?;
        queries += usize::from(sources.add_log_line(&origin, &line).map_err(Error::msg)?);
    }
    Ok(queries)
}
