//! `otelcol.processor.limit`: gives each value of a resource attribute a rate on this node.

use std::collections::BTreeMap;

use component::{BuildError, DropRecorder, Fanout, RateLimits, Rates, Setup, Transform};
use model::flow::{Consume as _, Signal as _};
use otlp::{Kind, Level, Otlp, Telemetry};
use self_metrics::LossCause;
use syntax::Block;

use crate::dropped::publish_entry;
use crate::exporter::resource_groups::group_by_attribute;
use crate::{Consumer, Exports, Output};

/// The maximum number of values that are tracked for each signal, which is far above the teams of a cluster.
const MAX_VALUES: usize = 10_000;
/// Longer values share the limit of their beginning, which bounds the memory.
const MAX_VALUE_BYTES: usize = 256;

syntax::text_enum! {
    /// What a rate counts.
    pub enum Unit {
        /// Spans, log records or data points.
        Items = "items",
        /// The size in OTLP's protobuf encoding.
        Bytes = "bytes",
    }
}

/// Limits the rate of each value of a resource attribute, such as `k8s.namespace.name`, and drops the excess.
/// Alloy does not have this component.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Resource attribute whose values have a limit each.
    #[syntax(required)]
    pub attribute: String,
    /// Maximum sustained rate per second of each value and signal on this node. Must be greater than 0.
    #[syntax(required)]
    pub rate: f64,
    /// Maximum size of a burst. Must be greater than 0.
    #[syntax(required)]
    pub burst: u64,
    /// What `rate` and `burst` count.
    #[syntax(default = Unit::Items)]
    pub unit: Unit,
    /// Rates that replace `rate`, by value. `burst` scales with them. 0 means no limit.
    pub overrides: BTreeMap<String, f64>,
    /// Value whose limit applies to resources without the attribute.
    pub default_value: String,
    /// The components that receive this component's output.
    #[syntax(block, required)]
    pub output: Output,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if self.attribute.is_empty() {
            return Err(
                "attribute must not be empty; set it to a key such as \"k8s.namespace.name\"".to_owned()
            );
        }
        self.rates().check()
    }

    fn rates(&self) -> Rates {
        Rates {
            rate: self.rate,
            burst: self.burst as f64,
            overrides: self.overrides.clone(),
            max_values: MAX_VALUES,
        }
    }
}

/// The `otelcol.processor.limit` component.
pub struct Limit {
    arguments: Arguments,
    /// Indexed by the signal.
    limits: Vec<RateLimits>,
    dropped: DropRecorder<Otlp>,
}

impl Transform for Limit {
    const NAME: &'static str = "otelcol.processor.limit";
    const ACTIVITY: &'static str = "limiting";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let mut kinds = Kind::ALL;
        kinds.sort_by_key(|kind| Otlp::kind_index(*kind));
        let limits = kinds.into_iter().map(|kind| {
            let unit = match (arguments.unit, kind) {
                (Unit::Bytes, _) => "bytes",
                (Unit::Items, Kind::Traces) => "spans",
                (Unit::Items, Kind::Logs) => "log_records",
                (Unit::Items, Kind::Metrics) => "data_points",
            };
            RateLimits::new(arguments.rates(), unit, setup.metrics())
        });

        Ok(Self {
            arguments: arguments.clone(),
            limits: limits.collect::<Result<_, _>>()?,
            dropped: DropRecorder::new(setup),
        })
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        let mut admitted = Telemetry::empty(telemetry.kind());
        for (value, group) in group_by_attribute(telemetry, &self.arguments.attribute) {
            let value = if value.is_empty() { &self.arguments.default_value } else { &value };
            admitted.append(self.admit(&value[..value.floor_char_boundary(MAX_VALUE_BYTES)], group));
        }

        if !admitted.parts().is_empty() {
            next.consume(admitted);
        }
    }
}

impl Limit {
    /// Returns the first items of one value that fit into its limit.
    fn admit(&self, value: &str, telemetry: Telemetry) -> Telemetry {
        let (kind, items) = (telemetry.kind(), telemetry.items());
        let cost = if self.arguments.unit == Unit::Bytes { telemetry.len() } else { items };
        let taken = self.limits[Otlp::kind_index(kind)].take_part(value, cost).amount;
        if taken == cost {
            return telemetry;
        }

        let mut remaining = items * taken / cost;
        self.dropped.count_loss(kind, items - remaining, LossCause::Limit);
        let reason = format!("the rate of {value:?}");
        telemetry.rewrite(Level::Item, &mut |entry| {
            if remaining == 0 {
                publish_entry(&self.dropped, entry, &reason);
                return false;
            }
            remaining -= 1;
            true
        })
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use component::Services;
    use self_metrics::{AccountEntry, items};

    use super::*;
    use crate::exporter::resource_groups::tests::spans_of_teams;

    #[test]
    fn flood_of_one_value_drops_only_its_own_spans() {
        let body = "attribute = \"team\"\nrate = 0.001\nburst = 5\ndefault_value = \"platform\"\noverrides = {platform = 0.002}\noutput {}";
        let setup = Setup::detached("x", Path::new("/nowhere"), Services::default());
        let limit = Limit::new(&syntax::decode_str(body, &syntax::Scope::new()).unwrap(), &setup).unwrap();

        let next = Fanout::new(Vec::new(), &setup).unwrap();
        limit.apply(spans_of_teams(&[("ads", 100), ("shop", 3), ("", 12), ("ads", 1)]), &next);

        let metrics = setup.metrics().text();
        for (value, admitted) in [("ads", 5), ("shop", 3), ("platform", 10)] {
            let line = format!(
                "collector_rate_limit_admitted_total{{unit=\"spans\",value=\"{value}\"}} {admitted}\n"
            );
            assert!(metrics.contains(&line), "{metrics}");
        }
        assert!(
            setup
                .metrics()
                .account()
                .totals()
                .contains(&(AccountEntry::lost(items::SPANS, LossCause::Limit), 98))
        );
        assert_eq!(limit.admit("shop", spans_of_teams(&[("shop", 3)])).items(), 2);
    }
}
