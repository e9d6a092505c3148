//! Tests that family metadata is learned with the series, stored in their chunks and replaced on change.

use std::collections::BTreeMap;

use model::MetricType;
use proptest::prelude::*;

use super::*;

fn target_with_metadata() -> Target {
    Target::new(Rules { honor_metadata: true, ..Rules::default() })
}

/// Formats each series as `name: family type "help"`, or only its name if it has no metadata.
fn metadata_lines(target: &Target) -> Vec<String> {
    let describe = |series: model::SeriesRef<'_>| match series.metadata() {
        None => series.metric_name().to_owned(),
        Some(metadata) => {
            format!("{}: {} {:?} {:?}", series.metric_name(), metadata.family, metadata.kind, metadata.help)
        }
    };
    target.series.layout().iter().map(describe).collect()
}

#[test]
fn series_get_family_metadata() {
    let mut target = target_with_metadata();
    target.scrape(
        "x 1\n# HELP a Help \\\\ a.\n# TYPE a counter\na_total 1\na_created 2\n# TYPE h histogram\nh_bucket{le=\"1\"} 0\nh_sum 0\n",
    );
    let expected = [
        "x",
        "a_total: a Counter \"Help \\\\ a.\"",
        "a_created",
        "h_bucket: h Histogram \"\"",
        "h_sum: h Histogram \"\"",
    ];
    assert_eq!(metadata_lines(&target), expected);
}

#[test]
fn metadata_is_dropped_without_honor_metadata() {
    let mut target = Target::new(Rules::default());
    for _ in 0..2 {
        target.scrape("# HELP a Help.\n# TYPE a gauge\na 1\n");
        assert_eq!(metadata_lines(&target), ["a"]);
    }
}

const BODY: &str =
    "# HELP a Help a.\n# TYPE a gauge\na{x=\"1\"} 1\na{x=\"2\"} 2\n# HELP b Help b.\n# TYPE b counter\nb 3\n";

#[test]
fn unchanged_metadata_keeps_layout() {
    let mut target = target_with_metadata();
    let first = target.scrape(BODY);
    for _ in 0..4 {
        assert!(Arc::ptr_eq(&first.batches[0].layout, &target.scrape(BODY).batches[0].layout));
    }
    assert!(target.series.heap_bytes() > 0 && target.scratch.columns.families.changed.is_empty());
}

#[test]
fn changed_metadata_replaces_only_affected_chunks() {
    let mut target = target_with_metadata();
    let body = |help: &str| {
        let series: String = (0..1000).map(|n| format!("a{{x=\"{n}\"}} {n}\n")).collect();
        format!("# HELP a Help a.\n# TYPE a gauge\n{series}# HELP b {help}\n# TYPE b gauge\nb 3\n")
    };
    let first = target.scrape(&body("Old.")).batches.remove(0);
    // Covers both a cached and a parsed old text.
    for (rounds, help) in [(0, "New."), (3, "Newer."), (3, "New.")] {
        (0..rounds).for_each(|_| {
            drop(target.scrape(&body(metadata_lines(&target)[1000].rsplit('"').nth(1).unwrap())))
        });
        let scraped = target.scrape(&body(help));
        assert_eq!(
            (scraped.counts.added, scraped.batches.len()),
            (0, 1),
            "no series is added or marked stale"
        );
        let layout = &scraped.batches[0].layout;
        assert!(Arc::ptr_eq(&layout.chunks()[0], &first.layout.chunks()[0]));
        assert!(!Arc::ptr_eq(&layout.chunks()[1], &first.layout.chunks()[1]));
        assert_eq!(
            metadata_lines(&target)[999..],
            ["a: a Gauge \"Help a.\"".to_owned(), format!("b: b Gauge {help:?}")]
        );
        assert_eq!(scraped.batches[0].values[..], first.values[..]);
    }
}

#[test]
fn reverted_help_text_is_detected() {
    let mut target = target_with_metadata();
    (0..3).for_each(|_| drop(target.scrape(BODY)));
    target.scrape(&BODY.replace("Help b.", "Other."));
    assert_eq!(metadata_lines(&target)[2], "b: b Counter \"Other.\"");
    target.scrape(BODY);
    assert_eq!(metadata_lines(&target)[2], "b: b Counter \"Help b.\"");
}

