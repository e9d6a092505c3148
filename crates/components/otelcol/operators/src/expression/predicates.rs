//! The functions that evaluate a predicate for each element of a list, such as `any(list, # > 1)`.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::operator::BinaryOp;
use super::scope::{Element, Scope};
use super::{Expression, arithmetic, compare, expect_bool, number};
use crate::entry::{Value, type_name};

/// The maximum nesting of the result of `reduce`, which can grow with each element. Values are copied and
/// dropped recursively.
const MAX_ACCUMULATOR_DEPTH: usize = 100;

/// A function whose second argument is a predicate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Function {
    All,
    Any,
    Count,
    Filter,
    Find,
    FindIndex,
    FindLast,
    FindLastIndex,
    GroupBy,
    Map,
    None,
    One,
    Reduce,
    SortBy,
    Sum,
}

/// The functions by name.
pub(super) const PREDICATE_FUNCTIONS: &[(&str, Function)] = &[
    ("all", Function::All),
    ("any", Function::Any),
    ("count", Function::Count),
    ("filter", Function::Filter),
    ("find", Function::Find),
    ("findIndex", Function::FindIndex),
    ("findLast", Function::FindLast),
    ("findLastIndex", Function::FindLastIndex),
    ("groupBy", Function::GroupBy),
    ("map", Function::Map),
    ("none", Function::None),
    ("one", Function::One),
    ("reduce", Function::Reduce),
    ("sortBy", Function::SortBy),
    ("sum", Function::Sum),
];

impl Function {
    /// Returns the allowed numbers of arguments, including the list.
    pub(super) const fn argument_counts(self) -> RangeInclusive<usize> {
        match self {
            Self::Count | Self::Sum => 1..=2,
            Self::Reduce | Self::SortBy => 2..=3,
            _ => 2..=2,
        }
    }
}

/// A call of a [`Function`].
#[derive(Clone, Debug)]
pub(crate) struct PredicateCall {
    pub(super) function: Function,
    pub(super) list: Expression,
    pub(super) predicate: Expression,
    /// The initial value of `reduce`, or the order of `sortBy`.
    pub(super) option: Option<Expression>,
}

impl PredicateCall {
    pub(super) fn evaluate(&self, scope: Scope<'_, '_>) -> Result<Value<'static>, String> {
        let list = self.list.evaluate_in(scope)?;
        let Value::List(values) = &*list else {
            return Err(format!("expected a list, but found {}", type_name(&list)));
        };
        let option = self.option.as_ref().map(|option| option.evaluate_in(scope)).transpose()?;

        let elements = Elements { values, predicate: &self.predicate, scope };
        let indices = 0..values.len();
        let value_at = |index: Option<usize>| index.map_or(Value::Empty, |index| values[index].clone());
        let index_value = |index: Option<usize>| index.map_or(Value::Empty, |index| Value::Int(index as i64));

        let result = match self.function {
            Function::All => Value::Bool(elements.first_mismatch(indices)?.is_none()),
            Function::Any => Value::Bool(elements.first_match(indices)?.is_some()),
            Function::None => Value::Bool(elements.first_match(indices)?.is_none()),
            Function::One => Value::Bool(elements.matching()?.len() == 1),
            Function::Count => Value::Int(elements.matching()?.len() as i64),
            Function::Filter => Value::List(elements.matching()?.into_iter().cloned().collect()),
            Function::Find => value_at(elements.first_match(indices)?),
            Function::FindIndex => index_value(elements.first_match(indices)?),
            Function::FindLast => value_at(elements.first_match(indices.rev())?),
            Function::FindLastIndex => index_value(elements.first_match(indices.rev())?),
            Function::Map => Value::List(elements.results()?),
            Function::Sum => elements.sum()?,
            Function::GroupBy => elements.group()?,
            Function::SortBy => elements.sort(option.as_deref())?,
            Function::Reduce => elements.reduce(option.as_deref())?,
        };
        Ok(result.into_owned())
    }
}

/// The elements of a list, and the predicate to apply to them.
struct Elements<'a, 'b> {
    values: &'a [Value<'a>],
    predicate: &'a Expression,
    scope: Scope<'a, 'b>,
}

