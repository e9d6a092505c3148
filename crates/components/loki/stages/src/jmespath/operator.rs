//! The operators in a syntax tree, and their spellings.

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum UnaryOp {
    Plus,
    Negate,
    Not,
    /// `&`, which passes an expression to a function without evaluating it.
    Reference,
}

impl UnaryOp {
    pub(super) fn from_symbol(symbol: &str) -> Option<Self> {
        Some(match symbol {
            "+" => Self::Plus,
            "-" | "\u{2212}" => Self::Negate,
            "!" => Self::Not,
            "&" => Self::Reference,
            _ => return None,
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BinaryOp {
    Pipe,
    Or,
    And,
    Equal,
    NotEqual,
    Numeric(NumericOp),
}

/// An operator that yields null unless both operands are numbers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum NumericOp {
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    Add,
    Subtract,
    Multiply,
    Divide,
    FloorDivide,
    Remainder,
}

impl BinaryOp {
    pub(super) fn from_symbol(symbol: &str) -> Option<Self> {
        Some(match symbol {
            "|" => Self::Pipe,
            "||" => Self::Or,
            "&&" => Self::And,
            "==" => Self::Equal,
            "!=" => Self::NotEqual,
            "<" => Self::Numeric(NumericOp::Less),
            "<=" => Self::Numeric(NumericOp::LessOrEqual),
            ">" => Self::Numeric(NumericOp::Greater),
            ">=" => Self::Numeric(NumericOp::GreaterOrEqual),
            "+" => Self::Numeric(NumericOp::Add),
            "-" | "\u{2212}" => Self::Numeric(NumericOp::Subtract),
            "*" | "\u{d7}" => Self::Numeric(NumericOp::Multiply),
            "/" | "\u{f7}" => Self::Numeric(NumericOp::Divide),
            "//" => Self::Numeric(NumericOp::FloorDivide),
            "%" => Self::Numeric(NumericOp::Remainder),
            _ => return None,
        })
    }
}
