//! Sampling strategies: the configuration document, the messages of `sampling.proto` in jaeger-idl, and their
//! JSON encoding.

use std::collections::HashMap;

use prost::Message;
use serde::Deserialize;

/// The probability that applies if the document specifies none.
const DEFAULT_PROBABILITY: f64 = 0.001;
/// The value of `SamplingStrategyType` for rate limiting. Probabilistic sampling is 0.
const RATE_LIMITING: i32 = 1;

#[derive(Clone, PartialEq, Message)]
pub(super) struct Parameters {
    #[prost(string, tag = "1")]
    pub service: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Strategy {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(message, optional, tag = "2")]
    probabilistic: Option<Probabilistic>,
    #[prost(message, optional, tag = "3")]
    rate_limiting: Option<RateLimiting>,
    #[prost(message, optional, tag = "4")]
    operations: Option<Operations>,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct Probabilistic {
    #[prost(double, tag = "1")]
    rate: f64,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct RateLimiting {
    #[prost(int32, tag = "1")]
    traces_per_second: i32,
}

#[derive(Clone, PartialEq, Message)]
struct Operations {
    #[prost(double, tag = "1")]
    default_probability: f64,
    #[prost(double, tag = "2")]
    lower_bound: f64,
    #[prost(message, repeated, tag = "3")]
    strategies: Vec<Operation>,
    #[prost(double, tag = "4")]
    upper_bound: f64,
}

#[derive(Clone, PartialEq, Message)]
struct Operation {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, optional, tag = "2")]
    probabilistic: Option<Probabilistic>,
}

#[derive(Default, Deserialize)]
struct Document {
    default_strategy: Option<Rule>,
    service_strategies: Option<Vec<Rule>>,
}

/// The configured strategy of a service or an operation.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Rule {
    service: String,
    operation: String,
    #[serde(rename = "type")]
    kind: String,
    param: f64,
    operation_strategies: Option<Vec<Rule>>,
}

impl Rule {
    /// Returns the sampling probability, or `None` for rate limiting.
    fn probabilistic(&self) -> Option<Probabilistic> {
        match self.kind.as_str() {
            "ratelimiting" => None,
            "probabilistic" => Some(Probabilistic { rate: self.param }),
            kind => {
                if !kind.is_empty() {
                    tracing::warn!(kind, "unknown sampling strategy; use probabilistic or ratelimiting");
                }
                Some(Probabilistic { rate: DEFAULT_PROBABILITY })
            }
        }
    }

    fn strategy(&self) -> Strategy {
        let probabilistic = self.probabilistic();
        let mut strategy = Strategy { probabilistic, ..Strategy::default() };
        if probabilistic.is_none() {
            strategy.kind = RATE_LIMITING;
            strategy.rate_limiting = Some(RateLimiting { traces_per_second: self.param as i32 });
        }
        let Some(rules) = self.operation_strategies.as_ref().filter(|rules| !rules.is_empty()) else {
            return strategy;
        };
        let default_probability = probabilistic.map_or(DEFAULT_PROBABILITY, |sampling| sampling.rate);
        let mut operations = Operations { default_probability, ..Operations::default() };
        for rule in rules {
            match rule.probabilistic() {
                None => {
                    tracing::warn!(operation = %rule.operation, "only services can be rate limited")
                }
                probabilistic => {
                    operations.strategies.push(Operation { name: rule.operation.clone(), probabilistic })
                }
            }
        }
        strategy.operations = Some(operations);
        strategy
    }
}

/// The strategies of all services.
pub(super) struct Strategies {
    default: Strategy,
    services: HashMap<String, Strategy>,
}

impl Strategies {
    pub fn parse(json: &[u8]) -> Result<Self, String> {
        let document: Option<Document> =
            serde_json::from_slice(json).map_err(|error| format!("invalid strategies document: {error}"))?;
        let document = document.unwrap_or_default();
        let default = document.default_strategy.unwrap_or_default().strategy();
        let services = document.service_strategies.unwrap_or_default();
        let services = services.iter().map(|rule| (rule.service.clone(), rule.strategy())).collect();
        Ok(Self { default, services })
    }

