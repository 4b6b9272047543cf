//! Parser for both dialects. It converts a query to a tree of clauses.

use muster_control::comparison::Tree;

use super::{Clause, refused};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Largest length of a query, in bytes.
const MAX_BYTES: usize = 16 * 1024;

/// Largest number of clauses. Each clause is evaluated for each object of a list.
const MAX_CLAUSES: usize = 1_000;

/// Deepest nesting of parentheses. It limits the recursion of all functions that process the tree.
const MAX_DEPTH: usize = 50;

/// Characters of operators.
const OPERATORS: [char; 5] = ['=', '!', '<', '>', '~'];

/// Encloses a value with any characters. Inside, it is written twice.
const QUOTE: char = '`';

/// Characters that a value may have only between backquotes. Users mean a wildcard or an operator by them, and
/// `name!=web*` must not select all agents.
const ONLY_QUOTED: [char; 3] = ['*', '&', '^'];

/// Advice for errors that a character of a value may have caused.
const QUOTE_ADVICE: &str = "write a value that contains , ; ( ) * & ^ between backquotes, as in name=`a,b`";

/// Advice for `*`. Backquotes would not help, because they make it a plain character.
pub(super) const NO_WILDCARDS: &str =
    "* is a wildcard only in the rule of a group, and there only without backquotes: write name~web for 'contains'";

/// Advice for a rule whose conditions are joined in another way.
pub(super) const JOIN_ADVICE: &str = "join whole conditions with ; for AND or , for OR, as in name=web-01,name=web-02";

/// Parses a query of the database dialect. `;` means AND and binds tighter than `,`, which means OR. Parentheses may be
/// nested.
///
/// # Errors
/// If the query is invalid. The error contains the position.
pub(super) fn database(text: &str) -> Result<Tree<Clause>, Problem> {
    nested(Scanner::new(text, true)?)
}

/// Parses the rule of a group, like [`database`]. The caller has to check the values for [`ONLY_QUOTED`].
///
/// # Errors
/// If the rule is invalid. The error contains the position.
pub(super) fn rule(text: &str) -> Result<Tree<Clause>, Problem> {
    nested(Scanner { is_rule: true, ..Scanner::new(text, true)? })
}

fn nested(mut scanner: Scanner<'_>) -> Result<Tree<Clause>, Problem> {
    let mut open = vec![Level::default()];
    let mut is_after_operand = false;
    loop {
        scanner.skip_spaces();
        let (next, place) = (scanner.peek(), scanner.place());
        // An error before the first clause has another code than later errors.
        let code = if scanner.clauses == 0 { ErrorCode::Query } else { ErrorCode::Store };
        match (next, is_after_operand) {
            (None, _) => break,
            (Some('('), false) if open.len() > MAX_DEPTH => {
                return Err(refused(ErrorCode::Query, place, "parentheses are nested too deeply"));
            }
            (Some('('), false) => open.push(Level { opened_at: place, ..Level::default() }),
            (Some(')'), _) => match (open.pop().and_then(Level::close), open.last_mut()) {
                (Some(inner), Some(outer)) => {
                    outer.all.push(inner);
                    is_after_operand = true;
                    scanner.bump();
                    continue;
                }
                (None, Some(_)) => return Err(refused(code, place, "empty parentheses")),
                (_, None) => return Err(refused(code, place, "closing parenthesis without an opening one")),
            },
            (Some(';' | ','), false) if scanner.clauses == 0 => {
                return Err(refused(code, place, "expected a clause first"));
            }
            (Some(separator @ (';' | ',')), _) => {
                if let (',', Some(level)) = (separator, open.last_mut()) {
                    level.next_alternative();
                }
                is_after_operand = false;
            }
            (Some(_), true) => return Err(refused(code, place, "expected ';' or ',' between clauses")),
            (Some(_), false) => {
                let clause = scanner.clause(code)?;
                if let Some(level) = open.last_mut() {
                    level.all.push(Tree::One(clause));
                }
                is_after_operand = true;
                continue;
            }
        }
        scanner.bump();
    }
    let place = scanner.place();
    match (open.pop(), open.is_empty()) {
        (Some(level), true) => level.close().ok_or_else(|| refused(ErrorCode::Query, place, "expected a clause")),
        (Some(level), false) if scanner.clauses > 0 => {
            Err(refused(ErrorCode::Store, level.opened_at, "this parenthesis is not closed"))
        }
        _ => Err(refused(ErrorCode::Query, place, "expected a clause")),
    }
}

