//! The operators and functions of JSONPath filters.

/// The spelling, meaning and precedence of each binary operator. Each precedes those that are a prefix of it.
pub(super) const OPERATORS: [(&str, BinaryOp, u8); 18] = [
    ("||", BinaryOp::Or, 1),
    ("&&", BinaryOp::And, 2),
    ("==", BinaryOp::Equal, 3),
    ("!=", BinaryOp::NotEqual, 3),
    ("<=", BinaryOp::Test(Test::LessOrEqual), 3),
    (">=", BinaryOp::Test(Test::GreaterOrEqual), 3),
    ("<", BinaryOp::Test(Test::Less), 3),
    (">", BinaryOp::Test(Test::Greater), 3),
    ("=~", BinaryOp::Test(Test::Search), 3),
    ("~=", BinaryOp::Test(Test::Search), 3),
    ("in", BinaryOp::Test(Test::In), 3),
    ("has", BinaryOp::Exists, 3),
    ("exists", BinaryOp::Exists, 3),
    ("empty", BinaryOp::Test(Test::Empty), 3),
    ("+", BinaryOp::Arithmetic(Arithmetic::Add), 4),
    ("-", BinaryOp::Arithmetic(Arithmetic::Subtract), 4),
    ("*", BinaryOp::Arithmetic(Arithmetic::Multiply), 5),
    ("/", BinaryOp::Arithmetic(Arithmetic::Divide), 5),
];

/// The functions with one argument.
pub(super) const UNARY_FUNCTIONS: [(&str, UnaryOp); 3] =
    [("length", UnaryOp::Length), ("count", UnaryOp::Count), ("value", UnaryOp::Value)];

/// The functions with two arguments.
pub(super) const BINARY_FUNCTIONS: [(&str, Test); 2] = [("match", Test::Match), ("search", Test::Search)];

/// `!`, or a function with one argument.
#[derive(Clone, Copy)]
pub(super) enum UnaryOp {
    Not,
    Length,
    Count,
    Value,
}

/// An operator, or a function with two arguments.
#[derive(Clone, Copy)]
pub(super) enum BinaryOp {
    Or,
    And,
    Equal,
    NotEqual,
    Exists,
    Test(Test),
    Arithmetic(Arithmetic),
}

/// A condition that holds if any pair of the operands' values meets it.
#[derive(Clone, Copy)]
pub(super) enum Test {
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    In,
    Empty,
    /// A regular expression matches the whole string.
    Match,
    /// A regular expression matches a part of the string.
    Search,
}

/// An operation on each pair of the operands' values.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
}
