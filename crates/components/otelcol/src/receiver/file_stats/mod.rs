//! `otelcol.receiver.file_stats`: collects the sizes and times of files and directories.

mod arguments;

use std::fs::Metadata;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use component::{ClassifiedError, Clustering, ErrorKind, Stability};
use otlp::encode::{self, EncodedAttributes, Number, TimeRange};
use otlp::{MetricKind, Resource, Temporality, Value};
use regex::Regex;
use tail::FileSearch;

pub use self::arguments::{Arguments, Filter, MetricSwitch, Metrics, ResourceAttribute, ResourceAttributes};
use super::polling::{Collection, Poll, Schedule};
use crate::Output;
use crate::file_metadata::{self, accessed, changed, modified};

/// The scope of the metrics, as in Alloy.
const SCOPE: &str = "github.com/open-telemetry/opentelemetry-collector-contrib/receiver/filestatsreceiver";
/// The maximum number of files with metrics in one collection.
const MAX_FILES: usize = 100_000;
/// The estimated size of a file's encoded metrics.
const FILE_BYTES: usize = 1024;

/// The `otelcol.receiver.file_stats` component.
pub(crate) struct FileStats {
    scanner: Arc<Scanner>,
    timeout: Duration,
}

impl Poll for FileStats {
    const NAME: &'static str = "otelcol.receiver.file_stats";
    const STABILITY: Stability = Stability::GenerallyAvailable;
    type Arguments = Arguments;

    fn new(arguments: &Arguments) -> Result<Self, String> {
        Ok(Self { scanner: Arc::new(Scanner::new(arguments)?), timeout: arguments.timeout })
    }

    fn schedule(arguments: &Arguments) -> Schedule {
        Schedule {
            interval: arguments.collection_interval,
            initial_delay: arguments.initial_delay,
            clustering: Some(Clustering { enabled: false }),
        }
    }

    fn output(arguments: &Arguments) -> &Output {
        &arguments.output
    }

    async fn collect(&self, time_range: TimeRange) -> Result<Collection, ClassifiedError> {
        const REMEDY: &str = "check the file system, narrow include or increase timeout";
        // A scan cannot be canceled, so an unresponsive file system would otherwise use up all threads.
        if Arc::strong_count(&self.scanner) > 1 {
            return Err(format!("the previous collection is still running; {REMEDY}").into());
        }
        let scanner = self.scanner.clone();
        let task = attribution::spawn_blocking(move || scanner.scan(time_range));
        let result = if self.timeout.is_zero() {
            task.await
        } else {
            let result = tokio::time::timeout(self.timeout, task).await;
            result.map_err(|_| {
                ErrorKind::Timeout
                    .error(format!("the collection timed out after {:?}; {REMEDY}", self.timeout))
            })?
        };
        result.map_err(|error| format!("the collection failed: {error}"))?
    }
}

/// The filters of an enabled resource attribute.
struct AttributeFilter {
    include: Vec<Regex>,
    exclude: Vec<Regex>,
}

impl AttributeFilter {
    fn new(attribute: &ResourceAttribute) -> Result<Self, String> {
        let include = attribute.metrics_include.iter().map(Filter::compile).collect::<Result<_, _>>()?;
        let exclude = attribute.metrics_exclude.iter().map(Filter::compile).collect::<Result<_, _>>()?;

        Ok(Self { include, exclude })
    }

    fn accepts(&self, value: &str) -> bool {
        let matches = |patterns: &[Regex]| patterns.iter().any(|pattern| pattern.is_match(value));
        (self.include.is_empty() || matches(&self.include)) && !matches(&self.exclude)
    }
}

/// Finds files and encodes their metrics.
struct Scanner {
    search: FileSearch,
    metrics: Metrics,
    name: Option<AttributeFilter>,
    path: Option<AttributeFilter>,
}

impl Scanner {
    fn new(arguments: &Arguments) -> Result<Self, String> {
        let search = FileSearch::new(&arguments.include, "", Duration::ZERO);
        let search = search.map_err(|error| format!("include: {error}"))?.with_directories();

        // The filters of a disabled attribute are validated too.
        let attributes = &arguments.resource_attributes;
        let name = AttributeFilter::new(&attributes.file_name)?;
        let path = AttributeFilter::new(&attributes.file_path)?;

        Ok(Self {
            search,
            metrics: arguments.metrics.clone(),
            name: attributes.file_name.enabled.unwrap_or(true).then_some(name),
            path: attributes.file_path.enabled.unwrap_or(false).then_some(path),
        })
    }

