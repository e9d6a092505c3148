//! The data of a template: only those extracted values and labels that the template can read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gotmpl::Value as Data;
use gotmpl::parse::{Expr, ListNode, Node, PipeNode};

use super::row::Row;

/// The names that a template can read.
#[derive(Debug, PartialEq)]
pub(super) enum UsedNames {
    /// The template may use its data as a whole, as in `{{ toJson . }}`.
    All,
    Only(BTreeSet<Arc<str>>),
}

impl UsedNames {
    /// Analyzes a syntax tree. The result may have too many names, because it ignores that `with` and `range`
    /// change the dot.
    pub fn of(tree: &ListNode) -> Self {
        let mut names = Self::Only(BTreeSet::new());
        names.add_list(tree);
        names
    }

    pub fn contains(&self, name: &str) -> bool {
        match self {
            Self::All => true,
            Self::Only(names) => names.contains(name),
        }
    }

    /// Converts the extracted values with these names to template data.
    pub fn data(&self, row: &Row<'_>) -> BTreeMap<Arc<str>, Data> {
        let string = |text: &str| Data::String(Arc::from(text));

        match self {
            Self::All => {
                let values = row.values().into_iter();
                values.filter_map(|(name, value)| Some((Arc::from(&*name), string(&value.text()?)))).collect()
            }
            Self::Only(names) => {
                names.iter().filter_map(|name| Some((name.clone(), string(&row.text(name)?)))).collect()
            }
        }
    }

    fn add_list(&mut self, list: &ListNode) {
        for node in &list.nodes {
            match node {
                Node::Action(action) => self.add_pipe(&action.pipe),
                Node::If(branch) | Node::Range(branch) | Node::With(branch) => {
                    self.add_pipe(&branch.pipe);
                    self.add_list(&branch.body);
                    if let Some(else_body) = &branch.else_body {
                        self.add_list(else_body);
                    }
                }
                Node::List(list) => self.add_list(list),
                Node::Template(_) | Node::Define(_) => *self = Self::All,
                Node::Text(_) | Node::Break(_) | Node::Continue(_) => {}
            }
        }
    }

    fn add_pipe(&mut self, pipe: &PipeNode) {
        for argument in pipe.commands.iter().flat_map(|command| &command.args) {
            self.add_expression(argument);
        }
    }

    fn add_expression(&mut self, expression: &Expr) {
        let fields = match expression {
            Expr::Dot(_) => &[][..],
            Expr::Field(_, fields) => fields.as_slice(),
            Expr::Variable(_, name, fields) if name.as_str() == "$" => fields.as_slice(),
            Expr::Pipe(_, pipe) => return self.add_pipe(pipe),
            Expr::Chain(_, inner, _) => return self.add_expression(inner),
            // Another variable holds the result of an expression that is analyzed where it is assigned.
            Expr::Variable(..) => return,
            Expr::Identifier(..) | Expr::String(..) | Expr::Number(..) | Expr::Bool(..) | Expr::Nil(_) => {
                return;
            }
        };

        let Some(field) = fields.first() else {
            *self = Self::All;
            return;
        };
        if let Self::Only(names) = self {
            names.insert(Arc::from(field.as_str()));
        }
    }
}