#[test]
fn chunked_comments_form_one_metadata_block() {
    let mut target = target_with_metadata();
    (0..3).for_each(|_| drop(target.scrape("# TYPE a counter\na 1\n")));
    // In two pieces: the first ends in the HELP line, and the second begins with a line that is known.
    target.scrape("# HELP a 12345678901234567890123456789.\n# TYPE a counter\na 1\n");
    assert_eq!(metadata_lines(&target), ["a: a Counter \"12345678901234567890123456789.\""]);
}

#[test]
fn type_separated_from_cached_help_is_kept() {
    let mut target = target_with_metadata();
    (0..2).for_each(|_| drop(target.scrape("# HELP b Help b.\nb 1\n# HELP c Help c.\nc 1\n")));
    target.scrape("# TYPE b gauge\na 1\n# HELP b Help b.\nb 1\n");
    assert_eq!(metadata_lines(&target), ["a", "b: b Gauge \"Help b.\""]);
}

#[test]
fn lone_help_does_not_restore_earlier_type() {
    let mut target = target_with_metadata();
    (0..2).for_each(|_| drop(target.scrape("# TYPE b gauge\na 1\n# HELP b Help b.\nb 1\n")));
    target.scrape("a 1\n# HELP b Help b.\nb 1\n");
    assert_eq!(metadata_lines(&target), ["a", "b: b Unknown \"Help b.\""]);
}

#[test]
fn failed_scrape_keeps_metadata() {
    let mut target = target_with_metadata();
    (0..3).for_each(|_| drop(target.scrape(BODY)));
    let before = metadata_lines(&target);
    target.scrape_failing(&(BODY.replace("Help a.", "Other.") + "!\n"));
    assert_eq!(metadata_lines(&target), before);
}

#[test]
fn new_series_after_cached_comments_get_metadata() {
    let mut target = target_with_metadata();
    (0..3).for_each(|_| drop(target.scrape(BODY)));
    target.scrape(&BODY.replace("a{x=\"1\"} 1\n", "a{x=\"0\"} 0\na{x=\"1\"} 1\nother 1\n"));
    let a = "a: a Gauge \"Help a.\"";
    assert_eq!(metadata_lines(&target), [a, a, "other", a, "b: b Counter \"Help b.\""]);
}

#[test]
fn empty_family_does_not_apply_to_neighbors() {
    let mut target = target_with_metadata();
    let body = "# TYPE h histogram\nb 1\n# TYPE c gauge\nc 1\n";
    (0..4).for_each(|_| drop(target.scrape(body)));
    assert_eq!(metadata_lines(&target), ["b", "c: c Gauge \"\""]);
    target.scrape("# TYPE h histogram\nh_sum 1\nb 1\n# TYPE c gauge\nc 1\n");
    assert_eq!(metadata_lines(&target), ["h_sum: h Histogram \"\"", "b", "c: c Gauge \"\""]);
}

#[test]
fn reordered_series_keep_metadata() {
    let mut target = target_with_metadata();
    let family = |n: usize, help: &str| {
        format!("# HELP m{n} {help}\n# TYPE m{n} gauge\nm{n}{{x=\"1\"}} 1\nm{n}{{x=\"2\"}} 2\n")
    };
    let mut families: Vec<String> = (0..50).map(|n| family(n, &format!("Help {n}."))).collect();
    target.scrape(&families.concat());
    let before = metadata_lines(&target);
    for _ in 0..3 {
        families.rotate_left(17);
        families.reverse();
        target.scrape(&families.concat());
        assert_eq!(metadata_lines(&target), before);
    }
    let seventh = families.iter().position(|text| text.contains("m7 ")).unwrap();
    families[seventh] = family(7, "New.");
    let layout = target.scrape(&families.concat()).batches[0].layout.clone();
    let changed: Vec<String> =
        metadata_lines(&target).into_iter().filter(|line| !before.contains(line)).collect();
    assert_eq!(changed, ["m7: m7 Gauge \"New.\"", "m7: m7 Gauge \"New.\""]);
    assert!(Arc::ptr_eq(&layout, &target.scrape(&families.concat()).batches[0].layout));
}

