//! Checks that a script returns its decision as a value and does not discard it by mistake.

use rhai::{AST, ASTFlags, ASTNode, Expr, Position, Stmt};

use crate::compilation::Text;
use crate::lint::LintError;

/// Rejects a script that can never have a result, or that discards a value which looks like one.
pub(crate) fn check_result(text: &Text, ast: &AST) -> Result<(), LintError> {
    if let Some(at) = discarded(ast.statements(), true) {
        return Err(LintError::new(at, "this value is not used; add `return` before it, or `else` after its block"));
    }
    // Do not count `throw` as returning a value. Rhai represents it as a `Return` with the flag `BREAK`.
    let returns =
        |statement: &Stmt| matches!(statement, Stmt::Return(Some(_), flags, _) if !flags.contains(ASTFlags::BREAK));
    if ends_in_value(ast.statements()) || ast.statements().iter().any(|statement| has_statement(statement, returns)) {
        return Ok(());
    }
    Err(LintError::new(text.end(), "the script has no result; end it with the value of its decision"))
}

/// Whether the last of `statements` can have a value.
fn ends_in_value(statements: &[Stmt]) -> bool {
    match statements.last() {
        None | Some(Stmt::Var(..) | Stmt::Assignment(_) | Stmt::Noop(_)) => false,
        Some(Stmt::If(flow, _)) => ends_in_value(flow.body.statements()) || ends_in_value(flow.branch.statements()),
        Some(Stmt::Block(block)) => ends_in_value(block.statements()),
        Some(last @ Stmt::For(..)) => {
            has_statement(last, |statement| matches!(statement, Stmt::BreakLoop(Some(_), ..)))
        }
        Some(_) => true,
    }
}

/// Whether `outer` is or contains a statement for which `is_wanted` holds.
fn has_statement(outer: &Stmt, is_wanted: fn(&Stmt) -> bool) -> bool {
    !outer.walk(
        &mut Vec::new(),
        &mut |path: &[ASTNode<'_>]| !matches!(path.last(), Some(ASTNode::Stmt(statement)) if is_wanted(statement)),
    )
}

/// Finds the first statement that has no side effect and whose value is discarded. `is_used` says whether the value of
/// the last statement is used.
fn discarded(statements: &[Stmt], is_used: bool) -> Option<Position> {
    statements.iter().enumerate().find_map(|(index, statement)| {
        let is_used = is_used && index + 1 == statements.len();
        match statement {
            Stmt::If(flow, _) => {
                discarded(flow.body.statements(), is_used).or_else(|| discarded(flow.branch.statements(), is_used))
            }
            Stmt::Block(block) => discarded(block.statements(), is_used),
            Stmt::For(each, _) => discarded(each.2.body.statements(), false),
            Stmt::While(flow, _) | Stmt::Do(flow, ..) => discarded(flow.body.statements(), false),
            _ => (!is_used && has_no_effect(statement)).then(|| statement.position()),
        }
    })
}

fn has_no_effect(statement: &Stmt) -> bool {
    match statement {
        Stmt::FnCall(call, _) => call.is_operator_call(),
        Stmt::Expr(expression) => match &**expression {
            Expr::FnCall(call, _) => call.is_operator_call(),
            Expr::BoolConstant(..) | Expr::IntegerConstant(..) | Expr::FloatConstant(..) | Expr::Variable(..) => true,
            _ => false,
        },
        _ => false,
    }
}
