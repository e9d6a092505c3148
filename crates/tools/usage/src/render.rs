//! Prints a plan as components. The rules name what they remove, so that new metrics and labels pass.

use std::collections::BTreeMap;

use model::labels::hash_pairs;
use syntax::quoted;

use crate::analysis::one_line;
use crate::plan::{Aggregation, Plan, ReducedMetric};

/// The number of metrics in one rule. Each rule costs time for each new series, and long lines are hard to
/// review.
const METRICS_PER_RULE: usize = 50;
/// Prefixes with fewer metrics share their rules.
const MIN_METRICS_PER_PREFIX: usize = 10;

impl Plan {
    /// Returns the components, to be placed directly before the `prometheus.remote_write`.
    #[must_use]
    pub fn render(&self) -> String {
        // Within a module, the component has no path.
        let writer = one_line(self.component.rsplit('/').next().unwrap_or_default());
        let aggregate = self.render_aggregate(&writer);
        let next = if aggregate.is_empty() { &writer } else { "prometheus.aggregate.usage" };

        let mut text = format!(
            "// Replace {writer}.receiver with prometheus.relabel.usage.receiver in the other components.\n\
             prometheus.relabel \"usage\" {{\nforward_to = [{next}.receiver]\n"
        );

        for metrics in group_by_prefix(&Vec::from_iter(&self.dropped_metrics), 1) {
            let series: u64 = metrics.iter().map(|(_, series)| **series).sum();
            text += &format!("\n// No query uses these metrics. {series} of their series are being sent.\n");
            text += &drop_rule("\"__name__\"", &alternatives(metrics.iter().map(|(name, _)| *name)));
        }

        for (name, metric) in
            self.reduced_metrics.iter().filter(|(_, metric)| !metric.dropped_values.is_empty())
        {
            text += &format!("\n{}", comment(name, metric.savings.by_value, metric));
            for (label, values) in &metric.dropped_values {
                let pattern = format!("{};({})", alternatives([name]), alternatives(values));
                text += &drop_rule(&format!("\"__name__\", {}", quoted(label)), &pattern);
            }
        }

        text += &format!("}}\n{aggregate}");
        syntax::format("usage.alloy", &text).unwrap_or(text)
    }

    fn render_aggregate(&self, writer: &str) -> String {
        let mut by_rule: BTreeMap<&Aggregation, Vec<(&String, &ReducedMetric)>> = BTreeMap::new();
        for (name, metric) in &self.reduced_metrics {
            if let Some(aggregation) = &metric.aggregation {
                by_rule.entry(aggregation).or_default().push((name, metric));
            }
        }
        if by_rule.is_empty() {
            return String::new();
        }

        let mut text = format!("\nprometheus.aggregate \"usage\" {{\nforward_to = [{writer}.receiver]\n");
        if let Some(delay) = &self.delay {
            text += &format!(
                "\n// Keep this 5s above the longest scrape_timeout of these metrics.\ndelay = \"{delay}\"\n"
            );
        }

        for (Aggregation { output, interval, without }, metrics) in by_rule {
            text.push('\n');
            text.extend(
                metrics.iter().map(|(name, metric)| comment(name, metric.savings.by_aggregation, metric)),
            );

            let names = quoted(&alternatives(metrics.iter().map(|(name, _)| *name)));
            let selector = quoted(&format!("{{__name__=~{names}}}"));
            let without = without.iter().map(|label| quoted(label)).collect::<Vec<_>>().join(", ");
            text += &format!(
                "rule {{\nmatch = {selector}\nwithout = [{without}]\ninterval = \"{interval}\"\n\
                 outputs = [\"{}\"]\nkeep_metric_names = true\n}}\n",
                output.name()
            );
        }
        text + "}\n"
    }
}

/// A dropped metric and the number of its series.
type DroppedMetric<'a> = (&'a String, &'a u64);

/// Divides sorted metrics into rules by the first `words` of their names, and further where a rule would be
/// too long. Keeping another metric then changes only the rules for its prefix.
fn group_by_prefix<'a>(metrics: &[DroppedMetric<'a>], words: usize) -> Vec<Vec<DroppedMetric<'a>>> {
    if metrics.len() <= METRICS_PER_RULE {
        return Vec::from_iter((!metrics.is_empty()).then(|| metrics.to_vec()));
    }

    let mut rules = Vec::new();
    let mut remainder = Vec::new();
    for group in
        metrics.chunk_by(|(left, _), (right, _)| left.split('_').take(words).eq(right.split('_').take(words)))
    {
        if group.len() < MIN_METRICS_PER_PREFIX {
            remainder.extend_from_slice(group);
        } else {
            rules.extend(group_by_prefix(group, words + 1));
        }
    }

    // The names themselves determine where these rules end, so that a removal does not shift the later ones.
    let is_boundary = |(name, _): &DroppedMetric<'_>| {
        hash_pairs([(name.as_str(), "")].into_iter()).is_multiple_of(METRICS_PER_RULE as u64)
    };
    let parts = remainder.split_inclusive(is_boundary).flat_map(|part| part.chunks(METRICS_PER_RULE));
    rules.extend(parts.map(<[_]>::to_vec));
    rules
}

fn comment(name: &str, saved: u64, metric: &ReducedMetric) -> String {
    let Some(first) = metric.used_by.first() else {
        return format!("// Already in effect for {}.\n", one_line(name));
    };
    let others = match metric.used_by.len() {
        0 | 1 => String::new(),
        count => format!(" and {} more", count - 1),
    };

    let text =
        format!("Saves {saved} of the {} series of {name}. Used by {first}{others}.", metric.savings.series);
    format!("// {}\n", one_line(&text))
}

fn drop_rule(source_labels: &str, pattern: &str) -> String {
    format!(
        "rule {{\nsource_labels = [{source_labels}]\nregex = {}\naction = \"drop\"\n}}\n",
        quoted(pattern)
    )
}

fn alternatives<'a>(literals: impl IntoIterator<Item = &'a String>) -> String {
    literals.into_iter().map(|literal| regex::escape(literal)).collect::<Vec<_>>().join("|")
}
