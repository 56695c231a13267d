//! The filter parser. `or` binds loosest, then `and`, then `not`.

use super::cost::Pattern;
use super::schema::Kind;
use super::{Expr, Literal, Path, Test};

/// Deepest nesting; the parser recurses this deep.
const DEPTH_MAX: usize = 100;
/// Most regular expressions; each takes time to compile, and memory.
const PATTERNS_MAX: usize = 64;

#[derive(Clone, PartialEq, Eq, Debug)]
enum Token {
    /// A bare word: a selector, a value or an operator.
    Word(String),
    /// A quoted string.
    Quoted(String),
    /// `==`, `!=`, `(` or `)`.
    Sign(&'static str),
}

impl Token {
    fn shown(&self) -> String {
        match self {
            Self::Word(text) | Self::Quoted(text) => format!("\"{text}\""),
            Self::Sign(sign) => format!("\"{sign}\""),
        }
    }
}

fn tokens(text: &str) -> Result<Vec<Token>, String> {
    let mut tokens = Vec::new();
    let mut rest = text.trim_start();
    while let Some(first) = rest.chars().next() {
        let sign = ["==", "!=", "(", ")"].into_iter().find(|sign| rest.starts_with(sign));
        let len = if let Some(sign) = sign {
            tokens.push(Token::Sign(sign));
            sign.len()
        } else if first == '"' || first == '`' {
            let inner = &rest[1..];
            let end = inner
                .find(first)
                .ok_or_else(|| format!("the text that begins with {rest} does not end"))?;
            let text = &inner[..end];
            // In double quotes a backslash may be doubled, as Go requires.
            tokens.push(Token::Quoted(if first == '"' {
                text.replace(r"\\", r"\")
            } else {
                text.to_owned()
            }));
            end + 2
        } else {
            let end = word_len(rest);
            if end == 0 {
                return Err(format!(
                    "\"{first}\" is no operator: use ==, !=, in, contains, matches or is empty"
                ));
            }
            tokens.push(Token::Word(rest[..end].to_owned()));
            end
        };
        rest = rest[len..].trim_start();
    }
    Ok(tokens)
}

/// The key in `["key"]` at the start of a text, and what follows it.
fn subscript(text: &str) -> Option<(&str, &str)> {
    let inner = text.strip_prefix('[')?;
    let quote = inner.chars().next().filter(|c| matches!(c, '"' | '`'))?;
    let (key, rest) = inner[1..].split_once(quote)?;
    Some((key, rest.strip_prefix(']')?))
}

/// The length of the bare word at the start of a text, with its subscripts.
fn word_len(text: &str) -> usize {
    let mut rest = text;
    while let Some(c) = rest.chars().next()
        && !c.is_whitespace()
        && !matches!(c, '(' | ')' | '"' | '`' | '=' | '!')
    {
        rest = subscript(rest).map_or(&rest[c.len_utf8()..], |(_, rest)| rest);
    }
    text.len() - rest.len()
}

/// The names in a selector such as `Service.Meta["a.b"]`.
fn names(selector: &str) -> Vec<&str> {
    let (mut names, mut rest) = (Vec::new(), selector);
    loop {
        let ends = |(at, c): &(usize, char)| *c == '.' || subscript(&rest[*at..]).is_some();
        let end = rest.char_indices().find(ends).map_or(rest.len(), |(at, _)| at);
        names.push(&rest[..end]);
        rest = &rest[end..];
        while let Some((key, after)) = subscript(rest) {
            names.push(key);
            rest = after;
        }
        if rest.is_empty() {
            return names;
        }
        rest = rest.strip_prefix('.').unwrap_or(rest);
    }
}

pub(super) fn parse(text: &str, kind: &Kind) -> Result<Expr, String> {
    let mut parser = Parser { tokens: tokens(text)?, at: 0, depth: 0, patterns: 0, kind };
    let expr = parser.or()?;
    match parser.next() {
        None => Ok(expr),
        Some(token) => {
            Err(format!("{} is not expected here: join conditions with and, or", token.shown()))
        }
    }
}

struct Parser<'a> {
    tokens: Vec<Token>,
    at: usize,
    depth: usize,
    patterns: usize,
    kind: &'a Kind,
}

impl Parser<'_> {
    fn next(&mut self) -> Option<Token> {
        let token = self.tokens.get(self.at).cloned();
        self.at += 1;
        token
    }

    /// Consumes a keyword if it comes next.
    fn takes(&mut self, word: &str) -> bool {
        let comes = matches!(self.tokens.get(self.at), Some(Token::Word(next)) if next.eq_ignore_ascii_case(word));
        self.at += usize::from(comes);
        comes
    }

    fn or(&mut self) -> Result<Expr, String> {
        self.chain("or", Self::and, Expr::Or)
    }

    fn and(&mut self) -> Result<Expr, String> {
        self.chain("and", Self::not, Expr::And)
    }

