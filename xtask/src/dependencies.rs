//! Checks licences, banned crates and duplicate versions in `cargo metadata`. cargo-deny checks more, but
//! takes longer to build than the whole test suite. The release job checks advisories.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail};
use serde_json::Value;

use crate::run;

/// Licences that require only attribution when linked into an Apache-2.0 program.
const ALLOWED_LICENSES: &[&str] = &[
    "MIT",
    "MIT-0",
    "Apache-2.0",
    "Apache-2.0 WITH LLVM-exception",
    "BSD-2-Clause",
    "BSD-3-Clause",
    "ISC",
    "Zlib",
    "Unicode-3.0",
    "BSL-1.0",
    "CC0-1.0",
    "Unlicense",
    "bzip2-1.0.6", // BSD terms plus a clause on modified versions
    "0BSD",
    "CDLA-Permissive-2.0",
];

/// Banned crates, each with the reason.
const BANNED: &[(&str, &str)] = &[
    ("aws-lc-rs", "two TLS providers make rustls panic at first use; use ring"),
    ("openssl-sys", "use rustls with ring for TLS"),
    ("native-tls", "use rustls with ring for TLS"),
    ("serde_yaml", "unmaintained; use serde-saphyr"),
    ("icu_normalizer", "slow to build; run `cargo update -p idna_adapter --precise 1.1.0`"),
    ("serde_yml", "RUSTSEC-2025-0068"),
];

/// Crates that must appear in only one version, because two copies would be incompatible.
const SINGLE_VERSION_CRATES: &[&str] = &[
    "hyper",
    "h2",
    "http",
    "http-body",
    "tokio",
    "rustls",
    "prost",
    "bytes",
    "tracing",
    "prometheus",
    "regex",
    "ring",
];

/// Checks every package of the lock file.
///
/// # Errors
/// Lists every finding.
pub fn check() -> Result<()> {
    let metadata: Value = serde_json::from_str(&run::output(run::cargo().args([
        "metadata",
        "--format-version",
        "1",
        "--locked",
    ]))?)?;
    let packages = metadata["packages"].as_array().context("cargo metadata lists no packages")?;
    let mut violations = Vec::new();
    let mut versions: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for package in packages {
        let name = package["name"].as_str().unwrap_or_default();
        versions.entry(name).or_default().push(package["version"].as_str().unwrap_or_default());
        if let Some((_, reason)) = BANNED.iter().find(|(banned, _)| *banned == name) {
            violations.push(format!("{name} is banned: {reason}"));
        }
        let license = package["license"].as_str().unwrap_or("(unspecified)");
        if !is_allowed(license) {
            violations.push(format!("{name}: license {license} is not allowed"));
        }
    }
    for name in SINGLE_VERSION_CRATES {
        if let Some(found_versions) = versions.get(name).filter(|versions| versions.len() > 1) {
            violations.push(format!(
                "{name} is present in {} versions: {}",
                found_versions.len(),
                found_versions.join(", ")
            ));
        }
    }
    if violations.is_empty() {
        return Ok(());
    }
    bail!("dependency policy violations (docs/development/dependencies.md):\n  {}", violations.join("\n  "))
}

/// Returns whether the allowed licences satisfy an SPDX expression. `AND` requires all operands; `OR` and `/`
/// require one.
fn is_allowed(expression: &str) -> bool {
    let expression = expression.replace(['(', ')'], "").replace('/', " OR ");
    expression
        .split(" AND ")
        .all(|part| part.split(" OR ").any(|license| ALLOWED_LICENSES.contains(&license.trim())))
}

#[cfg(test)]
mod checks {
    use super::*;

    #[test]
    fn license_expression_needs_an_allowed_license_per_operand() {
        assert!(is_allowed("MIT OR Apache-2.0"));
        assert!(is_allowed("MIT/Apache-2.0"));
        assert!(is_allowed("GPL-3.0 OR MIT"));
        assert!(is_allowed("(MIT OR Apache-2.0) AND Unicode-3.0"));
        assert!(!is_allowed("MPL-2.0"));
        assert!(!is_allowed("MIT AND GPL-3.0"));
    }
}
