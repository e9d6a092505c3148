//! `loki.source.syslog`: receives syslog messages.

mod arguments;
mod listener;
mod processor;

use std::sync::Arc;

use arc_swap::ArcSwap;
use component::{BuildError, ClassifiedError, Component, Context, Event, Fanout, NoExports, RunError, Setup};
use model::flow::Downstream as _;
use net::dns::ReverseCache;
use stages::Warning;
use syntax::Block;
use tokio::time::{Duration, interval};

pub use arguments::Arguments;
use arguments::Protocol;
use listener::RunningListener;
use processor::{HOSTNAME_POLICY, MessageProcessor};
use self_metrics::{AccountEntry, LossCause, items};

/// How often health is updated.
const HEALTH_INTERVAL: Duration = Duration::from_secs(1);

/// The component's state.
pub struct Syslog {
    arguments: Arguments,
    processor: Arc<MessageProcessor>,
    listeners: Vec<RunningListener>,
    /// Why the last arguments were rejected.
    update_error: Option<ClassifiedError>,
}

/// The component's debug information.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct DebugInfo {
    /// The status of a listener.
    #[syntax(block)]
    listeners_info: Vec<ListenerInfo>,
}

/// The status of a listener.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct ListenerInfo {
    ready: bool,
    listen_address: String,
}

impl Component for Syslog {
    const NAME: &'static str = "loki.source.syslog";
    type Arguments = Arguments;
    type Exports = NoExports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        if arguments
            .listener
            .iter()
            .any(|listener| listener.tls().is_some() && listener.protocol == Protocol::Udp)
        {
            tracing::warn!(
                "tls_config has no effect with protocol = \"udp\"; messages are received unencrypted"
            );
        }
        let outputs = Fanout::new(arguments.forward_to.clone(), setup).map_err(BuildError::new)?;
        let counter = |name, help| setup.metrics().counter(name, help).map_err(BuildError::new);
        let limits = setup.metrics().counters(
            "collector_source_syslog_limit_reached_total",
            "Number of times that a listener reached one of its limits.",
            &["limit"],
        );
        let limits = limits.map_err(BuildError::new)?;
        let limit =
            |name: &str, message| Warning::new(limits.with_label_values(&[name]), setup.id(), message);
        let dropped = counter(
            "collector_source_syslog_dropped_datagrams_total",
            "Datagrams dropped because of downstream backpressure.",
        )?;
        setup
            .metrics()
            .account()
            .track(AccountEntry::lost(items::LOG_ENTRIES, LossCause::QueueFull), &dropped);
        let processor = Arc::new(MessageProcessor {
            outputs: ArcSwap::from_pointee(outputs),
            rules: ArcSwap::from_pointee(arguments.relabel_rules.clone()),
            entries: counter(
                "loki_source_syslog_entries_total",
                "Total number of successful entries sent to the syslog target",
            )?,
            errors: counter(
                "loki_source_syslog_parsing_errors_total",
                "Messages without a priority. They are forwarded unchanged.",
            )?,
            empty: counter(
                "loki_source_syslog_empty_messages_total",
                "Total number of empty messages received from syslog",
            )?,
            dropped: Warning::new(
                dropped,
                setup.id(),
                "dropped syslog datagrams because the pipeline is full",
            ),
            too_long: limit("message_size", "split a syslog message that is longer than 1 MiB"),
            over_max_length: limit(
                "max_message_length",
                "truncated or dropped a syslog message that exceeds max_message_length",
            ),
            structured_data_too_large: limit(
                "structured_data",
                "ignored structured data that is too large for labels",
            ),
            incomplete_messages: component::StateLimit::new(setup, "incomplete_messages", 8)?,
            hostnames: ReverseCache::new(HOSTNAME_POLICY),
        });
        let start = |listener| RunningListener::start(listener, &processor).map_err(BuildError::from);
        let listeners = arguments.listener.iter().map(start).collect::<Result<_, _>>()?;
        Ok((Self { arguments, processor, listeners, update_error: None }, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut health_ticks = interval(HEALTH_INTERVAL);
        loop {
            tokio::select! {
                            event = context.next() => match event {
                                Event::Update(arguments) => {
                                    let updated = self.update(arguments, context.setup()).await;
                                    self.update_error = updated.err().map(|error| {
                                        context.health().reject_update(error);
                                        context.health().get().error()
                                    });
            self.report_health(context.setup());
                                }
                                Event::Debug(reply) => reply.send(&self.debug_info()),
                                Event::Stop(_) => break,
                            },
                            _ = health_ticks.tick() => self.report_health(context.setup()),
                        }
        }
        for listeners in self.listeners {
            listeners.stop().await;
        }
        self.processor.outputs.load().flush_all(());
        Ok(())
    }
}

impl Syslog {
    /// Applies new arguments. If a listener cannot start, the previous arguments stay in effect.
    async fn update(&mut self, arguments: Arguments, setup: &Setup) -> Result<(), ClassifiedError> {
        let outputs = Fanout::new(arguments.forward_to.clone(), setup).map_err(|error| error.to_string())?;
        let outputs = self.processor.outputs.swap(Arc::new(outputs));
        let rules = self.processor.rules.swap(Arc::new(arguments.relabel_rules.clone()));
        let Err(error) = self.listen(&arguments).await else {
            self.arguments = arguments;
            return Ok(());
        };
        self.processor.outputs.store(outputs);
        self.processor.rules.store(rules);
        if let Err(error) = self.listen(&self.arguments.clone()).await {
            setup.supervisor().fail(format!("cannot restore the previous listeners: {error}"));
        }
        Err(error)
    }

    /// Starts and stops listeners. Unchanged listeners keep their connections.
    async fn listen(&mut self, arguments: &Arguments) -> Result<(), ClassifiedError> {
        let (unchanged, removed): (Vec<_>, Vec<_>) = std::mem::take(&mut self.listeners)
            .into_iter()
            .partition(|listeners| arguments.listener.contains(&listeners.listener));
        self.listeners = unchanged;
        for listeners in removed {
            listeners.stop().await;
        }
        for listener in &arguments.listener {
            if !self.listeners.iter().any(|listeners| listeners.listener == *listener) {
                self.listeners.push(RunningListener::start(listener, &self.processor)?);
            }
        }
        Ok(())
    }

    fn report_health(&self, setup: &Setup) {
        let addresses: Vec<String> =
            self.listeners.iter().map(|listeners| listeners.address.to_string()).collect();
        match &self.update_error {
            Some(error) => setup.health().unhealthy(error.clone()),
            None if !self.processor.has_capacity() => {
                setup.health().unhealthy(
                    "a downstream component is full: datagrams are dropped and connections are paused",
                );
            }
            None => setup.health().healthy(format!("listening on {}", addresses.join(", "))),
        }
    }

    fn debug_info(&self) -> DebugInfo {
        let debug_info = |listeners: &RunningListener| ListenerInfo {
            ready: true,
            listen_address: listeners.address.to_string(),
        };
        DebugInfo { listeners_info: self.listeners.iter().map(debug_info).collect() }
    }
}

#[cfg(test)]
mod tests;
