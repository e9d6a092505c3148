//! Stages that select lines: `match` and `drop`.

use std::time::Duration;

use ::regex::Regex;
use component::{BuildError, ClassifiedError};
use prometheus::IntCounter;
use reassembly::ReleaseScope;
use syntax::{Block, ByteSize};

use super::regex::compile;
use super::row::Row;
use super::selector::Selector;
use super::stage::{BuildContext, Edit, Pipeline, Stage, StageBlock};
use crate::now;

syntax::text_enum! {
    /// The action for lines that match the selector.
    pub enum Action {
        /// Runs the nested stages on matching lines.
        Keep = "keep",
        /// Drops matching lines.
        Drop = "drop",
        /// An alias of `keep`.
        Empty = "",
    }
}

/// Runs nested stages on the lines that match a selector, or drops those lines.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Match::check")]
pub struct Match {
    /// LogQL stream selector with optional line filters, such as `{app="a"} |= "text"`.
    #[syntax(required)]
    pub selector: String,
    /// Stages to run on matching lines. Required with `action = "keep"`, and not allowed with `"drop"`.
    #[syntax(blocks)]
    pub stage: Vec<StageBlock>,
    /// Action for matching lines: `keep` runs the nested stages, `drop` drops the lines.
    #[syntax(default = Action::Keep)]
    pub action: Action,
    /// Has no effect: the nested stages run without a pipeline name.
    #[syntax(ignored)]
    pub pipeline_name: String,
    /// Value of the `reason` label of `loki_process_dropped_lines_total` for lines that this stage drops.
    #[syntax(default = "match_stage".to_owned())]
    pub drop_counter_reason: String,
}

impl Match {
    fn check(&self) -> Result<(), ClassifiedError> {
        Selector::parse(&self.selector)?;
        match (self.action, self.stage.is_empty()) {
            (Action::Keep | Action::Empty, true) => {
                Err("match with action = \"keep\" requires at least one stage".into())
            }
            (Action::Drop, false) => Err("match with action = \"drop\" cannot have stages".into()),
            _ => Ok(()),
        }
    }

    pub(super) fn build(&self, context: &BuildContext<'_>) -> Result<Box<dyn Stage>, BuildError> {
        let selector = Selector::parse(&self.selector)?;
        Ok(match self.action {
            Action::Keep | Action::Empty => {
                Box::new(MatchStage { selector, stages: Pipeline::new(&self.stage, context)? })
            }
            Action::Drop => {
                let reason = Some(self.drop_counter_reason.as_str()).filter(|reason| !reason.is_empty());
                Box::new(MatchDropStage {
                    selector,
                    dropped: context.dropped_counter(reason.unwrap_or("match_stage"))?,
                })
            }
        })
    }
}

struct MatchStage {
    selector: Selector,
    stages: Pipeline,
}

impl Stage for MatchStage {
    fn run<'a>(&'a self, row: &mut Row<'a>, next: &mut dyn FnMut(&mut Row<'a>)) {
        if self.selector.selects(row) { self.stages.run(row, next) } else { next(row) }
    }

    fn release<'a>(&'a self, scope: ReleaseScope, next: &mut dyn FnMut(&mut Row<'a>)) {
        self.stages.release(scope, next);
    }

    fn tick_interval(&self) -> Option<Duration> {
        self.stages.tick_interval()
    }

    fn has_buffered(&self) -> bool {
        self.stages.has_buffered()
    }

    fn is_buffer_full(&self) -> bool {
        self.stages.is_buffer_full()
    }

    fn nested_for(&self, row: &Row<'_>) -> Option<&Pipeline> {
        self.selector.selects(row).then_some(&self.stages)
    }
}

struct MatchDropStage {
    selector: Selector,
    dropped: IntCounter,
}

impl Edit for MatchDropStage {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        let should_drop = self.selector.selects(row);
        self.dropped.inc_by(u64::from(should_drop));
        !should_drop
    }
}

/// Drops lines that meet all configured conditions.
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "Drop::check")]
pub struct Drop {
    /// Value of the `reason` label of `loki_process_dropped_lines_total` for lines that this stage drops.
    #[syntax(default = "drop_stage".to_owned())]
    pub drop_counter_reason: String,
    /// Comma-separated names of the extracted values to test. Without `value` and `expression`, the condition
    /// is met if all of them exist.
    pub source: String,
    /// Drops lines whose `source` equals this value. Cannot be combined with `expression`.
    pub value: String,
    /// Separator that joins the values of multiple sources before they are tested.
    #[syntax(default = ";".to_owned())]
    pub separator: String,
    /// Drops lines whose `source` matches this RE2 expression. Without `source`, the expression is applied to
    /// the line.
    pub expression: String,
    /// Drops lines whose timestamp is older than this duration.
    pub older_than: Duration,
    /// Drops lines that are larger than this size.
    pub longer_than: ByteSize,
}

