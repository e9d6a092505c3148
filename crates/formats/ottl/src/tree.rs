//! The syntax tree of statements, before name resolution.

/// An expression with its byte offset.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Node {
    pub at: usize,
    pub kind: NodeKind,
}

/// The kind of an expression.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum NodeKind {
    Nil,
    Text(String),
    Bool(bool),
    Bytes(Vec<u8>),
    Int(i64),
    Double(f64),
    /// An enum symbol, or a function name passed as an argument.
    Name(String),
    Path(Path),
    Call(Call),
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
    Negated(Box<Node>),
    Arithmetic(Box<Node>, char, Box<Node>),
}

/// `span.attributes["a"]`
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Path {
    pub at: usize,
    pub fields: Vec<Field>,
}

/// A dot-separated segment of a path.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Field {
    pub at: usize,
    pub name: String,
    pub keys: Vec<Node>,
}

/// `name(arguments)["key"]`
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Call {
    pub at: usize,
    pub name: String,
    pub arguments: Vec<Argument>,
    pub keys: Vec<Node>,
}

/// A positional or named argument.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Argument {
    pub name: Option<String>,
    pub value: Node,
}

/// A boolean expression.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum BoolExpr {
    Or(Vec<BoolExpr>),
    And(Vec<BoolExpr>),
    Not(Box<BoolExpr>),
    Comparison(Node, &'static str, Node),
    /// `true`, `false` or a call.
    Plain(Node),
}

/// `edit(arguments) where condition`
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Statement {
    pub edit: Call,
    pub condition: Option<BoolExpr>,
}

impl Path {
    /// Returns the path as written, without keys.
    pub(crate) fn name(&self) -> String {
        self.fields.iter().map(|field| field.name.as_str()).collect::<Vec<_>>().join(".")
    }
}