    /// Parts with an operator between them. They stay a flat list, so that only parentheses and `not` make a tree deep.
    fn chain(
        &mut self,
        operator: &str,
        part: fn(&mut Self) -> Result<Expr, String>,
        join: fn(Vec<Expr>) -> Expr,
    ) -> Result<Expr, String> {
        let mut parts = vec![part(self)?];
        while self.takes(operator) {
            parts.push(part(self)?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { join(parts) })
    }

    fn not(&mut self) -> Result<Expr, String> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(format!("the expression is more than {DEPTH_MAX} levels deep"));
        }
        let expr = if self.takes("not") {
            Expr::Not(Box::new(self.not()?))
        } else if self.tokens.get(self.at) == Some(&Token::Sign("(")) {
            self.at += 1;
            let inner = self.or()?;
            match self.next() {
                Some(Token::Sign(")")) => inner,
                _ => return Err("a parenthesis is not closed".to_owned()),
            }
        } else {
            self.condition()?
        };
        self.depth -= 1;
        Ok(expr)
    }

    fn value(&mut self) -> Result<String, String> {
        match self.next() {
            Some(Token::Word(text) | Token::Quoted(text)) => Ok(text),
            Some(token) => Err(format!("{} stands where a value belongs", token.shown())),
            None => Err("the expression ends where a value belongs".to_owned()),
        }
    }

    fn condition(&mut self) -> Result<Expr, String> {
        let first = self.next().ok_or("the expression ends where a condition belongs")?;
        let (text, quoted) = match first {
            Token::Word(text) => (text, false),
            Token::Quoted(text) => (text, true),
            Token::Sign(_) => {
                return Err(format!("{} stands where a condition belongs", first.shown()));
            }
        };
        let negated = self.takes("not");
        if self.takes("in") {
            let selector = self.value()?;
            return self.contains(&selector, text, negated);
        }
        if quoted {
            return Err(format!(
                "\"{text}\" is a value: it stands on the right, or before in and not in"
            ));
        }
        if self.takes("contains") {
            let value = self.value()?;
            return self.contains(&text, value, negated);
        }
        if self.takes("matches") {
            let value = self.value()?;
            return self.matches(&text, &value, negated);
        }
        if !negated && self.takes("is") {
            let negated = self.takes("not");
            if !self.takes("empty") {
                return Err("is and is not are followed by empty".to_owned());
            }
            return self.empty(&text, negated);
        }
        match self.next() {
            Some(Token::Sign(sign @ ("==" | "!="))) if !negated => {
                let value = self.value()?;
                self.equals(&text, &value, sign == "!=")
            }
            Some(token) => Err(format!("{} stands where an operator belongs", token.shown())),
            None => Err("the expression ends where an operator belongs".to_owned()),
        }
    }

    fn equals(&self, selector: &str, value: &str, negated: bool) -> Result<Expr, String> {
        let (path, kind) = self.resolve(selector)?;
        let misfit =
            || format!("Failed to coerce value \"{value}\" for selector \"{selector}\": it is no ");
        let literal = match kind {
            Kind::Text => Literal::Text(value.to_owned()),
            Kind::Number => Literal::Number(value.parse().map_err(|_| misfit() + "number")?),
            Kind::Bool => Literal::Bool(value.parse().map_err(|_| misfit() + "truth value")?),
            Kind::List(_) | Kind::Map(_) | Kind::Object(_) => return Err(unfit("Equal", selector)),
        };
        Ok(Expr::Match { path, test: Test::Is(literal), negated })
    }

    fn contains(&self, selector: &str, value: String, negated: bool) -> Result<Expr, String> {
        let (path, kind) = self.resolve(selector)?;
        match kind {
            Kind::List(Kind::Text) | Kind::Map(_) | Kind::Text => {
                Ok(Expr::Match { path, test: Test::Contains(value), negated })
            }
            Kind::List(_) | Kind::Number | Kind::Bool | Kind::Object(_) => {
                Err(unfit("In", selector))
            }
        }
    }

    fn empty(&self, selector: &str, negated: bool) -> Result<Expr, String> {
        let (path, kind) = self.resolve(selector)?;
        match kind {
            Kind::List(_) | Kind::Map(_) => Ok(Expr::Match { path, test: Test::Empty, negated }),
            Kind::Text | Kind::Number | Kind::Bool | Kind::Object(_) => {
                Err(unfit("Is Empty", selector))
            }
        }
    }

    fn matches(&mut self, selector: &str, value: &str, negated: bool) -> Result<Expr, String> {
        self.patterns += 1;
        if self.patterns > PATTERNS_MAX {
            return Err(format!(
                "the expression has more than {PATTERNS_MAX} regular expressions: join them with |"
            ));
        }
        let (path, kind) = self.resolve(selector)?;
        if !matches!(kind, Kind::Text) {
            return Err(unfit("Matches", selector));
        }
        let pattern = Pattern::new(value).map_err(|error| {
            format!("Failed to compile regular expression \"{value}\": {error}")
        })?;
        Ok(Expr::Match { path, test: Test::Matches(pattern), negated })
    }

    /// The path of a selector, and the type of its field.
    fn resolve(&self, selector: &str) -> Result<(Path, &Kind), String> {
        let unknown = || format!("Selector \"{selector}\" is not valid");
        let mut kind = self.kind;
        let mut path = Path { names: Vec::new(), has_default: true, list: None };
        for name in names(selector) {
            while let Kind::List(element) = kind {
                (kind, path.list) = (element, Some(path.names.len()));
            }
            path.has_default &= matches!(kind, Kind::Object(_));
            kind = match kind {
                Kind::Object(fields) => {
                    &fields.iter().find(|(field, _)| *field == name).ok_or_else(unknown)?.1
                }
                Kind::Map(value) => value,
                Kind::Text | Kind::Number | Kind::Bool | Kind::List(_) => return Err(unknown()),
            };
            path.names.push(name.to_owned());
        }
        Ok((path, kind))
    }
}

fn unfit(operator: &str, selector: &str) -> String {
    format!("Invalid match operator \"{operator}\" for selector \"{selector}\"")
}