impl Drop {
    fn check(&self) -> Result<(), String> {
        if self.source.is_empty()
            && self.expression.is_empty()
            && self.older_than.is_zero()
            && self.longer_than.0 == 0
        {
            return Err(
                "at least one of source, expression, older_than and longer_than is required".to_owned()
            );
        }
        if !self.value.is_empty() && !self.expression.is_empty() {
            return Err("value and expression are mutually exclusive".to_owned());
        }
        if !self.value.is_empty() && self.source.is_empty() {
            return Err("value requires source".to_owned());
        }
        compile(&self.expression).map(drop)
    }

    pub(super) fn build(&self, context: &BuildContext<'_>) -> Result<DropStage, BuildError> {
        let expression = (!self.expression.is_empty()).then(|| compile(&self.expression)).transpose();
        let reason = Some(self.drop_counter_reason.as_str()).filter(|reason| !reason.is_empty());
        Ok(DropStage {
            block: self.clone(),
            sources: self.source.split(',').filter(|_| !self.source.is_empty()).map(str::to_owned).collect(),
            expression: expression.map_err(BuildError::new)?,
            dropped: context.dropped_counter(reason.unwrap_or("drop_stage"))?,
        })
    }
}

pub(super) struct DropStage {
    block: Drop,
    sources: Vec<String>,
    expression: Option<Regex>,
    dropped: IntCounter,
}

impl Edit for DropStage {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        let should_drop = self.should_drop(row);
        self.dropped.inc_by(u64::from(should_drop));
        !should_drop
    }
}

impl DropStage {
    fn should_drop(&self, row: &Row<'_>) -> bool {
        let Drop { value, separator, older_than, longer_than, .. } = &self.block;
        if longer_than.0 > 0 && row.line.len() as u64 <= longer_than.0 {
            return false;
        }
        let age = now().saturating_sub(row.time);
        if !older_than.is_zero() && i128::from(age) <= older_than.as_nanos() as i128 {
            return false;
        }
        if self.sources.is_empty() {
            return self.expression.as_ref().is_none_or(|expression| expression.is_match(&row.line));
        }
        if value.is_empty() && self.expression.is_none() {
            return self.sources.iter().all(|name| row.value(name).is_some());
        }
        let mut texts = Vec::new();
        for value in self.sources.iter().filter_map(|name| row.value(name)) {
            // A null value cannot be compared.
            let Some(text) = value.text() else { return false };
            texts.push(text);
        }
        let joined = texts.join(if separator.is_empty() { ";" } else { separator });
        self.expression.as_ref().map_or(joined == *value, |expression| expression.is_match(&joined))
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{config_error, run};

    #[test]
    fn match_runs_nested_stages_on_selected_lines() {
        let stages = r#"
            stage.json { expressions = {app = "", x = ""} }
            stage.match {
                selector = "{app=\"a\"} |= \"1\""
                stage.labels { values = {v = "app"} }
                stage.match {
                    selector            = "{v=\"a\"}"
                    action              = "drop"
                    drop_counter_reason = "inner"
                }
            }
            stage.match {
                selector = "{app=\"a\"} |= \"2\""
                action   = "drop"
            }
        "#;
        // The nested pipeline starts by copying the labels into the extracted values, overwriting earlier
        // ones.
        let out = run(stages, &[r#"{"app":"b","x":1}"#, r#"{"x":2}"#, "3"]);
        assert_eq!(out.lines(), ["3"]);
        assert!(out.metrics().contains("loki_process_dropped_lines_total{reason=\"inner\"} 1"));
        assert!(out.metrics().contains("loki_process_dropped_lines_total{reason=\"match_stage\"} 1"));
        assert!(out.is_acknowledged());
        assert!(
            config_error("stage.match { selector = \"{a=\\\"b\\\"}\" }")
                .contains("requires at least one stage")
        );
    }

    #[test]
    fn lines_are_dropped_if_all_conditions_apply() {
        let lines = [r#"{"level":"debug","msg":"a"}"#, r#"{"level":"info","msg":"long long long"}"#, "plain"];
        for (block, kept) in [
            ("source = \"level\"", vec![2]),
            ("source = \"level\"\nvalue = \"debug\"", vec![1, 2]),
            ("source = \"level,msg\"\nexpression = \"^debug;a$\"", vec![1, 2]),
            ("source = \"level,msg\"\nseparator = \"#\"\nvalue = \"debug#a\"", vec![1, 2]),
            ("expression = \"^p\"", vec![0, 1]),
            ("longer_than = \"30B\"", vec![0, 2]),
            ("longer_than = 30\nexpression = \"plain\"", vec![0, 1, 2]),
            ("older_than = \"1h\"", vec![0, 1, 2]),
            ("source = \"missing\"\nexpression = \"x\"", vec![0, 1, 2]),
        ] {
            let stages = format!(
                "stage.regex {{ expression = \"\\\"level\\\":\\\"(?P<level>\\\\w+)\\\",\\\"msg\\\":\\\"(?P<msg>[^\\\"]+)\" }}\nstage.drop {{\n{block}\n}}"
            );
            let expected: Vec<&str> = kept.into_iter().map(|line: usize| lines[line]).collect();
            assert_eq!(run(&stages, &lines).lines(), expected, "{block}");
        }
        assert!(config_error("stage.drop {}").contains("at least one of"));
        assert!(config_error("stage.drop { value = \"x\" }").contains("at least one of"));
    }
}
