//! Random edits of a configuration, of the kinds that users make.

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use sandbox::edit::Edits;
use syntax::ast::{Block, Body};

const TARGET_RULES: [&str; 9] = [
    "source_labels = [\"__meta_kubernetes_namespace\"]\nregex = \"ads\"\naction = \"drop\"",
    "source_labels = [\"__meta_kubernetes_pod_name\"]\nregex = \"pod-[0-2]\"\naction = \"keep\"",
    "source_labels = [\"__meta_kubernetes_pod_label_app_kubernetes_io_name\"]\ntarget_label = \"app\"",
    "source_labels = [\"__meta_kubernetes_pod_name\"]\ntarget_label = \"instance\"",
    "source_labels = [\"__meta_kubernetes_pod_name\"]\nmodulus = 2\ntarget_label = \"shard\"\naction = \"hashmod\"",
    "source_labels = [\"pod\"]\nregex = \"pod-1\"\nreplacement = \"/other\"\ntarget_label = \"__metrics_path__\"",
    "regex = \"namespace\"\naction = \"labeldrop\"",
    "regex = \"__meta_kubernetes_pod_label_(.+)\"\naction = \"labelmap\"",
    "replacement = \"target\"\ntarget_label = \"code\"",
];

const SERIES_RULES: [&str; 8] = [
    "source_labels = [\"__name__\"]\nregex = \"go_.*|scrape_duration_seconds\"\naction = \"drop\"",
    "source_labels = [\"code\"]\nregex = \"5..\"\naction = \"drop\"",
    "source_labels = [\"namespace\"]\nregex = \"shop\"\naction = \"keep\"",
    "regex = \"route\"\naction = \"labeldrop\"",
    "regex = \"pod|instance\"\naction = \"labeldrop\"",
    "source_labels = [\"__name__\"]\nregex = \"reference_(.+)\"\nreplacement = \"reference_new_$1\"\ntarget_label = \"__name__\"",
    "source_labels = [\"route\"]\ntarget_label = \"path\"\naction = \"uppercase\"",
    "source_labels = [\"cluster\", \"namespace\"]\ntarget_label = \"scope\"",
];

/// Returns the blocks with one of these names, at any depth.
pub fn blocks<'a>(body: &'a Body, names: &[&str]) -> Vec<&'a Block> {
    let of_block = |block: &'a Block| {
        let own = names.contains(&block.full_name().as_str()).then_some(block);
        own.into_iter().chain(blocks(&block.body, names))
    };
    body.blocks().flat_map(of_block).collect()
}

