//! The `--config.*` flags, which convert another program's configuration file each time it is loaded.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Result, bail};
use clap::{ArgAction, Args, ValueEnum};
use convert::{Clustering, Format, Report, SourceFiles};
use parking_lot::Mutex;
use runtime::{Conversion, Source, SourceConverter};

use super::values::go_bool;

/// Flags that select the format of the configuration.
#[derive(Args, Clone, Default)]
pub struct ConversionFlags {
    /// Format of the configuration file: alloy, prometheus, promtail, otelcol or static
    #[arg(
        long = "config.format",
        env = "COLLECTOR_CONFIG_FORMAT",
        default_value = "alloy",
        value_name = "FORMAT"
    )]
    config_format: String,
    /// Load a file in another format even if parts of it cannot be converted
    #[arg(long = "config.bypass-conversion-errors", env = "COLLECTOR_CONFIG_BYPASS_CONVERSION_ERRORS", num_args = 0..=1, require_equals = true, default_value = "false", default_missing_value = "true", value_parser = go_bool, action = ArgAction::Set, value_name = "BOOL")]
    bypass_conversion_errors: bool,
    /// Flags of the program that the file was written for: -config.expand-env,
    /// -enable-features=integrations-next
    #[arg(
        long = "config.extra-args",
        env = "COLLECTOR_CONFIG_EXTRA_ARGS",
        hide_env_values = true,
        allow_hyphen_values = true,
        value_name = "FLAGS"
    )]
    config_extra_args: Option<String>,
    /// Set `enabled` of a `clustering` block in each job of a file in another format
    #[arg(long, env = "COLLECTOR_CLUSTERING", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = go_bool, value_name = "BOOL")]
    clustering: Option<bool>,
}

impl ConversionFlags {
    /// Rejects an unknown format, and `--clustering` without a conversion.
    pub(super) fn check(&self) -> Result<()> {
        if self.source_format()?.is_none() && self.clustering == Some(true) {
            bail!(
                "--clustering applies only to a file that --config.format converts; in Alloy's syntax, \
                 nodes that start with --cluster.enabled share their targets unless a clustering block disables that"
            );
        }
        Ok(())
    }

    const fn clustering(&self) -> Clustering {
        match self.clustering {
            Some(true) => Clustering::Enabled,
            Some(false) => Clustering::Disabled,
            None => Clustering::Unspecified,
        }
    }

    /// Returns the format to convert from, or `None` for Alloy's syntax.
    fn source_format(&self) -> Result<Option<Format>> {
        let name = self.config_format.as_str();
        if ["", "alloy"].contains(&name) {
            return Ok(None);
        }
        match <Format as ValueEnum>::from_str(name, false) {
            Ok(format) => Ok(Some(format)),
            Err(_) => bail!(
                "--config.format={name} is not a known format; use alloy, prometheus, promtail, otelcol or \
                 static"
            ),
        }
    }

    /// Reads a configuration, and converts it if it is in another format. Reloads convert it again.
    ///
    /// # Errors
    /// The configuration cannot be read or converted.
    pub fn read_source(&self, path: &Path) -> Result<Source> {
        let source = Source::read(path)?;
        let Some(format) = self.source_format()? else { return Ok(source) };
        Ok(source.converted(Arc::new(self.converter(path, format)))?)
    }

    fn converter(&self, path: &Path, format: Format) -> Converter {
        Converter {
            path: path.to_owned(),
            format,
            clustering: self.clustering(),
            bypass_errors: self.bypass_conversion_errors,
            extra_args: self.config_extra_args.clone().unwrap_or_default(),
            last: Mutex::new(None),
        }
    }
}

#[derive(Debug)]
struct Converter {
    path: PathBuf,
    format: Format,
    clustering: Clustering,
    bypass_errors: bool,
    extra_args: String,
    /// The last input and its result. The file is polled for changes, and is usually unchanged.
    last: Mutex<Option<CachedConversion>>,
}

#[derive(Debug)]
struct CachedConversion {
    input: String,
    files: SourceFiles,
    result: Result<Conversion, String>,
}

