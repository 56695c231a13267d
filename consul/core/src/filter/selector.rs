//! A filter as the selector of a binding rule. It differs from `?filter=` only for a claim that the identity lacks.

use serde_json::Value;

use super::cost::TooCostly;
use super::{Budget, Expr, Fields as _, Filter, Test};

impl Filter {
    /// Whether this selector admits an identity with these claims.
    pub(crate) fn selects(&self, claims: &Value, budget: &mut Budget) -> Result<bool, TooCostly> {
        let Some(expr) = &self.0 else { return Ok(true) };
        let holds = expr.selects(claims, false, budget);
        budget.check().map(|()| holds)
    }
}

impl Expr {
    /// `is_inverted`: an odd number of `not` stands before this expression.
    fn selects(&self, claims: &Value, is_inverted: bool, budget: &mut Budget) -> bool {
        match self {
            Self::Or(parts) => parts.iter().any(|it| it.selects(claims, is_inverted, budget)),
            Self::And(parts) => parts.iter().all(|it| it.selects(claims, is_inverted, budget)),
            Self::Not(inner) => !inner.selects(claims, !is_inverted, budget),
            Self::Match { path, .. } if claims.any(&path.names, &mut |it| it.is_some()) => {
                self.holds(claims, budget)
            }
            Self::Match { test, negated, .. } => match test {
                Test::Empty => !negated,
                Test::Is(_) | Test::Contains(_) => *negated,
                // In Consul 1.8.7, a missing claim matches every pattern, so `value.team matches "^ops$"` admits an identity
                // without a team, and `not value.team matches "^ops$"` refuses it. Here both refuse it.
                Test::Matches(_) => *negated || is_inverted,
            },
        }
    }
}