/// Makes one edit, if the configuration has a place for the kind that is drawn. The result can be invalid.
pub fn edit(text: &str, second_url: &str, random: &mut StdRng) -> Option<String> {
    let (file, _) = syntax::parse("config.alloy", text);
    let (kind, number) = (random.random_range(0..24), random.random_range(0..1000_usize));
    let (target_rule, series_rule) = (TARGET_RULES.choose(random)?, SERIES_RULES.choose(random)?);
    let mut pick = |names: &[&str]| blocks(&file.body, names).choose(random).copied();
    let rules = ["rule", "metric_relabel_config", "write_relabel_config"];

    let mut edits = Edits::default();
    let mut append = |block: &Block, statement: String| {
        let end = block.body.span.range().end - 1;
        edits.replace(end..end, format!("\n{statement}\n"));
    };
    match kind {
        0..=3 => append(pick(&["discovery.relabel"])?, format!("rule {{\n{target_rule}\n}}")),
        4..=5 => append(pick(&["prometheus.relabel"])?, format!("rule {{\n{series_rule}\n}}")),
        6..=7 => {
            append(pick(&["prometheus.scrape"])?, format!("metric_relabel_config {{\n{series_rule}\n}}"))
        }
        8..=9 => append(pick(&["endpoint"])?, format!("write_relabel_config {{\n{series_rule}\n}}")),
        10 if !text.contains(second_url) => append(
            pick(&["prometheus.remote_write"])?,
            format!("endpoint {{\nurl = {second_url:?}\n{QUEUE}\n}}"),
        ),
        11 => append(
            pick(&["endpoint"])?,
            format!(
                "tenant {{\nlabel = \"namespace\"\ndefault = \"other\"\ndrop_label = {}\n}}",
                number % 2 == 0
            ),
        ),
        12 if !text.contains("X-Scope") => {
            edits.set(pick(&["endpoint"])?, "headers", "{\"X-Scope-OrgID\" = \"team\"}")
        }
        13..=14 => edits.replace(pick(&rules)?.span().range(), ""),
        15..=16 => {
            // A letter is added to the expression or to the last source label.
            let rule = pick(&rules)?;
            let value = &rule.body.attribute(["regex", "source_labels"][number % 2])?.value;
            let end = value.span.range().start + text[value.span.range()].rfind('"')?;
            edits.replace(end..end, "x");
        }
        17 => {
            let [first, second] = [pick(&["rule"])?, pick(&["rule"])?].map(|rule| rule.span().range());
            edits.replace(first.clone(), &text[second.clone()]);
            edits.replace(second, &text[first]);
        }
        18 => edits.set(
            pick(&["prometheus.remote_write"])?,
            "external_labels",
            ["{cluster = \"b\"}", "{namespace = \"all\", zone = \"z\"}"][number % 2],
        ),
        19..=20 => {
            let settings = [
                ("job_name", "\"renamed\""),
                ("honor_labels", "true"),
                ("sample_limit", "4"),
                ("metrics_path", "\"/m\""),
                ("extra_metrics", "true"),
            ];
            let (name, value) = settings[number % settings.len()];
            edits.set(pick(&["prometheus.scrape"])?, name, value);
        }
        21 => {
            let block = pick(&[
                "discovery.kubernetes",
                "discovery.relabel",
                "prometheus.scrape",
                "prometheus.remote_write",
            ])?;
            let (name, label) = (block.full_name(), block.label()?);
            let text = text.replace(&format!("{name} \"{label}\""), &format!("{name} \"{label}2\""));
            return Some(text.replace(&format!("{name}.{label}."), &format!("{name}.{label}2.")));
        }
        22 => {
            let scrape = pick(&["prometheus.scrape"])?;
            let copy = text[scrape.span().range()].replacen(
                &format!("\"{}\"", scrape.label()?),
                &format!("\"copy{number}\""),
                1,
            );
            edits.insert_before(scrape, &copy.replace("job_name", "// job_name"));
        }
        23 if !text.contains("namespaces") => {
            append(pick(&["discovery.kubernetes"])?, "namespaces {\nnames = [\"shop\"]\n}".to_owned())
        }
        _ => return None,
    }
    Some(edits.apply(text)).filter(|edited| edited != text)
}

const QUEUE: &str = "queue_config {\nbatch_send_deadline = \"50ms\"\n}";

/// Makes a configuration use the mock API server and short intervals, and removes the scrape of the
/// collector's own metrics, whose series vary.
pub fn adapt(text: &str, api: &str) -> String {
    let (file, _) = syntax::parse("config.alloy", text);
    let mut edits = Edits::default();

    for discovery in blocks(&file.body, &["discovery.kubernetes"]) {
        edits.remove(discovery, |name| name == "kubeconfig_file");
        edits.set(discovery, "api_server", &format!("{api:?}"));
    }
    for scrape in blocks(&file.body, &["prometheus.scrape"]) {
        if scrape.label() == Some("self") {
            edits.replace(scrape.span().range(), "");
        } else if scrape.body.attribute("scrape_interval").is_none() {
            edits.insert(scrape, "scrape_interval = \"1s\"\nscrape_timeout = \"1s\"");
        }
    }
    for writer in blocks(&file.body, &["prometheus.remote_write"]) {
        blocks(&writer.body, &["endpoint"]).into_iter().for_each(|endpoint| edits.insert(endpoint, QUEUE));
    }
    edits.apply(text)
}
