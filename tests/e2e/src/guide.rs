//! Reads code blocks from the documentation, so that scenarios run the procedures as written.

use anyhow::{Result, bail};

use crate::repository;

const GUIDE: &str = "docs/get-started/kubernetes.md";
const CHART: &str = "docs/reference/chart.md";
const MIGRATION: &str = "docs/migrate/alloy.md";
const OPERATOR: &str = "docs/migrate/prometheus.md";

/// A fenced code block, identified by its file and by text that occurs in no other block of that file.
#[derive(Clone, Copy)]
pub struct CodeBlock(&'static str, &'static str);

pub const VALUES: CodeBlock = CodeBlock(GUIDE, "# values.yaml");
pub const INSTALL: CodeBlock = CodeBlock(GUIDE, "helm install collector");
pub const UPGRADE: CodeBlock = CodeBlock(GUIDE, "--wait");
pub const VOLUME_VALUES: CodeBlock = CodeBlock(GUIDE, "volumeClaimTemplates:");
pub const ADD_VOLUMES: CodeBlock = CodeBlock(CHART, "--cascade=orphan");
pub const CREATE_KEY: CodeBlock = CodeBlock(GUIDE, "create secret generic collector-key");
pub const KEY_VALUES: CodeBlock = CodeBlock(GUIDE, "keySecret:");
pub const SET_KEYS: CodeBlock = CodeBlock(CHART, "set_keys()");
pub const CREATE_PASSWORD: CodeBlock = CodeBlock(GUIDE, "create secret generic collector-ui");
pub const PASSWORD_VALUES: CodeBlock = CodeBlock(GUIDE, "passwordSecret:");
pub const FORCE_CONFLICTS: CodeBlock = CodeBlock(CHART, "--force-conflicts");
pub const EXTERNAL_METRIC_VALUES: CodeBlock = CodeBlock(CHART, "type: External");
pub const ADAPTER_RULE: CodeBlock = CodeBlock(CHART, "externalRules:");
pub const PLAIN_MANIFESTS: CodeBlock = CodeBlock(CHART, "kubectl create namespace");
pub const REPLACEMENT_VALUES: CodeBlock = CodeBlock(MIGRATION, "# collector.yaml");
pub const PREVIEW_REPLACEMENT: CodeBlock = CodeBlock(MIGRATION, "helm template alloy");
pub const REPLACE_STATEFULSET: CodeBlock = CodeBlock(MIGRATION, "delete statefulset alloy");
pub const REPLACE_DAEMONSET: CodeBlock = CodeBlock(MIGRATION, "```sh\nhelm upgrade alloy");
pub const OPERATOR_CONFIG: CodeBlock = CodeBlock(OPERATOR, "// config.alloy");
pub const OPERATOR_VALUES: CodeBlock = CodeBlock(OPERATOR, "# values.yaml");
pub const OPERATOR_INSTALL: CodeBlock = CodeBlock(OPERATOR, "helm install collector");
pub const LOG_DAEMONSET_VALUES: CodeBlock = CodeBlock("docs/guides/logs.md", "type: daemonset");

impl CodeBlock {
    pub fn read(self) -> Result<String> {
        let Self(file, marker) = self;
        let mut blocks = blocks(file)?;
        blocks.retain(|block| block.contains(marker));
        let [block] = blocks.as_slice() else {
            bail!("{file} has {} code blocks that contain {marker:?}; expected one", blocks.len());
        };
        Ok(block.split_once('\n').map_or("", |(_, code)| code).to_owned())
    }
}

/// The code blocks of a Markdown file, each with its opening fence.
fn blocks(file: &str) -> Result<Vec<String>> {
    let text = std::fs::read_to_string(repository(file))?;
    Ok(text.split("\n```").skip(1).step_by(2).map(|block| format!("```{block}\n")).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A block that no scenario uses is dead code, which the build rejects.
    const TESTED_BLOCKS: [CodeBlock; 22] = [
        SET_KEYS,
        CREATE_PASSWORD,
        PASSWORD_VALUES,
        VALUES,
        INSTALL,
        UPGRADE,
        VOLUME_VALUES,
        ADD_VOLUMES,
        CREATE_KEY,
        KEY_VALUES,
        FORCE_CONFLICTS,
        EXTERNAL_METRIC_VALUES,
        ADAPTER_RULE,
        PLAIN_MANIFESTS,
        REPLACEMENT_VALUES,
        PREVIEW_REPLACEMENT,
        REPLACE_STATEFULSET,
        REPLACE_DAEMONSET,
        OPERATOR_CONFIG,
        OPERATOR_VALUES,
        OPERATOR_INSTALL,
        LOG_DAEMONSET_VALUES,
    ];

    #[test]
    fn every_tested_block_is_documented() {
        for block in TESTED_BLOCKS {
            assert!(!block.read().unwrap().is_empty());
        }
    }

    #[test]
    fn every_block_of_the_guide_is_tested() {
        for page in [GUIDE, CHART] {
            // Pushing the image requires a registry.
            for block in blocks(page).unwrap().iter().filter(|block| !block.contains("skopeo copy")) {
                let is_block = |CodeBlock(file, marker): &CodeBlock| *file == page && block.contains(*marker);
                let is_tested = TESTED_BLOCKS.iter().any(is_block);
                assert!(is_tested, "no end-to-end scenario uses this block of {page}:\n{block}");
            }
        }
    }
}
