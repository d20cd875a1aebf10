//! Parses one nginx configuration file into directives.
//!
//! Source: nginx 1.31, `ngx_conf_read_token`. The bodies of OpenResty's `*_by_lua_block` directives are skipped.

use std::iter::Peekable;
use std::str::Chars;

use crate::proxy::directive::{Directive, Word};
use crate::value_origin::Location;
use crate::yaml::ParseError;

/// The deepest nesting of blocks and includes. Real configurations stay below ten levels.
pub(super) const DEPTH_MAX: usize = 64;

enum Token {
    Word(String),
    Semicolon,
    Open,
    Close,
}

struct Parser<'a> {
    chars: Peekable<Chars<'a>>,
    start: &'a Location,
    line: u32,
    column: u32,
}

/// Parses `text`, whose first line is at `start`.
pub(super) fn parse(text: &str, start: &Location) -> Result<Vec<Directive>, ParseError> {
    let chars = text.chars().peekable();
    Parser { chars, start, line: start.line().max(1), column: start.column() }.block(None, 0)
}

fn syntax_error(at: &Location, message: &str) -> ParseError {
    ParseError { line: at.line().into(), message: message.to_owned() }
}

impl Parser<'_> {
    /// Parses up to the end of the block that starts at `opened`, or to the end of the file if that is `None`.
    fn block(&mut self, opened: Option<&Location>, depth: usize) -> Result<Vec<Directive>, ParseError> {
        let mut directives = Vec::new();
        let mut current: Option<Directive> = None;
        while let Some((at, token)) = self.token()? {
            match (token, current.take()) {
                (Token::Word(name), None) => current = Some(Directive::new(Word::new(name, at))),
                (Token::Word(word), Some(mut directive)) => {
                    directive.arguments.push(Word::new(word, at));
                    current = Some(directive);
                }
                (Token::Semicolon, directive) => directives.extend(directive),
                (Token::Open, Some(directive)) if directive.name().ends_with("_by_lua_block") => {
                    self.skip_lua().ok_or_else(|| syntax_error(&at, "unclosed block"))?;
                    directives.push(directive);
                }
                (Token::Open, Some(_)) if depth >= DEPTH_MAX => {
                    return Err(syntax_error(&at, &format!("blocks are nested more than {DEPTH_MAX} levels deep")));
                }
                (Token::Open, Some(mut directive)) => {
                    directive.block = Some(self.block(Some(&at), depth + 1)?);
                    directives.push(directive);
                }
                (Token::Open, None) => return Err(syntax_error(&at, "unexpected \"{\"")),
                (Token::Close, Some(directive)) => return Err(missing_semicolon(&directive)),
                (Token::Close, None) if opened.is_some() => return Ok(directives),
                (Token::Close, None) => return Err(syntax_error(&at, "unexpected \"}\"")),
            }
        }
        match (opened, current) {
            (Some(at), _) => Err(syntax_error(at, "unclosed block")),
            (None, Some(directive)) => Err(missing_semicolon(&directive)),
            (None, None) => Ok(directives),
        }
    }

    fn next(&mut self) -> Option<char> {
        let next = self.chars.next()?;
        (self.line, self.column) = if next == '\n' { (self.line + 1, 0) } else { (self.line, self.column + 1) };
        Some(next)
    }

    fn next_if(&mut self, is_wanted: impl Fn(char) -> bool) -> Option<char> {
        if is_wanted(*self.chars.peek()?) { self.next() } else { None }
    }

    fn skip(&mut self, wanted: char) -> bool {
        self.next_if(|c| c == wanted).is_some()
    }

    fn skip_line(&mut self) {
        while self.next_if(|c| c != '\n').is_some() {}
    }

    fn token(&mut self) -> Result<Option<(Location, Token)>, ParseError> {
        while let Some(first) = self.next() {
            let line = self.line;
            let column = self.column;
            let token = match first {
                _ if first.is_whitespace() => continue,
                '#' => {
                    self.skip_line();
                    continue;
                }
                ';' => Token::Semicolon,
                '{' => Token::Open,
                '}' => Token::Close,
                '"' | '\'' => Token::Word(
                    self.quoted(first).ok_or_else(|| syntax_error(&self.start.at(line, column), "unclosed quote"))?,
                ),
                _ => Token::Word(self.bare(first)),
            };
            return Ok(Some((self.start.at(line, column), token)));
        }
        Ok(None)
    }

    fn quoted(&mut self, quote: char) -> Option<String> {
        let mut word = String::new();
        loop {
            match self.next()? {
                end if end == quote => return Some(word),
                '\\' => self.escape(&mut word),
                other => word.push(other),
            }
        }
    }

    /// Reads a word without quotes. As in nginx, `}` and `#` do not end it.
    fn bare(&mut self, first: char) -> String {
        let mut word = String::new();
        let mut next = Some(first);
        while let Some(c) = next {
            if c == '\\' {
                self.escape(&mut word);
            } else {
                word.push(c);
            }
            next = self.next_if(|next| !next.is_whitespace() && next != ';' && (next != '{' || c == '$'));
        }
        word
    }

    /// Reads the character after a backslash. If nginx does not recognise the escape, such as `\.` in `\.php$`, the
    /// backslash is kept.
    fn escape(&mut self, word: &mut String) {
        match self.next() {
            Some(c @ ('"' | '\'' | '\\')) => word.push(c),
            Some('t') => word.push('\t'),
            Some('r') => word.push('\r'),
            Some('n') => word.push('\n'),
            other => word.extend(std::iter::once('\\').chain(other)),
        }
    }

    /// Skips Lua code up to the brace that closes its block. Returns `None` if there is none.
    fn skip_lua(&mut self) -> Option<()> {
        let mut depth = 1_usize;
        while depth > 0 {
            match self.next()? {
                quote @ ('"' | '\'') => _ = self.quoted(quote)?,
                '-' if self.skip('-') => {
                    let is_block_comment = self.skip('[') && self.skip_long_bracket()?;
                    if !is_block_comment {
                        self.skip_line();
                    }
                }
                '[' => _ = self.skip_long_bracket()?,
                '{' => depth += 1,
                '}' => depth -= 1,
                _ => {}
            }
        }
        Some(())
    }

    /// After a `[`, skips a Lua long string such as `[==[ … ]==]`. Returns whether there was one.
    fn skip_long_bracket(&mut self) -> Option<bool> {
        let level = self.count_equals();
        if !self.skip('[') {
            return Some(false);
        }
        while !(self.next()? == ']' && self.count_equals() == level && self.skip(']')) {}
        Some(true)
    }

    fn count_equals(&mut self) -> usize {
        std::iter::from_fn(|| self.next_if(|c| c == '=')).count()
    }
}

fn missing_semicolon(directive: &Directive) -> ParseError {
    syntax_error(&directive.head.location, "missing semicolon at the end of the directive")
}