    /// Returns a service's strategy, including the default operations that it does not override.
    pub fn get(&self, service: &str) -> Strategy {
        let Some(mut strategy) = self.services.get(service).cloned() else { return self.default.clone() };
        let Some(defaults) = &self.default.operations else { return strategy };
        if let Some(own) = &mut strategy.operations {
            for operation in &defaults.strategies {
                if own.strategies.iter().all(|other| other.name != operation.name) {
                    own.strategies.push(operation.clone());
                }
            }
        } else if let Some(sampling) = strategy.probabilistic {
            strategy.operations = Some(Operations { default_probability: sampling.rate, ..defaults.clone() });
        }
        strategy
    }
}

/// Formats a JSON object from encoded values, omitting those that are absent.
fn object(fields: &[(&str, Option<String>)]) -> String {
    let present = fields.iter().filter_map(|(name, value)| Some(format!("\"{name}\":{}", value.as_ref()?)));
    format!("{{{}}}", present.collect::<Vec<_>>().join(","))
}

/// Encodes a number. Zero is omitted, as in Alloy.
fn number(value: f64) -> Option<String> {
    (value != 0.0 && value.is_finite()).then(|| value.to_string())
}

fn probabilistic_json(sampling: Probabilistic) -> String {
    object(&[("samplingRate", number(sampling.rate))])
}

fn operation_json(operation: &Operation) -> String {
    object(&[
        ("operation", serde_json::to_string(&operation.name).ok().filter(|_| !operation.name.is_empty())),
        ("probabilisticSampling", operation.probabilistic.map(probabilistic_json)),
    ])
}

fn operations_json(operations: &Operations) -> String {
    let list = operations.strategies.iter().map(operation_json).collect::<Vec<_>>().join(",");
    object(&[
        ("defaultSamplingProbability", number(operations.default_probability)),
        ("defaultLowerBoundTracesPerSecond", number(operations.lower_bound)),
        ("perOperationStrategies", (!list.is_empty()).then(|| format!("[{list}]"))),
        ("defaultUpperBoundTracesPerSecond", number(operations.upper_bound)),
    ])
}

impl Strategy {
    pub fn to_json(&self) -> String {
        let rate_limiting =
            |limit: RateLimiting| object(&[("maxTracesPerSecond", number(limit.traces_per_second.into()))]);
        object(&[
            ("strategyType", number(self.kind.into())),
            ("probabilisticSampling", self.probabilistic.map(probabilistic_json)),
            ("rateLimitingSampling", self.rate_limiting.map(rate_limiting)),
            ("operationSampling", self.operations.as_ref().map(operations_json)),
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probabilistic_services_inherit_the_default_operations() {
        let document = br#"{
            "default_strategy": {"operation_strategies": [{"operation": "o", "type": "probabilistic"}]},
            "service_strategies": [
                {"service": "a", "type": "probabilistic", "param": 1},
                {"service": "b", "type": "ratelimiting", "param": 5}
            ]}"#;
        let strategies = Strategies::parse(document).unwrap();
        let inherited = concat!(
            r#"{"probabilisticSampling":{"samplingRate":1},"#,
            r#""operationSampling":{"defaultSamplingProbability":1,"#,
            r#""perOperationStrategies":[{"operation":"o","probabilisticSampling":{}}]}}"#
        );
        assert_eq!(strategies.get("a").to_json(), inherited);
        let limited = r#"{"strategyType":1,"rateLimitingSampling":{"maxTracesPerSecond":5}}"#;
        assert_eq!(strategies.get("b").to_json(), limited);
        assert_eq!(strategies.get("other").probabilistic, Some(Probabilistic { rate: 0.001 }));
    }
}
