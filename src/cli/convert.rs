//! `collector convert`: converts another program's configuration file.

use std::io::Read as _;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, Result};
use clap::Args;
use convert::{Clustering, Format, Report, SourceFiles, convert_with_files};
use syntax::Stability;

use super::cluster::table::printable;

#[derive(Args)]
pub struct Convert {
    /// Format of the source file; by default detected from its keys
    #[arg(long, short = 'f', value_enum, value_name = "FORMAT")]
    source_format: Option<Format>,
    /// File to write the result to; by default standard output
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
    /// File to write the report to; by default standard error
    #[arg(long, short, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Write the result even if parts of the source could not be converted
    #[arg(long, short)]
    bypass_errors: bool,
    /// Flags that the source program was started with: -config.expand-env, -enable-features=integrations-next
    #[arg(long, short, value_name = "FLAGS", allow_hyphen_values = true)]
    extra_args: Vec<String>,
    /// Enable `clustering` in each job, to share its targets even among nodes with different labels
    #[arg(long)]
    clustering: bool,
    /// File to convert; `-` or none for standard input
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
}

impl Convert {
    pub fn execute(self) -> Result<ExitCode> {
        let text = self.read()?;
        let mut report = Report::new(crate::registry::families());
        let mut files = self.file.as_deref().map_or_else(SourceFiles::default, SourceFiles::of);
        let clustering = if self.clustering { Clustering::Enabled } else { Clustering::Unspecified };
        let converted = match convert_with_files(
            &text,
            &mut files,
            self.source_format,
            &self.extra_args.join(" "),
            clustering,
            &mut report,
        ) {
            Ok(converted) => converted,
            Err(error) => {
                eprint!("{}", printable_lines(&format!("(Critical) cannot convert the file: {error}")));
                return Ok(ExitCode::FAILURE);
            }
        };
        let mut report_text: String = report.lines().iter().map(|line| printable_lines(line)).collect();
        if let Some(level) = required_stability(&converted) {
            report_text += &format!(
                "(Warning) the result uses {level} features: pass --stability.level={level} to `run` and \
                 `validate`\n"
            );
        }
        match &self.report {
            Some(file) => std::fs::write(file, &report_text).with_context(|| file.display().to_string())?,
            None => eprint!("{report_text}"),
        }
        if report.has_errors() && !self.bypass_errors {
            eprintln!(
                "No output was written because parts of the file could not be converted. Use \
                 --bypass-errors to write it anyway."
            );
            return Ok(ExitCode::FAILURE);
        }
        match &self.output {
            Some(file) => std::fs::write(file, converted).with_context(|| file.display().to_string())?,
            None => print!("{converted}"),
        }
        Ok(ExitCode::SUCCESS)
    }

    fn read(&self) -> Result<String> {
        let mut bytes = Vec::new();
        match &self.file {
            Some(file) if file.as_os_str() != "-" => {
                bytes = std::fs::read(file).with_context(|| file.display().to_string())?;
            }
            _ => drop(std::io::stdin().read_to_end(&mut bytes)?),
        }
        Ok(syntax::decode_text(&bytes)?.into_owned())
    }
}

/// Escapes the control characters of a message, which may quote the source file.
fn printable_lines(message: &str) -> String {
    message.split('\n').map(|line| printable(line) + "\n").collect()
}

/// Returns the stability level that a configuration needs, or `None` if the default is sufficient or the
/// configuration is invalid at every level.
fn required_stability(config: &str) -> Option<Stability> {
    let source = runtime::Source::text("result", config);
    let is_valid = |level: &Stability| {
        !runtime::validate(&source, crate::registry::families(), *level, super::VERSION)
            .diagnostics
            .has_errors()
    };
    let levels = [Stability::GenerallyAvailable, Stability::PublicPreview, Stability::Experimental];
    levels.into_iter().find(is_valid).filter(|level| *level != Stability::GenerallyAvailable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remote_write_2_requires_the_experimental_level() {
        for (message, expected) in [
            ("prometheus.WriteRequest", None),
            ("io.prometheus.write.v2.Request", Some(Stability::Experimental)),
        ] {
            let file = format!("remote_write: [{{url: 'http://m', protobuf_message: {message}}}]");
            let mut report = Report::new(crate::registry::families());
            let converted = convert::convert(&file, None, "", Clustering::Unspecified, &mut report).unwrap();
            assert_eq!(required_stability(&converted), expected, "{converted}");
        }
    }
}