/// Parses a query of the memory dialect: `;` means AND and binds tighter than `,`, which means OR. Parentheses are
/// ignored.
///
/// # Errors
/// If the query is invalid. The error contains the position.
pub(super) fn memory(text: &str) -> Result<Tree<Clause>, Problem> {
    let mut scanner = Scanner::new(text, false)?;
    let mut level = Level::default();
    loop {
        scanner.skip_spaces();
        level.all.push(Tree::One(scanner.clause(ErrorCode::Query)?));
        match scanner.peek() {
            Some(',') => level.next_alternative(),
            Some(_) => {} // Only ';' can follow a clause otherwise.
            None => break,
        }
        scanner.bump();
    }
    level.close().ok_or_else(|| refused(ErrorCode::Query, 1, "expected a clause"))
}

/// Clauses that were read at one level of parentheses.
#[derive(Default)]
struct Level {
    any: Vec<Tree<Clause>>,
    all: Vec<Tree<Clause>>,
    opened_at: usize,
}

impl Level {
    fn next_alternative(&mut self) {
        self.any.extend(Tree::all(std::mem::take(&mut self.all)));
    }

    fn close(mut self) -> Option<Tree<Clause>> {
        self.next_alternative();
        Tree::any(self.any)
    }
}

/// Position in a query.
struct Scanner<'a> {
    rest: std::str::Chars<'a>,
    read: usize,
    /// Number of clauses that were read.
    clauses: usize,
    /// Whether the dialect supports parentheses.
    has_parentheses: bool,
    /// Whether the text is the rule of a group.
    is_rule: bool,
}

impl<'a> Scanner<'a> {
    fn new(text: &'a str, has_parentheses: bool) -> Result<Self, Problem> {
        if text.len() > MAX_BYTES {
            return Err(refused(
                ErrorCode::Query,
                text[..text.floor_char_boundary(MAX_BYTES)].chars().count(),
                "the query is too long",
            ));
        }
        Ok(Self { rest: text.chars(), read: 0, clauses: 0, has_parentheses, is_rule: false })
    }

    /// Returns the next character. Skips parentheses if the dialect ignores them.
    fn peek(&mut self) -> Option<char> {
        while !self.has_parentheses && self.rest.as_str().starts_with(['(', ')']) {
            self.bump();
        }
        self.rest.clone().next()
    }

    fn bump(&mut self) {
        self.read += usize::from(self.rest.next().is_some());
    }

    /// Returns the position of the next character, starting with 1.
    fn place(&self) -> usize {
        self.read + 1
    }

    fn skip_spaces(&mut self) {
        self.take_while(|c| c == ' ');
    }

    fn take_while(&mut self, mut predicate: impl FnMut(char) -> bool) -> String {
        let mut consumed = String::new();
        while let Some(c) = self.peek().filter(|c| predicate(*c)) {
            consumed.push(c);
            self.bump();
        }
        consumed
    }

