//! The footprint of a source follows the values in its pipeline that can differ between nodes.

use component::{
    BuildError, Component, Context, Event, Footprint, Input, MetricsReceiver, NoExports, Registration,
    Replicas, RunError, Setup, exporter,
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
            let footprint = context.setup().footprint();
            director.record(format!("group {:?}", footprint.group(false)));
            if let Some(exporter) = footprint.of_exporter("prometheus.exporter.fake.e") {
                director.record(format!("exporter is shared: {}", exporter.group(false).is_some()));
            }
            if let Event::Stop(_) = context.next().await {
                return Ok(());
            }
        }
    }
}

struct Exporter;

#[derive(Clone, Debug, PartialEq, Block)]
struct ExporterArguments {
    servers: Vec<syntax::Secret>,
}

impl Component for Exporter {
    const NAME: &'static str = "prometheus.exporter.fake";
    type Arguments = ExporterArguments;
    type Exports = exporter::Exports;

    fn build(_: ExporterArguments, _: &Setup) -> Result<(Self, exporter::Exports), BuildError> {
        Ok((Self, exporter::Exports { targets: Vec::new() }))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        while !matches!(context.next().await, Event::Stop(_)) {}
        Ok(())
    }
}

static SOURCES: &[Registration] = &[
    Registration::of::<Source>(Replicas::Clustered(Input::Targets)),
    Registration::of::<Exporter>(Replicas::Exports(Input::Address("servers"))),
];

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

#[tokio::test(start_paused = true)]
async fn exporter_of_the_own_host_restricts_only_its_own_targets() {
    for (servers, is_shared) in [(r#"["db:1"]"#, true), (r#"["db:1", "localhost:1"]"#, false)] {
        let harness = start(&format!(
            "prometheus.exporter.fake \"e\" {{ servers = {servers} }}\n\
             declare \"list\" {{\nargument \"x\" {{}}\nexport \"y\" {{ value = argument.x.value }}\n}}\n\
             list \"l\" {{ x = prometheus.exporter.fake.e.targets }}\n\
             fake.source \"s\" {{ targets = list.l.y }}"
        ))
        .await;

        assert_ne!(groups(&harness).await.pop().unwrap(), "group None");
        let recorded = harness.director.events_of(&["exporter"]).pop();
        assert_eq!(recorded, Some(format!("exporter is shared: {is_shared}")));
    }
}
