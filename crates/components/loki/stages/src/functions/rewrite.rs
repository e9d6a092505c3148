//! Rewrites a template's syntax tree to add what `gotmpl` lacks: the check for undefined functions, method
//! calls, Go's float format and functions that modify a dictionary.

use std::sync::Arc;

use gotmpl::Value;
use gotmpl::parse::{CommandNode, Expr, ListNode, Node, PipeNode, Pos, SmolStr};

use super::Parameter::Any;
use super::{Arguments, Function, Outcome, check_function, dates, display, exec_error, text, versions};

/// The functions that rewritten templates call. Their names are not valid identifiers.
pub(super) const FUNCTIONS: &[Function] = &[
    (&["<print>"], &[Any], |a| {
        if a.value(0) == Value::Nil { Ok(Value::Nil) } else { text(display(&a.value(0))) }
    }),
    (&["<member>"], &[Any], member),
];

/// The functions that modify their first argument.
const MUTATORS: [&str; 6] = ["set", "unset", "merge", "mustMerge", "mergeOverwrite", "mustMergeOverwrite"];

/// Reads a field or calls a method. The arguments are the name, the receiver and the method's arguments.
fn member(a: &Arguments<'_>) -> Outcome {
    let name = a.text(0);
    match a.value(1) {
        Value::Nil => Ok(Value::Nil),
        Value::Map(fields) if a.values.len() == 2 => {
            Ok(fields.get(name.as_str()).cloned().unwrap_or(Value::Nil))
        }
        Value::Map(_) => versions::method(&name, a),
        Value::String(_) => dates::method(&name, a),
        other => Err(exec_error(format!("can't evaluate field {name} in type {}", other.type_name()))),
    }
}

/// Rewrites `list` in place. Fails if it uses an unsupported function.
pub(crate) fn rewrite(list: &mut ListNode) -> Result<(), String> {
    for node in &mut list.nodes {
        match node {
            Node::Action(action) => {
                rewrite_pipe(&mut action.pipe)?;
                if action.pipe.decl.is_empty() {
                    let pos = action.pos;
                    action.pipe.commands.push(CommandNode { pos, args: vec![identifier(pos, "<print>")] });
                }
            }
            Node::If(branch) | Node::Range(branch) | Node::With(branch) => {
                rewrite_pipe(&mut branch.pipe)?;
                rewrite(&mut branch.body)?;
                branch.else_body.iter_mut().try_for_each(rewrite)?;
            }
            Node::Template(call) => call.pipe.iter_mut().try_for_each(rewrite_pipe)?,
            Node::Define(define) => rewrite(&mut define.body)?,
            Node::List(list) => rewrite(list)?,
            Node::Text(_) | Node::Break(_) | Node::Continue(_) => {}
        }
    }
    Ok(())
}

fn rewrite_pipe(pipe: &mut PipeNode) -> Result<(), String> {
    let is_discarded = pipe.decl.iter().any(|name| name.as_str() == "$_");
    for mut command in std::mem::take(&mut pipe.commands) {
        let pos = command.pos;
        let mut args = Vec::new();
        for mut argument in std::mem::take(&mut command.args) {
            rewrite_expression(&mut argument)?;
            match method_call(&argument) {
                Some(call) if args.is_empty() => args = call,
                Some(call) => args.push(parenthesize(pos, call)),
                None => args.push(argument),
            }
        }
        encode_time_argument(&mut pipe.commands, &mut args, pos);
        let modified = modified_variable(&args, is_discarded)?;
        pipe.commands.push(CommandNode { pos, args });
        // Values are immutable, so `set $d k v` becomes `($d = set $d k v)`.
        if let Some(variable) = modified {
            let commands = std::mem::take(&mut pipe.commands);
            let assignment = PipeNode { pos, decl: vec![variable], commands, is_assign: true };
            pipe.commands.push(CommandNode { pos, args: vec![Expr::Pipe(pos, assignment)] });
        }
    }
    Ok(())
}

