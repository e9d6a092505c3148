//! Detects files in other formats. This runs only after parsing has failed, because the errors for each line
//! would hide the real problem.

/// A file format that users pass to the collector by mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ForeignFormat {
    Binary,
    Html,
    Json,
    Toml,
    Yaml,
    Hcl,
}

impl ForeignFormat {
    /// Detects the format of text that does not parse. Returns `None` if it is more likely a configuration
    /// with errors.
    pub fn detect(text: &str) -> Option<Self> {
        // A single NUL may be an accident in a text file.
        if text.matches('\0').count() * 20 > text.len() {
            return Some(Self::Binary);
        }
        let text = text.trim_start_matches('\u{feff}');
        let lines = || {
            text.lines()
                .map(str::trim_end)
                .filter(|line| !line.is_empty() && !line.starts_with(['#', ';']) && *line != "---")
        };
        let first = lines().next()?;
        match first.trim_start().chars().next()? {
            '<' => Some(Self::Html),
            '[' if is_section(first) => Some(Self::Toml),
            '{' | '[' => Some(Self::Json),
            _ if is_yaml(first) => Some(Self::Yaml),
            _ => lines().any(has_two_labels).then_some(Self::Hcl),
        }
    }

    /// Returns the error message.
    pub const fn message(self) -> &'static str {
        match self {
            Self::Binary => "the file is binary; expected a configuration in Alloy syntax",
            Self::Html => "the file looks like HTML or XML; expected Alloy syntax",
            Self::Json => "the file looks like JSON; expected Alloy syntax",
            Self::Toml => "the file looks like TOML or INI; expected Alloy syntax",
            Self::Yaml => "the file looks like YAML; expected Alloy syntax",
            Self::Hcl => {
                "the file looks like Terraform HCL; expected Alloy syntax, in which a block has at most \
                 one label"
            }
        }
    }

    /// Returns the remedy, which is the conversion command if the format has one.
    pub fn help(self, text: &str) -> String {
        let help = match self {
            Self::Binary => "check that the path names the configuration, and save it as UTF-8",
            Self::Html => {
                "if the file was downloaded, use the URL of the raw file and check for an error page"
            }
            Self::Json => {
                "a configuration consists of blocks; to read targets from JSON, use `discovery.file`"
            }
            Self::Hcl => "a component is written `family.name \"label\" { … }`",
            Self::Toml | Self::Yaml => {
                "a configuration consists of blocks such as `family.name \"label\" { argument = value }`"
            }
        };
        self.conversion_command(text).unwrap_or_else(|| help.to_owned())
    }

    fn conversion_command(self, text: &str) -> Option<String> {
        if self != Self::Yaml {
            return None;
        }
        // Top-level keys of the formats: https://grafana.com/docs/alloy/latest/reference/cli/convert/
        let has_any_key = |keys: &[&str]| {
            text.lines().any(|line| {
                keys.iter().any(|key| line.strip_prefix(key).is_some_and(|rest| rest.starts_with(':')))
            })
        };
        let format = match () {
            () if has_any_key(&["receivers", "exporters", "service"]) => "otelcol",
            () if has_any_key(&["metrics", "logs", "traces", "integrations"]) => "static",
            () if has_any_key(&["clients", "positions"]) => "promtail",
            () if has_any_key(&["scrape_configs", "remote_write", "global"]) => "prometheus",
            () => return None,
        };
        Some(format!("convert it: `collector convert --source-format={format} --output=config.alloy FILE`"))
    }
}

/// `[section]`, `[[section]]`
fn is_section(line: &str) -> bool {
    let inner = line
        .trim()
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'))
        .map(|inner| inner.trim_matches(['[', ']']));
    inner.is_some_and(|name| name.starts_with(char::is_alphabetic) && !name.contains([',', '{']))
}

/// `key:`, `key: value`, `- item`
fn is_yaml(line: &str) -> bool {
    let key = line
        .split_once(':')
        .filter(|(_, rest)| rest.is_empty() || rest.starts_with([' ', '\t']))
        .map(|(key, _)| key);
    line.starts_with("- ") || key.is_some_and(|key| !key.is_empty() && !key.contains(['{', '=', '(', '/']))
}

/// `resource "a" "b" {`
fn has_two_labels(line: &str) -> bool {
    let parts: Vec<&str> = line.split('"').collect();
    matches!(parts.as_slice(), [name, _, between, _, brace] if between.trim().is_empty() && !between.is_empty() && brace.trim() == "{" && !name.contains('='))
}

#[cfg(test)]
mod tests {
    use super::ForeignFormat;

    #[test]
    fn detects_format_from_first_lines() {
        for (text, kind) in [
            ("# Ansible\n---\nglobal:\n  scrape_interval: 15s\n", ForeignFormat::Yaml),
            ("- job_name: a\n", ForeignFormat::Yaml),
            ("\u{feff}{\"a\": 1}", ForeignFormat::Json),
            ("[\n  {\"targets\": []}\n]", ForeignFormat::Json),
            ("[[inputs.cpu]]\n  percpu = true\n", ForeignFormat::Toml),
            ("[Service]\nExecStart=x\n", ForeignFormat::Toml),
            ("<!DOCTYPE html>", ForeignFormat::Html),
            ("resource \"aws_instance\" \"web\" {\n}", ForeignFormat::Hcl),
            ("\u{1}\0\0", ForeignFormat::Binary),
        ] {
            assert_eq!(ForeignFormat::detect(text), Some(kind), "{text:?}");
        }
    }

    #[test]
    fn invalid_configuration_is_not_a_foreign_format() {
        for text in [
            "",
            "prometheus.scrape \"a\" {\n  targets = [\n}",
            "a = 1 :",
            "// note: none\nlogging {",
            "logging { level: \"info\" }",
        ] {
            assert_eq!(ForeignFormat::detect(text), None, "{text:?}");
        }
    }

    #[test]
    fn yaml_help_suggests_convert_command() {
        let help = |text| ForeignFormat::Yaml.conversion_command(text).unwrap_or_default();
        assert!(help("global:\nscrape_configs:\n").contains("--source-format=prometheus"));
        assert!(help("server:\nmetrics:\n  global:\n").contains("--source-format=static"));
        assert!(help("receivers:\n").contains("--source-format=otelcol"));
        assert!(help("clients:\nscrape_configs:\n").contains("--source-format=promtail"));
        assert_eq!(help("a: b"), "");
    }
}
