//! The PromQL syntax tree. The parser checks types, so the evaluator does not need to.

use regex_lite::Regex;

use super::aggregate::Aggregation;
use super::binary::Operator;
use super::functions::Function;
use super::selector::Selector;

/// The type of an expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Scalar,
    Vector,
    /// A range vector: the samples of each series within a window.
    Range,
}

impl Kind {
    pub(super) fn name(self) -> &'static str {
        match self {
            Kind::Scalar => "a scalar",
            Kind::Vector => "an instant vector",
            Kind::Range => "a range vector such as metric[5m]",
        }
    }
}

/// A node of the syntax tree. Times are in milliseconds.
#[derive(Clone, Debug)]
pub(super) enum Expression {
    Number(f64),
    /// An empty vector, in place of a part that cannot be evaluated.
    Empty,
    Select(Selector),
    Range {
        of: Selector,
        length: i64,
    },
    Subquery {
        of: Box<Expression>,
        length: i64,
        step: Option<i64>,
        offset: i64,
        /// Whether the subquery has an `@` modifier, as in a [`Selector`].
        is_pinned: bool,
    },
    Negative(Box<Expression>),
    Call {
        function: &'static Function,
        arguments: Vec<Expression>,
    },
    /// `absent` and `absent_over_time`: 1 if `of` is empty, with the labels of its selector's equality matchers.
    Absent {
        of: Box<Expression>,
        labels: Vec<(String, String)>,
    },
    /// `label_replace`: sets a label from a regular expression match on another label.
    Replace {
        of: Box<Expression>,
        label: String,
        to: String,
        from: String,
        pattern: Regex,
    },
    /// `label_join`: sets a label to the joined values of other labels.
    Join {
        of: Box<Expression>,
        label: String,
        separator: String,
        from: Vec<String>,
    },
    /// Copies the sample value into a label, as the first stage of `count_values`.
    ValueToLabel {
        of: Box<Expression>,
        label: String,
    },
    /// An aggregation. `number` is its scalar parameter, which is ignored if it takes none.
    Aggregate {
        aggregation: &'static Aggregation,
        number: Box<Expression>,
        of: Box<Expression>,
        grouping: Grouping,
    },
    Binary {
        operator: Operator,
        sides: Box<[Expression; 2]>,
        is_bool: bool,
        matching: Matching,
    },
}

/// Selects labels for grouping or matching: only those listed, or all others.
#[derive(Clone, Debug)]
pub(super) enum Grouping {
    By(Vec<String>),
    Without(Vec<String>),
}

impl Grouping {
    /// Whether the grouping selects `label`.
    pub(super) fn has(&self, label: &str) -> bool {
        match self {
            Grouping::By(labels) => labels.iter().any(|name| name == label),
            Grouping::Without(labels) => labels.iter().all(|name| name != label),
        }
    }
}

/// The vector matching clause of a binary operator.
#[derive(Clone, Debug)]
pub(super) struct Matching {
    /// `on` or `ignoring`.
    pub(super) labels: Grouping,
    /// For `group_left` or `group_right`: the "many" side, and the labels to copy from the "one" side.
    pub(super) many: Option<(Side, Vec<String>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Left,
    Right,
}

impl Expression {
    /// Calls `visit` on this expression and all its subexpressions, in pre-order.
    pub(super) fn each<'a>(&'a self, visit: &mut dyn FnMut(&'a Expression)) {
        visit(self);
        self.operands().into_iter().for_each(|operand| operand.each(visit));
    }

    pub(super) fn operands(&self) -> Vec<&Expression> {
        match self {
            Expression::Number(_) | Expression::Empty | Expression::Select(_) | Expression::Range { .. } => Vec::new(),
            Expression::Subquery { of, .. }
            | Expression::Negative(of)
            | Expression::Absent { of, .. }
            | Expression::Replace { of, .. }
            | Expression::Join { of, .. }
            | Expression::ValueToLabel { of, .. } => vec![of],
            Expression::Call { arguments, .. } => arguments.iter().collect(),
            Expression::Aggregate { number, of, .. } => vec![number, of],
            Expression::Binary { sides, .. } => sides.iter().collect(),
        }
    }

    pub(super) fn operands_mut(&mut self) -> Vec<&mut Expression> {
        match self {
            Expression::Number(_) | Expression::Empty | Expression::Select(_) | Expression::Range { .. } => Vec::new(),
            Expression::Subquery { of, .. }
            | Expression::Negative(of)
            | Expression::Absent { of, .. }
            | Expression::Replace { of, .. }
            | Expression::Join { of, .. }
            | Expression::ValueToLabel { of, .. } => vec![of],
            Expression::Call { arguments, .. } => arguments.iter_mut().collect(),
            Expression::Aggregate { number, of, .. } => vec![number, of],
            Expression::Binary { sides, .. } => sides.iter_mut().collect(),
        }
    }

    /// Whether this expression contains a binary operator with an `on` clause.
    pub(super) fn has_join(&self) -> bool {
        let mut found = false;
        self.each(&mut |expression| {
            found |=
                matches!(expression, Expression::Binary { matching: Matching { labels: Grouping::By(_), .. }, .. });
        });
        found
    }

    /// The name of the outermost function or aggregation, if the expression is one.
    pub(super) fn function(&self) -> Option<&'static str> {
        match self {
            Expression::Call { function, .. } => Some(function.name),
            // Skip the synthetic `count` that implements `count_values`. The inner `ValueToLabel` node reports that
            // name.
            Expression::Aggregate { of, .. } if matches!(**of, Expression::ValueToLabel { .. }) => None,
            Expression::Aggregate { aggregation, .. } => Some(aggregation.name),
            Expression::Absent { of, .. } if of.kind() == Kind::Range => Some("absent_over_time"),
            Expression::Absent { .. } => Some("absent"),
            Expression::Replace { .. } => Some("label_replace"),
            Expression::Join { .. } => Some("label_join"),
            Expression::ValueToLabel { .. } => Some("count_values"),
            _ => None,
        }
    }

    pub(super) fn kind(&self) -> Kind {
        match self {
            Expression::Number(_) => Kind::Scalar,
            Expression::Range { .. } | Expression::Subquery { .. } => Kind::Range,
            Expression::Negative(of) => of.kind(),
            Expression::Call { function, .. } => function.yields(),
            Expression::Binary { sides, .. } if sides.iter().all(|side| side.kind() == Kind::Scalar) => Kind::Scalar,
            _ => Kind::Vector,
        }
    }
}
