//! Rules for the labels of series.

use model::relabel::{self, Action, Config};

use super::*;

fn rules(configs: Vec<Config>) -> Rules {
    Rules { relabeling: relabel::Rules::new(configs).unwrap(), ..Rules::default() }
}

fn filter(action: Action, label: &str, regex: &str) -> Config {
    Config { source_labels: vec![label.to_owned()], regex: regex.to_owned(), action, ..Config::default() }
}

#[test]
fn relabeling_applies_on_every_scrape() {
    let mut target = Target::new(rules(vec![
        filter(Action::Drop, "__name__", "go_.*"),
        Config { regex: "pod".to_owned(), action: Action::LabelDrop, ..Config::default() },
    ]));
    for round in 1..4 {
        let scraped = target.scrape("go_a 1\nx{pod=\"p\"} 1\ngo_b 1\ny 2\n");
        assert_eq!(lines(&scraped.batches), [format!("x @{round}000 1"), format!("y @{round}000 2")]);
        assert_eq!(
            (scraped.counts.scraped, scraped.counts.relabel_dropped, scraped.counts.accepted),
            (4, 2, 2)
        );
        assert!(scraped.dropped_samples.is_none());
    }
    let scraped = target.scrape("go_a 1\nx{pod=\"p\"} 1\nnew 1\ngo_b 1\ny 2\n");
    assert_eq!(lines(&scraped.batches), ["x @4000 1", "new @4000 1", "y @4000 2"]);
    assert_eq!(scraped.counts.relabel_dropped, 2);
}

#[test]
fn limits_apply_after_relabeling() {
    let keep = vec![filter(Action::Keep, "__name__", "keep.*")];
    let mut target = Target::new(Rules { sample_limit: 1, ..rules(keep.clone()) });
    assert_eq!(lines(&target.scrape("a 1\nb 1\nkeep 1\nc 1\n").batches), ["keep @1000 1"]);
    assert!(target.try_scrape("keep 1\na 1\nkeep_2 1\n").is_err());
    let drop = Config { regex: "l.*".to_owned(), action: Action::LabelDrop, ..Config::default() };
    let mut target = Target::new(Rules { label_limit: 2, ..rules(vec![drop]) });
    assert_eq!(lines(&target.scrape("a{l1=\"1\",l2=\"2\"} 1\n").batches), ["a @1000 1"]);
}

#[test]
fn series_made_equal_by_relabeling_are_deduplicated() {
    let drop = Config { regex: "pod".to_owned(), action: Action::LabelDrop, ..Config::default() };
    let mut target = Target::new(rules(vec![drop]));
    let scraped = target.scrape("x{pod=\"a\"} 1\nx{pod=\"b\"} 2\n");
    assert_eq!(lines(&scraped.batches), ["x @1000 1"]);
    assert_eq!(scraped.counts.duplicates, 1);
}

/// Prometheus sends every colliding sample in the order of the body, and a receiver keeps the first.
#[test]
fn first_colliding_line_wins_in_every_scrape() {
    let drop = Config { regex: "pod".to_owned(), action: Action::LabelDrop, ..Config::default() };
    let mut target = Target::new(rules(vec![drop]));

    let bodies: [&[u32]; 9] =
        [&[5], &[4, 5], &[4, 5], &[5, 4], &[2, 3, 5, 4], &[3, 2], &[6, 3], &[3, 7], &[7]];
    for pods in bodies {
        let body: String = pods.iter().map(|pod| format!("x{{pod=\"{pod}\"}} {pod}\n")).collect();

        let scraped = target.scrape(&body);

        assert_eq!(lines(&scraped.batches), [format!("x @{} {}", target.now, pods[0])], "{pods:?}");
        assert_eq!(scraped.counts.duplicates, pods.len() - 1, "{pods:?}");
    }
}
