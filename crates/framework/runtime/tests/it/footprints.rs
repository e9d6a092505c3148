//! The footprint of a source follows the values in its pipeline that can differ between nodes.

use component::{
    BuildError, Component, Context, Event, Footprint, Input, MetricsReceiver, NoExports, Registration,
    Replicas, RunError, Setup,
};
use syntax::{Block, ToValue as _, Value};

use crate::support::{Director, FAMILIES, FakeCommand, Harness};

/// Records its group when it starts and at each update.
struct Source;

#[derive(Clone, Debug, PartialEq, Block)]
struct Arguments {
    targets: Value,
    forward_to: Vec<MetricsReceiver>,
    /// Declared in the footprint.
    address: String,
}

impl Component for Source {
    const NAME: &'static str = "fake.source";
    type Arguments = Arguments;
    type Exports = NoExports;

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        footprint.add("address", &arguments.address);
    }

    fn build(_: Arguments, _: &Setup) -> Result<(Self, NoExports), BuildError> {
        Ok((Self, NoExports {}))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        let director = context.setup().services().get::<Director>().unwrap();
        loop {
            director.record(format!("group {:?}", context.setup().footprint().group(false)));
            if let Event::Stop(_) = context.next().await {
                return Ok(());
            }
        }
    }
}

static SOURCES: &[Registration] = &[Registration::of::<Source>(Replicas::Clustered(Input::Targets))];

async fn start(config: &str) -> Harness {
    let harness = Harness::with(|options| options.families = vec![FAMILIES[0], SOURCES].leak());
    harness.load(config).await.unwrap_or_else(|error| panic!("{}", error.render_plain()));
    harness
}

async fn groups(harness: &Harness) -> Vec<String> {
    // Virtual time advances only when every task is idle.
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    harness.director.events_of(&["group"])
}

/// Returns the group of a source that forwards through a module to a writer.
async fn group(source: &str, argument: &str, writer: &str) -> String {
    let config = format!(
        "declare \"pipeline\" {{\nargument \"x\" {{}}\nfake.node \"writer\" {{ {writer} }}\n\
         export \"input\" {{ value = fake.node.writer.receiver }}\n}}\n\
         pipeline \"p\" {{ x = {argument} }}\n\
         fake.source \"s\" {{\nforward_to = [pipeline.p.input]\n{source}\n}}"
    );
    groups(&start(&config).await).await.pop().unwrap()
}

#[tokio::test(start_paused = true)]
async fn only_values_that_can_differ_between_nodes_count() {
    const VARIABLE: &str = "sys.env(\"PATH\")";
    let plain = group("", "1", "").await;

    for (source, argument, writer) in [
        ("", "1", "value = \"edited\""),
        ("", "1", "password = sys.env(\"PATH\")"),
        ("", VARIABLE, "password = argument.x.value"),
        ("targets = [constants.hostname]", "1", ""),
    ] {
        assert_eq!(group(source, argument, writer).await, plain, "{source} {argument} {writer}");
    }

    for (source, argument, writer) in [
        ("", "1", "value = { node = constants.hostname }"),
        ("", "1", "value = coalesce(sys.env(\"PATH\"), \"\")"),
        ("", VARIABLE, "value = argument.x.value"),
        ("address = \"other\"", "1", ""),
    ] {
        assert_ne!(group(source, argument, writer).await, plain, "{source} {argument} {writer}");
    }
}

#[tokio::test(start_paused = true)]
async fn source_is_updated_when_a_file_behind_it_changes() {
    let harness = start(
        r#"
        fake.node "file" { value = "a" }
        fake.node "writer" { inputs = [fake.node.file.out] }
        fake.source "s" { forward_to = [fake.node.writer.receiver] }"#,
    )
    .await;
    assert_eq!(groups(&harness).await.len(), 1);

    harness.director.send_command("fake.node.file", FakeCommand::Export("b".to_owned().to_value()));
    let groups = groups(&harness).await;
    assert!(groups.len() == 2 && groups[0] != groups[1], "{groups:?}");
}
