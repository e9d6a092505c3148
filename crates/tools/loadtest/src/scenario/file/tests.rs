//! Tests of valid and invalid scenario files.

use super::*;
use crate::scenario::Limit;

const SECS: fn(u64) -> Duration = Duration::from_secs;

const FULL_SCENARIO: &str = "
name: everything
cluster:
  nodes: 5
  arguments: [--log.level=debug]
  environment: {RUST_BACKTRACE: \"1\"}
  config: my.alloy
targets:
  count: 40
  mix: 90%:50,10%:500
  interval: 1s
  churn: 5%
  churn_every: 1m
  shuffle: true
  label_bytes: 100
  latency: 20ms
  failure_rate: 0.01
  seed: 7
detection: 4s
for: 10m
steps:
- at: 10s
  join: 4
- at: 20s
  leave: {node: newest, count: 2, apart: 5s}
- at: 40s
  kill: 2
  detection: 3s
  allow: {gaps: 2, duplicates: any}
- at: 50s
  pause: {node: any, for: 4s}
- at: 1m30s
  cut: {node: oldest, count: 2, for: 20s, mode: reset}
- at: 3m
  restart: {apart: 3s}
- {at: 4m, restart: {node: node-1}}
- {at: 5m, receiver: {fault: down, for: 1m}}
- {at: 6m, receiver: {fault: error, status: 429, for: 10s}}
- {at: 6m, receiver: {fault: slow, delay: 2s, for: 10s}}
- {at: 7m, targets: {add: 10}}
- {at: 7m, targets: {remove: 5}}
- {at: 8m, targets: {churn: true}}
- {at: 9m, configure: {template: other.alloy, apart: 10s}}
- {at: 9m, configure: {append: 'logging {}'}}
";

#[test]
fn parses_every_key() {
    let scenario = parse("x.yaml", FULL_SCENARIO).unwrap();
    assert_eq!(
        (scenario.name.as_str(), scenario.nodes(), scenario.interval(), scenario.length()),
        ("everything", 5, SECS(1), SECS(600))
    );
    assert_eq!(scenario.cluster.environment, [("RUST_BACKTRACE".to_owned(), "1".to_owned())]);
    assert_eq!(
        (scenario.load.failure_rate.unwrap().0, scenario.load.mix.as_ref().unwrap().0.len()),
        (0.01, 2)
    );
    assert_eq!(
        (scenario.max_targets(), scenario.has_partitions(), scenario.detection),
        (50, true, Some(SECS(4)))
    );
    let actions: Vec<Action> = scenario.steps.iter().map(|s| s.action.clone()).collect();
    let selection = |node, count, apart| NodeSelection { node, count, apart: SECS(apart) };
    let expected = [
        Action::Join(4),
        Action::Leave(selection(NodeSelector::Newest, 2, 5)),
        Action::Kill(selection(NodeSelector::Node(2), 1, 0)),
        Action::Pause(selection(NodeSelector::Any, 1, 0), SECS(4)),
        Action::Partition(selection(NodeSelector::Oldest, 2, 0), SECS(20), PartitionMode::Reset),
        Action::Restart(None, SECS(3)),
        Action::Restart(Some(NodeSelector::Node(1)), SECS(0)),
        Action::Receiver(ReceiverFault::Down, SECS(60)),
        Action::Receiver(ReceiverFault::Fails(429), SECS(10)),
        Action::Receiver(ReceiverFault::Slow(SECS(2)), SECS(10)),
        Action::Targets(TargetChange::Add(10)),
        Action::Targets(TargetChange::Remove(5)),
        Action::Targets(TargetChange::Churn),
        Action::Configure(ConfigChange::Template("other.alloy".into()), SECS(10)),
        Action::Configure(ConfigChange::Append("logging {}".to_owned()), SECS(0)),
    ];
    assert_eq!(actions, expected);
    let kill = &scenario.steps[2];
    assert_eq!((kill.line, kill.at, kill.detection), (26, SECS(40), Some(SECS(3))));
    assert_eq!(
        (kill.allow.gaps, kill.allow.duplicates, kill.allow.refused),
        (Some(Limit::AtMost(2)), Some(Limit::Any), None)
    );
}

#[test]
fn minimal_file_uses_defaults() {
    let scenario = parse("x.yaml", "steps: []\n").unwrap();
    assert_eq!(
        (scenario.nodes(), scenario.interval(), scenario.length(), scenario.max_targets()),
        (3, SECS(2), SECS(60), 60)
    );
    let single_step = parse("x.yaml", "steps:\n- {at: 10s, join: 1}\n").unwrap();
    assert_eq!(single_step.length(), SECS(10 + 15 + 8), "long enough to observe the step");
}

#[test]
fn quoted_numbers_and_empty_collections_are_accepted() {
    let text = "cluster:\n  nodes: '4'\n  arguments:\n  environment:\ntargets:\nsteps:\n";
    let scenario = parse("x.yaml", text).unwrap();

    assert_eq!((scenario.nodes(), scenario.steps.len()), (4, 0));
}

/// Returns the error message for a file, with one line per problem.
fn error_message(text: &str) -> String {
    parse("x.yaml", text).unwrap_err().to_string()
}

#[test]
fn parse_errors_have_line_cause_and_remedy() {
    for (text, expected) in [
        ("stepps: []\n", "x.yaml:1: unknown key `stepps`; did you mean `steps`?"),
        ("steps:\n- at: 5s\n  kil: any\n", "x.yaml:3: unknown key `kil`; did you mean `kill`?"),
        (
            "cluster:\n  size: 3\n",
            "x.yaml:2: unknown key `size`; expected one of: nodes, arguments, environment, config",
        ),
        ("targets:\n  count: 5\n  seris: 3\n", "x.yaml:3: unknown key `seris`; did you mean `series`?"),
        (
            "steps:\n- at: 5s\n  kill: nayone\n",
            "x.yaml:3: \"nayone\" is not a node: use a number from 1, oldest, newest or any",
        ),
        ("steps:\n- at: 5s\n  kill: {nod: 1}\n", "x.yaml:3: unknown key `nod`; did you mean `node`?"),
        (
            "steps:\n- at: 5s\n  allow: {gaps: few}\n",
            "x.yaml:3: \"few\" is not a limit: use a non-negative integer, or any",
        ),
        ("targets:\n  mix: 90%:5\n", "x.yaml:2: the shares of the mix add up to 90.0%, expected 100%"),
        (
            "steps:\n- at: 5\n  join: 1\n",
            "x.yaml:2: \"5\" is not a duration: use numbers with units, such as 500ms, 10s, 2m or 1h30m",
        ),
        (
            "steps:\n- at: 5s\n  cut: {node: any, for: 5s, mode: drop}\n",
            "x.yaml:3: unknown value `drop`; expected one of: stall, reset",
        ),
        ("steps:\n- at: 5s\n  pause: {node: any}\n", "x.yaml:3: `for` is missing"),
        ("", "x.yaml:1: unexpected end of file; a scenario needs at least `steps`"),
    ] {
        assert_eq!(error_message(text), expected);
    }
    assert!(error_message("steps: [\n").starts_with("x.yaml:"), "{}", error_message("steps: [\n"));
}

#[test]
fn validation_reports_all_problems() {
    let steps = |steps: &str| error_message(&format!("for: 5m\nsteps:\n{steps}"));
    for (text, expected) in [
        ("- join: 1\n", "the step has no `at`"),
        ("- at: 5s\n", "the step has no action: add one of join, leave"),
        (
            "- {at: 5s, join: 1, kill: any}\n",
            "the step has several actions, join and kill: use one step per action",
        ),
        (
            "- {at: 9s, join: 1}\n- {at: 5s, kill: any}\n",
            "x.yaml:4: at: 5s: the previous step is at 9s; list steps in chronological order",
        ),
        ("- {at: 5s, join: 0}\n", "at least 1"),
        ("- {at: 5s, kill: {node: any, count: 3}}\n", "kill: 3 of 3 nodes: one must remain to take over"),
        (
            "- {at: 5s, leave: any}\n- {at: 6s, leave: any}\n- {at: 7s, leave: any}\n",
            "x.yaml:5: leave: 1 of 1 nodes",
        ),
        ("- {at: 5s, kill: 7}\n", "kill: node-7 does not exist yet: 3 have been started by then"),
        (
            "- {at: 5s, kill: 2}\n- {at: 6s, pause: {node: 2, for: 3s}}\n",
            "x.yaml:4: pause: node-2 has been stopped by then",
        ),
        ("- {at: 5s, pause: {node: any, for: 0s}}\n", "`for` must be longer than 0s"),
        ("- {at: 5s, receiver: {fault: slow, for: 5s}}\n", "`fault: slow` needs `delay`"),
        ("- {at: 5s, receiver: {fault: error, status: 200, for: 5s}}\n", "a status from 400 to 599"),
        ("- {at: 5s, targets: {churn: true}}\n", "no series churn; set the share"),
        ("- {at: 5s, targets: {remove: 60}}\n", "there are 60, and one must remain"),
        ("- {at: 5s, targets: {add: 1, remove: 1}}\n", "set exactly one of `add: 10`"),
        ("- {at: 5s, configure: {}}\n", "set exactly one of `template: FILE` and `append: BLOCKS`"),
        (
            "- {at: 298s, kill: any}\n",
            "x.yaml:3: kill at 298s: its effects may last until 307s, but the scenario ends after 300s",
        ),
    ] {
        assert!(steps(text).contains(expected), "{}\n{expected}", steps(text));
    }
    let errors = error_message(
        "cluster: {nodes: 0}\ntargets: {interval: 10ms}\nfor: 5m\nsteps:\n- {at: 5s, join: 0}\n- {at: 6s, targets: {add: 0}}\n",
    );
    assert_eq!(errors.lines().count(), 4, "{errors}");
    assert!(errors.lines().next().unwrap().starts_with("x.yaml: nodes: 0: "), "{errors}");
}

#[test]
fn read_reports_missing_files_and_resolves_relative_paths() {
    assert!(
        read(Path::new("/does/not/exist.yaml"))
            .unwrap_err()
            .to_string()
            .starts_with("/does/not/exist.yaml: failed to read the file: ")
    );
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("small.yaml");
    let text = "cluster: {config: my.alloy}\nsteps:\n- {at: 5s, configure: {template: other.alloy}}\n";
    std::fs::write(&path, text).unwrap();
    let scenario = read(&path).unwrap();
    // UTF-16 with a byte order mark, which Windows editors call "Unicode".
    std::fs::write(
        &path,
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>(),
    )
    .unwrap();
    assert_eq!(read(&path).unwrap(), scenario);
    assert_eq!(
        (scenario.name.as_str(), scenario.cluster.config),
        ("small", Some(dir.path().join("my.alloy")))
    );
    assert_eq!(
        scenario.steps[0].action,
        Action::Configure(ConfigChange::Template(dir.path().join("other.alloy")), SECS(0))
    );
}

#[test]
fn default_scenario_is_valid_unless_too_short() {
    let check_default = |nodes, length| check(&Scenario::join_leave_kill(nodes, Some(SECS(length))));
    assert_eq!(check_default(3, 60), []);
    assert!(
        check_default(3, 20)[0].text.starts_with("--for must be at least 36s with this interval"),
        "{:?}",
        check_default(3, 20)
    );
    assert_eq!(check_default(3, 36), []);
    assert!(check_default(1, 60)[0].text.contains("one must remain"));
}

#[test]
fn removed_key_names_its_replacement() {
    let error = |text| parse("old.yaml", text).unwrap_err().to_string();

    let removed = error("name: old\nfleet: {nodes: 2}\nsteps: []\n");
    assert!(removed.contains("old.yaml:2: the key `fleet` was removed; rename it to `cluster`"), "{removed}");

    let misplaced = error("steps:\n- {at: 1s, fleet: 1}\n");
    assert!(misplaced.contains("unknown key `fleet`"), "{misplaced}");
}