impl<'a> Elements<'a, '_> {
    /// Evaluates the predicate for one element.
    fn apply<'c>(
        &'c self,
        index: usize,
        accumulator: Option<&'c Value<'c>>,
    ) -> Result<Cow<'c, Value<'c>>, String> {
        self.scope.budget.step()?;

        let element = Element { value: &self.values[index], index, accumulator };
        let scope = Scope { element: Some(element), ..self.scope };
        self.predicate.evaluate_in(scope)
    }

    /// Returns the first of `indices` for which the predicate is true. Later ones are not evaluated.
    fn first_match(&self, indices: impl Iterator<Item = usize>) -> Result<Option<usize>, String> {
        for index in indices {
            if expect_bool(&*self.apply(index, None)?)? {
                return Ok(Some(index));
            }
        }
        Ok(None)
    }

    /// Returns the first of `indices` for which the predicate is false. Later ones are not evaluated.
    fn first_mismatch(&self, indices: impl Iterator<Item = usize>) -> Result<Option<usize>, String> {
        for index in indices {
            if !expect_bool(&*self.apply(index, None)?)? {
                return Ok(Some(index));
            }
        }
        Ok(None)
    }

    /// Returns the elements for which the predicate is true.
    fn matching(&self) -> Result<Vec<&'a Value<'a>>, String> {
        let mut matching = Vec::new();
        for (index, value) in self.values.iter().enumerate() {
            if expect_bool(&*self.apply(index, None)?)? {
                matching.push(value);
            }
        }
        Ok(matching)
    }

    /// Returns the result of the predicate for each element.
    fn results(&self) -> Result<Vec<Value<'_>>, String> {
        let mut results = Vec::with_capacity(self.values.len());
        for index in 0..self.values.len() {
            let result = self.apply(index, None)?;
            self.scope.budget.store(&result)?;
            results.push(result.into_owned());
        }
        Ok(results)
    }

    fn sum(&self) -> Result<Value<'static>, String> {
        let mut sum = Value::Int(0);
        for index in 0..self.values.len() {
            let term = self.apply(index, None)?;
            sum = arithmetic(BinaryOp::Add, &sum, &term)
                .ok_or_else(|| format!("sum() expects numbers, but found {}", type_name(&term)))?;
        }
        Ok(sum)
    }

    /// Groups the elements by the text of their result, because the keys of a map are strings.
    fn group(&self) -> Result<Value<'a>, String> {
        let mut groups: BTreeMap<String, Vec<Value<'a>>> = BTreeMap::new();
        for (key, value) in self.results()?.iter().zip(self.values) {
            if matches!(key, Value::List(_) | Value::Map(_)) {
                return Err(format!("groupBy() cannot use {} as a key", type_name(key)));
            }
            groups.entry(key.to_text().into_owned()).or_default().push(value.clone());
        }

        let pairs = groups.into_iter().map(|(key, values)| (key.into(), Value::List(values)));
        Ok(Value::Map(pairs.collect()))
    }

    /// Sorts the elements by their results. Those with equal results keep their order.
    fn sort(&self, order: Option<&Value<'_>>) -> Result<Value<'a>, String> {
        let is_descending = match order.map(Value::as_text) {
            None | Some(Some("asc")) => false,
            Some(Some("desc")) => true,
            Some(_) => return Err("the order of sortBy() must be \"asc\" or \"desc\"".to_owned()),
        };

        let keys = self.results()?;
        if keys.windows(2).any(|pair| compare(&pair[0], &pair[1]).is_none()) {
            return Err("the keys of sortBy() must be all numbers or all strings".to_owned());
        }

        let mut sorted: Vec<(&Value<'_>, &Value<'_>)> = keys.iter().zip(self.values).collect();
        sorted.sort_by(|(left, _), (right, _)| {
            let ordering = compare_keys(left, right);
            if is_descending { ordering.reverse() } else { ordering }
        });
        Ok(Value::List(sorted.into_iter().map(|(_, value)| value.clone()).collect()))
    }

    /// Folds the elements. Without an initial value, the first element takes its place.
    fn reduce(&self, initial: Option<&Value<'_>>) -> Result<Value<'static>, String> {
        let first_index = usize::from(initial.is_none());
        let mut accumulator = initial
            .or(self.values.first())
            .map(|value| value.clone().into_owned())
            .ok_or("reduce() of an empty list needs an initial value")?;

        for index in first_index..self.values.len() {
            let next = self.apply(index, Some(&accumulator))?.into_owned().into_owned();

            if depth(&next) > MAX_ACCUMULATOR_DEPTH {
                return Err(format!("the result of reduce() has more than {MAX_ACCUMULATOR_DEPTH} levels"));
            }
            self.scope.budget.store(&next)?;
            accumulator = next;
        }
        Ok(accumulator)
    }
}

/// Compares two strings or two numbers. Sorting needs a total order, which [`compare`] is not for floats and
/// integers that convert to the same float.
fn compare_keys(left: &Value<'_>, right: &Value<'_>) -> Ordering {
    let (Some(left_number), Some(right_number)) = (number(left), number(right)) else {
        return left.as_text().cmp(&right.as_text());
    };

    left_number.total_cmp(&right_number).then_with(|| integer_part(left).cmp(&integer_part(right)))
}

fn integer_part(value: &Value<'_>) -> Option<i64> {
    match value {
        Value::Int(number) => Some(*number),
        Value::Double(number) => Some(*number as i64),
        _ => None,
    }
}

fn depth(value: &Value<'_>) -> usize {
    let deepest_child = match value {
        Value::List(values) => values.iter().map(depth).max(),
        Value::Map(pairs) => pairs.iter().map(|(_, value)| depth(value)).max(),
        _ => None,
    };
    deepest_child.map_or(0, |child| child + 1)
}

#[cfg(test)]
mod tests {
    use super::super::json::from_json;
    use super::*;
    use crate::entry::Entry;

    const BODY: &str = r#"{
        "tags": ["a", "bb", "ccc"],
        "items": [{"name": "x", "size": 3}, {"name": "y", "size": 1}, {"name": "x", "size": 2}]
    }"#;

    /// Returns the result as JSON.
    fn evaluate(text: &str) -> Result<String, String> {
        let expression = Expression::parse(text).unwrap();
        let entry = Entry::new(from_json(BODY).unwrap(), 0);

        let mut json = String::new();
        expression.evaluate(&entry)?.write_json(&mut json);
        Ok(json)
    }

    #[test]
    fn results_match_those_of_expr() {
        for (text, expected) in [
            ("[all(body.tags, len(#) > 0), all(body.tags, # == 'a'), all([], false)]", "[true,false,true]"),
            ("[any(body.tags, {# in ['bb']}), any([], true), any([1, 'a'], # > 0)]", "[true,false,true]"),
            ("[none(body.tags, # == 'a'), none([], true)]", "[false,true]"),
            ("[one(body.items, .name == 'y'), one(body.items, .name == 'x')]", "[true,false]"),
            ("filter(body.tags, # matches '^[bc]')", r#"["bb","ccc"]"#),
            ("map(body.items, .name + string(#index))", r#"["x0","y1","x2"]"#),
            ("body.items | filter(.size > 1) | map(#.name) | join(',')", r#""x,x""#),
            ("[count(body.items, .name == 'x'), count([true, false, true])]", "[2,2]"),
            ("[sum(body.items, .size), sum([1, 2]), sum([])]", "[6,3,0]"),
            ("find(body.items, .name == 'x').size", "3"),
            ("findLast(body.items, .name == 'x').size", "2"),
            ("findIndex(body.tags, len(#) > 1)", "1"),
            ("findLastIndex(body.tags, len(#) > 1)", "2"),
            ("[find([1], # > 1), findIndex([1], # > 1)]", "[null,null]"),
            ("[reduce(1..4, #acc * #), reduce([], #acc, 7)]", "[24,7]"),
            ("reduce(body.tags, #acc + # + string(#index), '-')", r#""-a0bb1ccc2""#),
            ("map(sortBy(body.items, .size), .size)", "[1,2,3]"),
            ("sortBy(body.tags, #, 'desc')", r#"["ccc","bb","a"]"#),
            ("sortBy(['10s', '-1h', '9s'], duration(#))", r#"["-1h","9s","10s"]"#),
            ("sortBy(['09 +00', '10 +02'], date(#, '15 -07'))", r#"["10 +02","09 +00"]"#),
            ("map(groupBy(body.items, .name).x, .size)", "[3,2]"),
            ("map([[1, 2], [3]], sum(map(#, # * 2)) + len(#))", "[8,7]"),
        ] {
            assert_eq!(evaluate(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn unsuitable_values_and_excessive_work_are_errors() {
        for (text, expected) in [
            ("all([1, 'a'], # > 0)", "cannot apply `>`"),
            ("any(body.missing, true)", "expected a list, but found nil"),
            ("filter(body.tags, #)", "expected a boolean"),
            ("reduce([], #acc + #)", "needs an initial value"),
            ("sortBy([1, 'a'], #)", "all numbers or all strings"),
            ("sortBy([1], #, 'up')", "the order of sortBy()"),
            ("any(1..2000, any(1..2000, false))", "steps"),
            ("reduce(1..100, #acc + #acc, 'a')", "steps"),
            ("reduce(1..1000, [#acc])", "levels"),
        ] {
            let error = evaluate(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn pointers_outside_their_predicate_and_wrong_argument_counts_do_not_parse() {
        for text in [
            "# > 1",
            ".name",
            "any(#, true)",
            "map([1], #acc)",
            "reduce([1], map([1], #acc))",
            "reduce([1], #acc, #)",
            "any([1])",
            "map([1], #, 1)",
        ] {
            assert!(Expression::parse(text).is_err(), "{text}");
        }
    }
}