    fn scan(&self, time_range: TimeRange) -> Result<Collection, ClassifiedError> {
        let matches = self.search.find();
        let file_count = matches.files.len();
        let reservation = memory::budget().reserve(file_count.min(MAX_FILES) * FILE_BYTES);
        let _reservation = reservation.map_err(|error| error.to_string())?;
        let (mut collection, mut first_error) = (Collection::default(), matches.errors.first().cloned());
        for path in matches.files.iter().take(MAX_FILES) {
            let Some(resource) = self.resource(path) else { continue };
            match path.metadata() {
                Ok(metadata) => self.write_file(&resource, &metadata, time_range, &mut collection),
                // The file was removed after the search.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                Err(error) => {
                    first_error = first_error.or_else(|| Some(net::classified(error).context(path.display())))
                }
            }
        }
        if self.metrics.count.enabled.unwrap_or(false) {
            let texts = ["Number of matching files and directories.", "{file}"];
            encode::resource(&[], SCOPE, &mut collection.request, |out| {
                encode::metric(
                    "file.count",
                    texts,
                    (MetricKind::Gauge, Temporality::UNSPECIFIED),
                    out,
                    |out| {
                        encode::count(&EncodedAttributes::default(), time_range, file_count as u64, &[], out);
                    },
                );
            });
            collection.points += 1;
        }
        collection.partial_error = if file_count > MAX_FILES {
            Some(format!("only the first {MAX_FILES} matching files have metrics; narrow include").into())
        } else {
            first_error
                .map(|error| error.kind.error(format!("failed to read {error}; check the permissions")))
        };
        Ok(collection)
    }

    /// Returns the encoded resource of a file, or `None` if a filter excludes the file.
    fn resource(&self, path: &Path) -> Option<Vec<u8>> {
        let mut resource = Resource::default();
        for (key, filter, value) in [
            ("file.name", &self.name, path.file_name().unwrap_or(path.as_os_str()).to_string_lossy()),
            ("file.path", &self.path, path.to_string_lossy()),
        ] {
            match filter {
                Some(filter) if filter.accepts(&value) => {
                    resource.attributes_mut().set(key, &Value::Text(value))
                }
                Some(_) => return None,
                None => {}
            }
        }
        Some(resource.encode().into_vec())
    }

    fn write_file(&self, resource: &[u8], metadata: &Metadata, time_range: TimeRange, into: &mut Collection) {
        let Metrics { atime, ctime, mtime, size, .. } = &self.metrics;
        let times = [
            (
                atime.enabled.unwrap_or(false),
                "file.atime",
                "Unix time of the last access.",
                accessed(metadata),
            ),
            (
                ctime.enabled.unwrap_or(false),
                "file.ctime",
                "Unix time of the last change.",
                changed(metadata),
            ),
            (mtime.enabled.unwrap_or(true), "file.mtime", "Unix time of the last write.", modified(metadata)),
        ];
        let has_size = size.enabled.unwrap_or(true);
        let points = times.iter().filter(|time| time.0).count() + usize::from(has_size);
        if points == 0 {
            return;
        }
        into.points += points;
        encode::resource(resource, SCOPE, &mut into.request, |out| {
            for (_, name, description, seconds) in times.into_iter().filter(|time| time.0) {
                let mut pairs = EncodedAttributes::default();
                if name == "file.ctime" {
                    pairs.push("file.permissions", &Value::from(permissions(file_metadata::mode(metadata))));
                }
                encode::non_monotonic_sum(name, [description, "s"], Temporality::CUMULATIVE, out, |out| {
                    encode::number(&pairs, time_range, Number::Int(seconds), out);
                });
            }
            if has_size {
                encode::metric(
                    "file.size",
                    ["Size in bytes.", "b"],
                    (MetricKind::Gauge, Temporality::UNSPECIFIED),
                    out,
                    |out| {
                        encode::count(&EncodedAttributes::default(), time_range, metadata.len(), &[], out);
                    },
                );
            }
        });
    }
}

/// Formats permission bits as Go does, such as `-rw-r--r--`. The first character is `-` for directories too.
fn permissions(mode: u32) -> String {
    let letters = "rwxrwxrwx".chars().enumerate();
    let flags = letters.map(|(index, letter)| if mode & (0o400 >> index) == 0 { '-' } else { letter });
    std::iter::once('-').chain(flags).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use otlp::{Kind, Level, Telemetry};
    use syntax::Scope;

    use super::*;

    #[test]
    fn reports_enabled_metrics_of_accepted_files_and_directories() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("a.log"), "abc").unwrap();
        fs::write(dir.path().join("b.log"), "").unwrap();
        fs::create_dir(dir.path().join("sub")).unwrap();
        let source = format!(
            "include = \"{}/*\"\nmetrics {{\nfile.count {{ enabled = true }}\n}}\n\
             resource_attributes {{\nfile.name {{\nmetrics_exclude {{ strict = \"b.log\" }}\n}}\n}}\noutput {{ }}",
            dir.path().display()
        );
        let arguments: Arguments = syntax::decode_str(&source, &Scope::new()).unwrap();
        let collection = Scanner::new(&arguments).unwrap().scan(TimeRange { start: 1, end: 2 }).unwrap();
        let metrics = Telemetry::validate(Kind::Metrics, collection.request.into()).unwrap();
        assert_eq!((metrics.items(), collection.partial_error), (collection.points, None));
        let (mut names, mut values) = (Vec::new(), Vec::new());
        let _ = metrics.rewrite(Level::Item, &mut |entry| {
            let file = entry.resource.attributes().get("file.name").unwrap_or_default();
            names.push(format!("{}:{}", file.to_text(), entry.metric.name()));
            let otlp::DataPoint::Number(point) = &entry.point else { panic!("expected a number") };
            values.push(point.as_int().unwrap());
            true
        });
        assert_eq!(
            names,
            ["a.log:file.mtime", "a.log:file.size", "sub:file.mtime", "sub:file.size", ":file.count"]
        );
        assert_eq!((values[1], values[4]), (3, 3));
    }

    #[test]
    fn formats_permissions() {
        assert_eq!([0o100_644, 0o040_751].map(permissions), ["-rw-r--r--", "-rwxr-x--x"]);
    }
}
