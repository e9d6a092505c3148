//! Follows each OpenTelemetry signal from its sources, and warns about the component at which it is lost.

use std::collections::HashSet;

use syntax::Diagnostic;
use syntax::ast::{Attribute, ExprKind, File};

use super::{ALLOW_NO_OUTPUT, Component, Module};
use crate::warning;

/// A kind of OpenTelemetry data.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Signal {
    Metrics,
    Logs,
    Traces,
}

impl Signal {
    const ALL: [Self; 3] = [Self::Metrics, Self::Logs, Self::Traces];

    /// Returns the name of its attribute in an `output` block.
    fn name(self) -> &'static str {
        match self {
            Self::Metrics => "metrics",
            Self::Logs => "logs",
            Self::Traces => "traces",
        }
    }
}

/// Returns the signals that originate in a component.
fn emitted_signals(component: &str) -> &'static [Signal] {
    match component {
        "otelcol.receiver.kafka" | "otelcol.receiver.otlp" => &Signal::ALL,
        "otelcol.connector.count"
        | "otelcol.connector.host_info"
        | "otelcol.connector.servicegraph"
        | "otelcol.connector.signaltometrics"
        | "otelcol.connector.spanmetrics"
        | "otelcol.receiver.file_stats"
        | "otelcol.receiver.influxdb"
        | "otelcol.receiver.nginx"
        | "otelcol.receiver.prometheus" => &[Signal::Metrics],
        "otelcol.connector.spanlogs"
        | "otelcol.receiver.filelog"
        | "otelcol.receiver.fluentforward"
        | "otelcol.receiver.loki"
        | "otelcol.receiver.syslog"
        | "otelcol.receiver.tcplog" => &[Signal::Logs],
        "faro.receiver" | "otelcol.receiver.jaeger" | "otelcol.receiver.zipkin" => &[Signal::Traces],
        _ => &[],
    }
}

/// Returns the signal of a component that accepts only one.
fn only_accepted_signal(component: &str) -> Option<Signal> {
    match component {
        "otelcol.exporter.prometheus" => Some(Signal::Metrics),
        "otelcol.exporter.loki" | "otelcol.exporter.syslog" => Some(Signal::Logs),
        "otelcol.connector.servicegraph" | "otelcol.connector.spanlogs" | "otelcol.connector.spanmetrics" => {
            Some(Signal::Traces)
        }
        _ => None,
    }
}

pub(super) fn lint(module: &Module<'_>, files: &[&File], warnings: &mut Vec<Diagnostic>) {
    // Starting at the sources omits the outputs of processors that their signal never reaches.
    let mut pending = Vec::new();
    for source in &module.components {
        pending.extend(emitted_signals(&source.name).iter().map(|signal| (source, *signal)));
        warnings.extend(wrong_output(source).filter(|_| !source.has_comment(files, ALLOW_NO_OUTPUT)));
    }

    let mut visited = HashSet::new();
    while let Some((sender, signal)) = pending.pop() {
        let Some(list) = output(sender, signal) else { continue };

        for (expr, receiver) in module.listed_receivers(list) {
            if !visited.insert((receiver.id.as_str(), signal)) {
                continue;
            }

            let (id, name) = (&receiver.id, signal.name());
            let is_processor = receiver.is_one_of(&["otelcol.processor."]);
            let (cause, help) = match only_accepted_signal(&receiver.name) {
                Some(accepted) if accepted != signal => (
                    format!("it accepts only {}", accepted.name()),
                    format!("send them to a component that accepts {name}, such as `otelcol.exporter.otlp`"),
                ),
                None if is_processor && output(receiver, signal).is_none() => (
                    format!("its `output.{name}` is empty"),
                    format!("add `{name} = […]` to the `output` of {id}, or remove it from this list"),
                ),
                _ => {
                    pending.extend(is_processor.then_some((receiver, signal)));
                    continue;
                }
            };

            if !receiver.has_comment(files, ALLOW_NO_OUTPUT) {
                let message = format!("{id} drops these {name}, because {cause}");
                warnings.push(warning(expr, message).with_help(Some(help)));
            }
        }
    }
}

/// Returns the receivers of a signal, unless the list is absent or empty.
fn output<'a>(component: &Component<'a>, signal: Signal) -> Option<&'a Attribute> {
    let list = component.nested("output").find_map(|block| block.body.attribute(signal.name()))?;
    let is_empty = matches!(&list.value.kind, ExprKind::Array(items) if items.is_empty());

    (!is_empty).then_some(list)
}

/// Warns about a source of one signal that has receivers only for another.
fn wrong_output(source: &Component<'_>) -> Option<Diagnostic> {
    // `faro.receiver` also emits logs, but for Loki components.
    let &[emitted] = emitted_signals(&source.name) else { return None };
    if !source.is_one_of(&["otelcol."]) || output(source, emitted).is_some() {
        return None;
    }

    let other = Signal::ALL.into_iter().find_map(|signal| output(source, signal))?;
    let name = emitted.name();
    let message = format!("{} emits only {name}, and drops them because `output.{name}` is empty", source.id);

    let finding = Diagnostic::warning(&other.file, other.name.span, message);
    Some(finding.with_help(Some(format!("list the receivers in `{name}`"))))
}