impl Converter {
    fn convert_uncached(&self, text: &str, files: &mut SourceFiles) -> Result<Conversion, String> {
        // A file that is rewritten in place is briefly empty, which the watcher must be able to detect.
        if text.trim().is_empty() {
            return Ok(Conversion::default());
        }
        let mut report = Report::new(crate::registry::families());
        let converted = convert::convert_with_files(
            text,
            files,
            Some(self.format),
            &self.extra_args,
            self.clustering,
            &mut report,
        )?;
        if report.has_errors() && !self.bypass_errors {
            return Err(format!(
                "parts of the file cannot be converted; use --config.bypass-conversion-errors to load it \
                 anyway\n{}",
                report.lines().join("\n")
            ));
        }
        let warnings = report.lines().iter().map(|line| line.trim_start_matches("(Warning) ").to_owned());
        Ok(Conversion {
            origins: report.origins_of(&converted),
            text: converted,
            warnings: warnings.collect(),
        })
    }
}

impl SourceConverter for Converter {
    fn convert(&self, text: &str) -> Result<Conversion, String> {
        let mut last = self.last.lock();
        if let Some(cached) =
            last.as_ref().filter(|cached| cached.input == text && cached.files.are_unchanged())
        {
            return cached.result.clone();
        }

        let mut files = SourceFiles::of(&self.path);
        let result = self.convert_uncached(text, &mut files);
        *last = Some(CachedConversion { input: text.to_owned(), files, result: result.clone() });
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prometheus_flags(bypass_conversion_errors: bool) -> ConversionFlags {
        ConversionFlags {
            config_format: "prometheus".to_owned(),
            bypass_conversion_errors,
            ..ConversionFlags::default()
        }
    }

    #[test]
    fn conversion_errors_fail_the_read_unless_bypassed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("prometheus.yml");
        std::fs::write(&path, "scrape_configs: [{job_name: a}]\nunknown_key: 1").unwrap();
        let error = prometheus_flags(false).read_source(&path).unwrap_err().to_string();
        assert!(error.contains("line 2: unknown_key cannot be converted"), "{error}");
        let source = prometheus_flags(true).read_source(&path).unwrap();
        let findings =
            runtime::validate(&source, crate::registry::families(), syntax::Stability::default(), "");
        assert!(!findings.diagnostics.has_errors(), "{}", findings.diagnostics);
        assert!(findings.diagnostics.iter().any(|warning| warning.message.contains("unknown_key")));
        std::fs::write(&path, "scrape_configs: [").unwrap();
        assert!(source.reread().is_err(), "invalid YAML cannot be bypassed");
    }

    #[test]
    fn reread_converts_changed_scrape_config_files() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("prometheus.yml");
        std::fs::write(&path, "scrape_config_files: ['*.jobs']").unwrap();
        let source = prometheus_flags(false).read_source(&path).unwrap();

        std::fs::write(dir.path().join("a.jobs"), "scrape_configs: [{job_name: a, added: 1}]").unwrap();

        let error = source.reread().unwrap_err().to_string();
        assert!(error.contains("a.jobs: line 1: scrape_configs added cannot be converted"), "{error}");
    }

    #[test]
    fn jobs_get_a_clustering_block_only_from_the_flag() {
        for clustering in [None, Some(true), Some(false)] {
            let flags = ConversionFlags { clustering, ..prometheus_flags(false) };
            let converter = flags.converter(Path::new("prometheus.yml"), Format::Prometheus);
            let conversion = converter.convert("scrape_configs: [{job_name: a}]").unwrap();

            let enabled = [true, false]
                .into_iter()
                .find(|value| conversion.text.contains(&format!("enabled = {value}")));
            assert_eq!(enabled, clustering, "{conversion:?}");
            assert!(!conversion.warnings.concat().contains("cluster"), "{conversion:?}");
        }
    }

    #[test]
    fn clustering_requires_a_converted_file() {
        let flags = ConversionFlags { clustering: Some(true), ..ConversionFlags::default() };

        assert!(flags.check().unwrap_err().to_string().contains("a clustering block"));
    }

    #[test]
    fn directory_is_not_converted() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("a.alloy"), "logging { }").unwrap();
        let source = prometheus_flags(false).read_source(dir.path()).unwrap();
        assert_eq!(source.path(), Some(dir.path()));
    }
}