    /// Parses a clause. `code` is the error code for an incomplete clause.
    fn clause(&mut self, code: ErrorCode) -> Result<Clause, Problem> {
        let (place, source) = (self.place(), self.rest.as_str());
        if self.clauses == MAX_CLAUSES {
            return Err(refused(ErrorCode::Query, place, "too many clauses"));
        }
        let field = self.take_while(|c| is_word(c) || c == '.');
        if field.is_empty() || field.split('.').any(str::is_empty) {
            return Err(self.unexpected(code, "a field name"));
        }
        let mut length = 0;
        let operator = self.take_while(|c| {
            length += 1;
            length <= 2 && OPERATORS.contains(&c)
        });
        if operator.is_empty() {
            return Err(self.unexpected(code, "one of = != < > ~"));
        }
        let is_quoted = self.peek() == Some(QUOTE);
        let value = if is_quoted { self.quoted_value()? } else { self.value()? };
        if value.is_empty() {
            return Err(self.unexpected(code, "a value"));
        }
        self.clauses += 1;
        let source = &source[..source.len() - self.rest.as_str().len()];
        let written = source.splitn(operator.len() + 1, OPERATORS).last().filter(|_| !is_quoted);
        let with_parentheses = written.map(without_unopened).filter(|written| *written != value);
        Ok(Clause { field, operator, value, is_quoted, with_parentheses, place })
    }

    /// Parses a value between backquotes, and the blanks after it.
    fn quoted_value(&mut self) -> Result<String, Problem> {
        let (place, mut value) = (self.place(), String::new());
        self.bump();
        loop {
            let next = self.rest.clone().next();
            self.bump();
            match next {
                None => return Err(refused(ErrorCode::Query, place, "this backquote is not closed")),
                Some(QUOTE) if self.rest.as_str().starts_with(QUOTE) => self.bump(),
                Some(QUOTE) => break,
                Some(_) => {}
            }
            value.extend(next);
        }
        self.skip_spaces();
        match self.peek() {
            None | Some(';' | ',' | ')') => Ok(value),
            Some(_) => Err(refused(ErrorCode::Query, self.place(), "expected ';' or ',' after the closing backquote")),
        }
    }

    /// Parses a value without backquotes.
    fn value(&mut self) -> Result<String, Problem> {
        let mut value = String::new();
        let mut opened = Vec::new();
        loop {
            match self.peek() {
                Some('(') => opened.push(self.place()),
                Some(')') if opened.pop().is_some() => {}
                None | Some(';' | ',' | ')') => break,
                Some(c) if c.is_control() || (!self.is_rule && ONLY_QUOTED.contains(&c)) => {
                    let advice = if c == '*' { NO_WILDCARDS } else { QUOTE_ADVICE };
                    return Err(refused(ErrorCode::Query, self.place(), &format!("found {c:?}: {advice}")));
                }
                Some(_) => {}
            }
            value.extend(self.peek());
            self.bump();
        }
        match opened.last() {
            Some(place) => {
                Err(refused(ErrorCode::Store, *place, &format!("this parenthesis is not closed: {QUOTE_ADVICE}")))
            }
            None => Ok(value),
        }
    }

    /// Returns the error for the next character. A character that no query can contain always has the same code.
    fn unexpected(&mut self, code: ErrorCode, predicate: &str) -> Problem {
        let place = self.place();
        let (code, found) = match self.peek() {
            Some(c @ (';' | ',' | '(' | ')')) => (code, format!("'{c}'")),
            Some(c) => (ErrorCode::Query, format!("{c:?}")),
            None => (code, "the end of the query".to_owned()),
        };
        // The separator before this clause may be a part of the former value.
        let advice = match (self.is_rule, self.clauses) {
            (true, _) => format!(": {JOIN_ADVICE}"),
            (false, 0) => String::new(),
            (false, _) => format!(": {QUOTE_ADVICE}"),
        };
        refused(code, place, &format!("expected {predicate}, found {found}{advice}"))
    }
}

/// Removes the closing parentheses without an opening one. They end a group of clauses, and are no part of the value.
fn without_unopened(value: &str) -> String {
    let mut depth = 0_usize;
    let is_kept = |c: &char| match c {
        '(' => {
            depth += 1;
            true
        }
        ')' => depth.checked_sub(1).map(|outer| depth = outer).is_some(),
        _ => true,
    };
    value.chars().filter(is_kept).collect()
}

fn is_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}
