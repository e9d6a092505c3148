//! Detects blocks that are unchanged from the running graph, regardless of their position in the file. They
//! are neither checked nor decoded again, so a reload spends little time on unaffected blocks.

use std::mem::discriminant;
use std::sync::Arc;

use syntax::ast::{Block, Expr, ExprKind, Ident, ObjectField, Stmt};
use syntax::{Scope, Value};

use super::{Dependency, Kind, PlannedNode};
use crate::graph::Node;

/// Whether both nodes have the same syntax, and all their names resolve to the same nodes and values.
pub(super) fn is_same_node(new: &PlannedNode, old: &Node) -> bool {
    let is_same = |new: &Dependency, old: &Dependency| new.id == old.id && new.name == old.name;
    matches!(new.kind, Kind::Component(_) | Kind::Argument | Kind::Export)
        && new.module.has_dynamic_values == old.module.has_dynamic_values
        && all_pairs(&new.dependencies, &old.dependencies, is_same)
        && Scopes { new: new.scope.scope(), old: old.scope.scope() }.is_same_block(&new.block, &old.block)
}

/// Applies [`is_same_value`] pairwise.
pub(crate) fn are_same_values(new: &[Value], old: &[Value]) -> bool {
    all_pairs(new, old, is_same_value)
}

/// Whether no expression can distinguish the values. This is stricter than `==`, because `1 / 2` differs from
/// `1.0 / 2`.
pub(crate) fn is_same_value(new: &Value, old: &Value) -> bool {
    match (new, old) {
        (Value::Number(new), Value::Number(old)) => discriminant(new) == discriminant(old) && new == old,
        (Value::Array(new), Value::Array(old)) => Arc::ptr_eq(new, old) || new.eq_by(old, is_same_value),
        (Value::Object(new), Value::Object(old)) => {
            let mut fields = new.iter().zip(old.iter());
            Arc::ptr_eq(new, old)
                || new.len() == old.len()
                    && fields.all(|(new, old)| new.0 == old.0 && is_same_value(new.1, old.1))
        }
        (Value::Function(new), Value::Function(old)) => new.name() == old.name(),
        _ => discriminant(new) == discriminant(old) && new == old,
    }
}

fn all_pairs<T>(new: &[T], old: &[T], is_same: impl Fn(&T, &T) -> bool) -> bool {
    new.len() == old.len() && new.iter().zip(old).all(|(new, old)| is_same(new, old))
}

/// The outer scopes of the two blocks that are compared.
struct Scopes<'a> {
    new: &'a Scope,
    old: &'a Scope,
}

impl Scopes<'_> {
    fn is_same_block(&self, new: &Block, old: &Block) -> bool {
        let is_same = |new: &Stmt, old: &Stmt| match (new, old) {
            (Stmt::Block(new), Stmt::Block(old)) => self.is_same_block(new, old),
            (Stmt::Attribute(new), Stmt::Attribute(old)) => {
                new.name.name == old.name.name && self.is_same_expression(&new.value, &old.value)
            }
            _ => false,
        };
        all_pairs(&new.name, &old.name, |new: &Ident, old| new.name == old.name)
            && new.label() == old.label()
            && all_pairs(&new.body.statements, &old.body.statements, is_same)
    }

    fn is_same_expression(&self, new: &Expr, old: &Expr) -> bool {
        use ExprKind::{Access, Array, Binary, Call, Identifier, Index, Literal, Object, Paren, Unary};
        let is_same = |new: &Expr, old: &Expr| self.is_same_expression(new, old);
        match (&new.kind, &old.kind) {
            (Identifier(new), Identifier(old)) => new == old && self.name(new),
            (Literal(new), Literal(old)) => new == old,
            (Array(new), Array(old)) => all_pairs(new, old, is_same),
            (Object(new), Object(old)) => all_pairs(new, old, |new: &ObjectField, old| {
                new.key.name == old.key.name && is_same(&new.value, &old.value)
            }),
            (Access(new, field), Access(old, other)) => field.name == other.name && is_same(new, old),
            (Index(new, index), Index(old, other)) => is_same(new, old) && is_same(index, other),
            (Call(new, arguments), Call(old, other)) => {
                is_same(new, old) && all_pairs(arguments, other, is_same)
            }
            (Unary(operator, new), Unary(other, old)) => operator == other && is_same(new, old),
            (Binary(new), Binary(old)) => {
                new.operator == old.operator
                    && is_same(&new.left, &old.left)
                    && is_same(&new.right, &old.right)
            }
            (Paren(new), Paren(old)) => is_same(new, old),
            _ => false,
        }
    }

    fn name(&self, name: &str) -> bool {
        // Treat `sys` and deprecated names as changed, so that each load repeats the warnings about them and
        // about unset variables.
        match (self.new.lookup(name), self.old.lookup(name)) {
            _ if name == "sys" => false,
            (Some(Value::Function(_)), _) if self.new.replacement(name).is_some() => false,
            (Some(new), Some(old)) => is_same_value(new, old),
            (new, old) => new.is_none() && old.is_none(),
        }
    }
}
