//! Converts CloudWatch metric and label names to Prometheus names.

use std::collections::{BTreeMap, HashMap, HashSet};

use component::exporter::{Families, Kind, Metric, Points};

use super::jobs::Series;

/// Writes the series, skipping duplicates. Returns the number of duplicates.
pub(super) fn write_metrics(all_series: &[Series], snake_case: bool, out: &mut Families) -> u64 {
    let mut family_indexes = HashMap::new();
    let mut seen = HashSet::new();
    for series in all_series {
        let name = metric_name(&series.namespace, &series.metric, &series.statistic);
        let mut labels = BTreeMap::new();
        for (prefix, name, value) in &series.labels {
            let name = if prefix.is_empty() {
                name.clone()
            } else {
                format!("{prefix}_{}", label_name(name, snake_case))
            };
            if !value.is_empty() {
                labels.insert(name, value.clone());
            }
        }
        let family_index = *family_indexes.entry(name.clone()).or_insert_with(|| {
            out.family(name, "Metric imported from CloudWatch.", Kind::Gauge);
            out.0.len() - 1
        });
        if seen.insert((family_index, labels.clone(), series.time)) {
            let labels = labels.into_iter().map(|(name, value)| (name.into(), value)).collect();
            out.0[family_index].metrics.push(Metric {
                labels,
                timestamp: series.time,
                points: Points::Single(series.value),
            });
        }
    }
    (all_series.len() - seen.len()) as u64
}

/// `AWS/EC2`, `CPUUtilization`, `Average`: `aws_ec2_cpuutilization_average`.
fn metric_name(namespace: &str, name: &str, statistic: &str) -> String {
    let namespace = to_snake_case(&namespace.trim_start_matches('/').to_lowercase());
    let name = to_snake_case(name);
    // Strip a prefix that repeats the namespace, exactly as the reference exporter does.
    let mut skipped = 0;
    for part in namespace.split('_') {
        if name.get(skipped..).is_some_and(|rest| rest.starts_with(part)) {
            skipped = part.len();
        }
    }
    let rest = name.get(skipped..).unwrap_or_default();
    let rest = rest.strip_prefix('_').unwrap_or(rest);
    let prefix = if namespace.starts_with("aws") { "" } else { "aws_" };
    let statistic =
        if statistic.is_empty() { String::new() } else { format!("_{}", to_snake_case(statistic)) };
    format!("{prefix}{namespace}_{rest}{statistic}")
}

const SEPARATORS: &str = " ,\t/\\.-:=@<>()“";

/// Converts a name to snake case.
fn to_snake_case(text: &str) -> String {
    let (mut out, mut previous) = (String::new(), ' ');
    for character in text.chars() {
        match character {
            '%' => out.push_str("_percent"),
            character if SEPARATORS.contains(character) => out.push('_'),
            character => {
                if character.is_uppercase() && (previous.is_lowercase() || previous.is_numeric()) {
                    out.push('_');
                }
                out.extend(character.to_lowercase());
            }
        }
        previous = character;
    }
    out
}

fn label_name(name: &str, snake_case: bool) -> String {
    if snake_case {
        return model::labels::sanitized(&to_snake_case(name));
    }
    let replace_separator = |character: char| if SEPARATORS.contains(character) { '_' } else { character };
    model::labels::sanitized(
        &name.replace('%', "_percent").chars().map(replace_separator).collect::<String>(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metric_names_match_the_reference_exporter() {
        for (namespace, name, statistic, expected) in [
            ("AWS/EC2", "CPUUtilization", "Average", "aws_ec2_cpuutilization_average"),
            ("AWS/ElastiCache", "CPUUtilization", "p99.9", "aws_elasticache_cpuutilization_p99_9"),
            ("Shop", "Orders Open", "Sum", "aws_shop_orders_open_sum"),
            (
                "/aws/sagemaker/Endpoints",
                "MemoryUtilization",
                "Maximum",
                "aws_sagemaker_endpoints_memory_utilization_maximum",
            ),
            ("AWS/EC2", "info", "", "aws_ec2_info"),
            ("Glue", "glue.driver.jvm.heap.usage", "Average", "aws_glue_driver_jvm_heap_usage_average"),
        ] {
            assert_eq!(metric_name(namespace, name, statistic), expected);
        }
        assert_eq!(
            (label_name("Cluster Name", false), label_name("Cluster Größe+", true)),
            ("Cluster_Name".into(), "cluster_gr__e_".into())
        );
    }
}
