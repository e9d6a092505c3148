//! Corrections for blocks that a validation hook rejects, mostly relabeling rules.

use syntax::ast::Block;
use syntax::{Mistake, quoted};

use super::Correction;
use crate::string_attribute;

/// The openings of the lookaround groups of Perl.
const LOOKAROUNDS: [&str; 4] = ["(?=", "(?!", "(?<=", "(?<!"];

/// Returns the correction of an error about a whole block.
pub(super) fn correct(block: &Block, mistake: Mistake) -> Option<Correction> {
    if mistake == Mistake::ExclusiveSettings {
        return Some(Correction::describe("keep one of these settings, and remove the others"));
    }

    match block.full_name().as_str() {
        "rule" | "write_relabel_config" => correct_rule(block, mistake),
        "stage.match" if mistake == Mistake::SelectorWithoutBraces => {
            let (expr, selector) = string_attribute(&block.body, "selector")?;
            let is_matcher = selector.contains('=') && selector.ends_with('"') && !selector.contains('|');
            is_matcher.then(|| Correction::replace(expr.span, &quoted(&format!("{{{selector}}}"))))
        }
        _ => None,
    }
}

fn correct_rule(rule: &Block, mistake: Mistake) -> Option<Correction> {
    if mistake == Mistake::MissingTargetLabel {
        let help = "add `target_label = \"…\"`, or set `action`, whose default is `replace`";
        return Some(Correction::describe(help));
    }

    if mistake == Mistake::UnknownAction {
        let (expr, action) = string_attribute(&rule.body, "action")?;
        let intended = syntax::closest(&action, model::relabel::Action::names())?;
        return Some(Correction::replace(expr.span, &quoted(intended)));
    }

    let (expr, regex) = string_attribute(&rule.body, "regex").filter(|_| mistake == Mistake::InvalidRegex)?;
    if LOOKAROUNDS.iter().any(|group| regex.contains(group)) {
        let help = "RE2 has no lookaround; to exclude values, match them in a rule with `action = \"drop\"`";
        return Some(Correction::describe(help));
    }

    // Each `*` of a glob stands for any text.
    let pattern = regex.replace(".*", "*").replace('*', ".*");
    regex.starts_with('*').then(|| Correction::replace(expr.span, &quoted(&pattern)))
}