#[test]
fn type_change_does_not_relabel_known_series() {
    let mut target = Target::new(Rules { type_and_unit_labels: true, ..Rules::default() });
    let body = "a 1\n# TYPE b counter\nb 2\n";
    for round in 1..4 {
        let expected = [format!("a @{round}000 1"), format!("b __type__=counter @{round}000 2")];
        assert_eq!(lines(&target.scrape(body).batches), expected);
    }
    assert_eq!(metadata_lines(&target), ["a", "b"], "type labels do not enable metadata");
    // This matches Prometheus, whose cache is keyed by the series text.
    assert_eq!(lines(&target.scrape("a 1\n# TYPE b gauge\nb 2\n").batches)[1], "b __type__=counter @4000 2");
    let labels = lines(&target.scrape("a 1\n# TYPE b gauge\nb 2\nc 3\n").batches);
    assert_eq!(labels[2], "c __type__=gauge @5000 3", "the last type applies regardless of its family");
}

/// One line of a body.
#[derive(Debug, Clone)]
enum Line {
    Help(u8, u8),
    Type(u8, bool),
    Series(u8),
}

/// The metadata of a family: its name, type and help.
type FamilyMetadata = (u8, MetricType, String);

/// Returns the metadata that each series should have after a body.
fn expected_metadata(
    cached_metadata: &BTreeMap<u8, Option<FamilyMetadata>>,
    body: &[Line],
) -> BTreeMap<u8, Option<FamilyMetadata>> {
    let (mut metadata, mut after): (Option<FamilyMetadata>, BTreeMap<u8, Option<FamilyMetadata>>) =
        (None, BTreeMap::new());
    let metadata_of = |metadata: Option<FamilyMetadata>, family: u8| {
        metadata.filter(|metadata| metadata.0 == family).unwrap_or((
            family,
            MetricType::Unknown,
            String::new(),
        ))
    };
    for line in body {
        match line {
            Line::Help(family, help) => {
                metadata = Some((*family, metadata_of(metadata, *family).1, format!("Help {help}")))
            }
            Line::Type(family, counter) => {
                let kind = if *counter { MetricType::Counter } else { MetricType::Gauge };
                metadata = Some((*family, kind, metadata_of(metadata, *family).2));
            }
            Line::Series(name) => {
                let updated = metadata.clone().filter(|metadata| metadata.0 == *name);
                after.insert(*name, updated.or_else(|| cached_metadata.get(name).cloned().flatten()));
            }
        }
    }
    after
}

fn text(body: &[Line]) -> String {
    let line = |line: &Line| match line {
        Line::Help(family, help) => format!("# HELP s{family} Help {help}\n"),
        Line::Type(family, counter) => {
            format!("# TYPE s{family} {}\n", if *counter { "counter" } else { "gauge" })
        }
        Line::Series(name) => format!("s{name} 1\n"),
    };
    body.iter().map(line).collect()
}

fn body() -> impl Strategy<Value = Vec<Line>> {
    let line = prop_oneof![
        (0_u8..12, 0_u8..3).prop_map(|(family, help)| Line::Help(family, help)),
        (0_u8..12, any::<bool>()).prop_map(|(family, counter)| Line::Type(family, counter)),
    ];
    // Families are mostly ordered, with a few lines before their series, so that many runs stay cached
    // between scrapes.
    let family = (0_u8..12, prop::collection::vec(line, 0..2), 0_u8..4);
    prop::collection::vec(family, 0..9).prop_map(|families| {
        let mut names = std::collections::BTreeSet::new();
        let mut lines = Vec::new();
        for (name, before, help) in families {
            if names.insert(name) {
                lines.extend(
                    [Line::Help(name, help / 2), Line::Type(name, true)].into_iter().take(usize::from(help)),
                );
                lines.extend(before);
                lines.push(Line::Series(name));
            }
        }
        lines
    })
}

proptest! {
    #[test]
    fn metadata_matches_reference_model(
        bodies in prop::collection::vec(body(), 1..4),
        order in prop::collection::vec(0_usize..4, 1..12),
    ) {
        let mut target = target_with_metadata();
        let mut cached_metadata = BTreeMap::new();
        for index in order {
            let body = &bodies[index % bodies.len()];
            cached_metadata = expected_metadata(&cached_metadata, body);
            target.scrape(&text(body));
            let actual: BTreeMap<u8, Option<FamilyMetadata>> = target.series.layout().iter().map(|series| {
                let name = series.metric_name()[1..].parse().unwrap();
                (name, series.metadata().map(|metadata| (metadata.family[1..].parse().unwrap(), metadata.kind, metadata.help.to_string())))
            }).collect();
            prop_assert_eq!(&actual, &cached_metadata, "{}", text(body));
        }
    }
}
