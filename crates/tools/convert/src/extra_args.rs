//! Parses `--extra-args`: the source program's flags that affect the meaning of its configuration.

use super::Report;

/// The recognized flags.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExtraArgs {
    /// `-config.expand-env`
    pub expand_env: bool,
    /// `-enable-features=integrations-next`
    pub has_next_integrations: bool,
}

impl ExtraArgs {
    /// Parses flags as Go does: one or two dashes, with the value after `=` or a space.
    pub fn parse(flags: &str, report: &mut Report) -> Self {
        let mut extra = Self::default();
        let mut words = flags.split_whitespace().peekable();
        while let Some(word) = words.next() {
            let (name, value) = match word.split_once('=') {
                Some((name, value)) => (name, Some(value)),
                None => (word, words.next_if(|next| !next.starts_with('-'))),
            };
            match name.trim_start_matches('-') {
                "config.expand-env" => extra.expand_env = !matches!(value, Some("false" | "0")),
                "enable-features" => {
                    let mut features = value.unwrap_or_default().split(',');
                    extra.has_next_integrations |= features.any(|feature| feature == "integrations-next");
                }
                // Its value may be a secret.
                _ => report.warn(&format!("--extra-args: {name} is ignored: see `collector run --help`")),
            }
        }
        extra
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_all_flag_spellings_and_reports_unknown_flags() {
        let both = ExtraArgs { expand_env: true, has_next_integrations: true };
        let mut report = Report::new(crate::catalog::test_families());
        for (flags, expected) in [
            ("-enable-features integrations-next -config.expand-env", both),
            ("--config.expand-env=true --enable-features=a,integrations-next", both),
            ("-config.expand-env=false -client.url http://me:pw@l", ExtraArgs::default()),
        ] {
            assert_eq!(ExtraArgs::parse(flags, &mut report), expected, "{flags}");
        }
        assert_eq!(
            report.lines,
            ["(Warning) --extra-args: -client.url is ignored: see `collector run --help`"]
        );
    }
}
