//! `beyla.ebpf`: a placeholder that lets the rest of a configuration run.

mod arguments;
mod probes;

use component::{BuildError, Component, Context, Event, NoExports, RunError, Setup, Target};
use syntax::Block;

pub use arguments::Arguments;

const ALTERNATIVE: &str = "run Beyla as a separate process and send its telemetry to otelcol.receiver.otlp";

/// Exports of `beyla.ebpf`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Always empty. In Alloy, the targets that expose Beyla's metrics.
    #[syntax(required)]
    pub targets: Vec<Target>,
}

/// The `beyla.ebpf` component.
pub struct Beyla;

impl Component for Beyla {
    const NAME: &'static str = "beyla.ebpf";
    const ALTERNATIVE: Option<&'static str> = Some(ALTERNATIVE);
    type Arguments = Arguments;
    type Exports = Exports;

    fn build(_: Arguments, _: &Setup) -> Result<(Self, Exports), BuildError> {
        Ok((Self, Exports { targets: Vec::new() }))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        context
            .health()
            .degraded(format!("this component is not implemented and has no effect; {ALTERNATIVE}"));
        loop {
            match context.next().await {
                Event::Debug(reply) => reply.send(&NoExports {}),
                Event::Update(_) => {}
                Event::Stop(_) => return Ok(()),
            }
        }
    }
}