/// Converts a time to RFC 3339 before a function encodes it as JSON. Times are strings at run time, so only
/// the direct result of a time function can be recognized.
fn encode_time_argument(previous: &mut Vec<CommandNode>, args: &mut [Expr], pos: Pos) {
    const ENCODERS: &[&str] =
        &["toJson", "mustToJson", "toRawJson", "mustToRawJson", "toPrettyJson", "mustToPrettyJson"];
    if !args.first().is_some_and(|function| is_one_of(function, ENCODERS)) {
        return;
    }
    let ends_with_time = |commands: &[CommandNode]| {
        let function = commands.last().and_then(|command| command.args.first());
        function.is_some_and(|function| is_one_of(function, dates::TIME_FUNCTIONS))
    };
    let convert = identifier(pos, "<rfc3339>");
    if let Some(argument) = args.get_mut(1) {
        let is_time = match &*argument {
            Expr::Pipe(_, pipe) => ends_with_time(&pipe.commands),
            other => is_one_of(other, dates::TIME_FUNCTIONS),
        };
        if is_time {
            *argument = parenthesize(pos, vec![convert, parenthesize(pos, vec![argument.clone()])]);
        }
    } else if ends_with_time(previous.as_slice()) {
        previous.push(CommandNode { pos, args: vec![convert] });
    }
}

/// Whether an expression is one of the function names.
fn is_one_of(expression: &Expr, names: &[&str]) -> bool {
    matches!(expression, Expr::Identifier(_, name) if names.contains(&name.as_str()))
}

fn modified_variable(args: &[Expr], is_discarded: bool) -> Result<Option<SmolStr>, String> {
    let [Expr::Identifier(_, name), target, ..] = args else { return Ok(None) };
    if !MUTATORS.contains(&name.as_str()) {
        return Ok(None);
    }
    match target {
        Expr::Variable(_, variable, fields) if fields.is_empty() => Ok(Some(variable.clone())),
        _ if is_discarded => Err(format!(
            "{name} modifies only a dictionary that is a variable; assign the dictionary to a variable first"
        )),
        _ => Ok(None),
    }
}

fn rewrite_expression(expression: &mut Expr) -> Result<(), String> {
    match expression {
        Expr::Identifier(_, name) => check_function(name.as_str()),
        Expr::Pipe(_, pipe) => rewrite_pipe(pipe),
        Expr::Chain(_, inner, _) => rewrite_expression(inner),
        _ => Ok(()),
    }
}

/// Converts a chain of fields that contains a method name to nested calls, and returns the outermost call.
fn method_call(expression: &Expr) -> Option<Vec<Expr>> {
    let pos = expression.pos();
    let (mut receiver, fields) = match expression {
        Expr::Field(_, fields) => (Expr::Dot(pos), fields),
        Expr::Variable(_, name, fields) => (Expr::Variable(pos, name.clone(), Vec::new()), fields),
        Expr::Chain(_, inner, fields) => (Expr::clone(inner), fields),
        _ => return None,
    };
    let mut methods = dates::METHODS.iter().chain(versions::METHODS).copied();
    if !methods.any(|method| fields.iter().any(|field| field.as_str() == method)) {
        return None;
    }
    let call = |name: &SmolStr, receiver: Expr| {
        vec![identifier(pos, "<member>"), Expr::String(pos, Arc::from(name.as_str())), receiver]
    };
    let (last, path) = fields.split_last()?;
    for field in path {
        receiver = parenthesize(pos, call(field, receiver));
    }
    Some(call(last, receiver))
}

fn identifier(pos: Pos, name: &str) -> Expr {
    Expr::Identifier(pos, SmolStr::from(name))
}

fn parenthesize(pos: Pos, args: Vec<Expr>) -> Expr {
    Expr::Pipe(
        pos,
        PipeNode { pos, decl: Vec::new(), commands: vec![CommandNode { pos, args }], is_assign: false },
    )
}
