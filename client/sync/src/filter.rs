//! The patterns of `--exclude`, as rsync(1) of version 3 defines them in "Pattern matching rules".
//!
//! **Invariant:** a pattern matches what it matches in `rsync SOURCE/ TARGET`, or it is refused.

use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

/// The longest pattern that rsync takes, in bytes.
const PATTERN_BYTES_MAX: usize = 4095;

/// A pattern for the last names of a path. A leading `/` anchors it at the top of the copy, and a
/// trailing `/` limits it to directories. Only `**` crosses directories.
#[derive(Clone, Debug)]
pub struct ExcludePattern {
    /// They match a whole path, with a `/` before it.
    tokens: Vec<PatternToken>,
    is_for_directories: bool,
    /// Whether it ends with `***`. Then the path of a directory ends with `/`.
    includes_directory: bool,
}

#[derive(Clone, Debug)]
enum PatternToken {
    Byte(u8),
    /// `?`, or a class in brackets. It matches one of these bytes.
    OneOf(Vec<u8>),
    /// `*` matches any bytes of one name.
    WithinName,
    /// `**` matches any bytes.
    Anything,
}

/// Why a pattern is refused. rsync would ignore it, or would take it for something else.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadPattern {
    #[error("a pattern has 1 to 4,095 bytes; if it comes from a variable, check that this is set")]
    Length,
    #[error(
        "rsync's rules `+ `, `- ` and `!` are not supported; put a character in brackets to match it"
    )]
    Rule,
    #[error("a `[` needs a `]`, with no `/` between them; write `\\[` to match a bracket")]
    Brackets,
    #[error("it names an unknown class of characters; a known one is `[[:digit:]]`")]
    Class,
    #[error("it ends with a backslash; write two to match one")]
    Backslash,
}

impl ExcludePattern {
    /// Reads a pattern. Like a name, it may be any bytes.
    pub fn parse(text: &[u8]) -> Result<Self, BadPattern> {
        if !(1..=PATTERN_BYTES_MAX).contains(&text.len()) {
            return Err(BadPattern::Length);
        }
        if let b"!" | [b'+' | b'-', b' ', ..] = text {
            return Err(BadPattern::Rule);
        }
        let directory = text.strip_suffix(b"/").filter(|it| !it.is_empty());
        let text = directory.unwrap_or(text);
        let mut tokens = match text {
            [b'/', ..] | [b'*', b'*', ..] => Vec::new(),
            _at_any_depth => vec![PatternToken::Anything, PatternToken::Byte(b'/')],
        };
        // A backslash is an ordinary byte, unless the pattern has a wildcard.
        let (has_wildcard, mut rest) = (text.iter().any(|it| b"*?[".contains(it)), text);
        while let Some(&byte) = rest.split_off_first() {
            tokens.push(match byte {
                b'\\' if has_wildcard => {
                    PatternToken::Byte(*rest.split_off_first().ok_or(BadPattern::Backslash)?)
                }
                b'*' if rest.starts_with(b"*") => PatternToken::Anything,
                b'*' => PatternToken::WithinName,
                b'?' => PatternToken::within_name(|_| true),
                b'[' => parse_class(&mut rest)?,
                byte => PatternToken::Byte(byte),
            });
        }
        Ok(Self {
            tokens,
            is_for_directories: directory.is_some(),
            includes_directory: text.ends_with(b"***"),
        })
    }

    /// Matches a path below the top of the copy. The time is at most the product of both lengths.
    pub(crate) fn matches(&self, path: &Path, is_directory: bool) -> bool {
        let mut text = [b"/", path.as_os_str().as_bytes()].concat();
        text.extend((is_directory && self.includes_directory).then_some(b'/'));
        // Whether the tokens so far match the first bytes of the text, for each number of bytes.
        let mut reached = vec![false; text.len() + 1];
        reached[0] = true;
        for token in &self.tokens {
            let mut before = reached[0];
            reached[0] &= matches!(token, PatternToken::WithinName | PatternToken::Anything);
            for (at, byte) in text.iter().enumerate() {
                let now = match token {
                    PatternToken::Byte(wanted) => before && byte == wanted,
                    PatternToken::OneOf(wanted) => before && wanted.contains(byte),
                    PatternToken::WithinName => reached[at + 1] || (reached[at] && *byte != b'/'),
                    PatternToken::Anything => reached[at + 1] || reached[at],
                };
                before = std::mem::replace(&mut reached[at + 1], now);
            }
        }
        reached[text.len()] && (is_directory || !self.is_for_directories)
    }
}

impl PatternToken {
    fn within_name(accepts: impl Fn(&u8) -> bool) -> Self {
        let bytes = (0..=u8::MAX).filter(|byte| *byte != b'/');
        Self::OneOf(bytes.filter(accepts).collect())
    }
}

/// Reads what follows a `[`. Its first member may be a `]`.
fn parse_class(rest: &mut &[u8]) -> Result<PatternToken, BadPattern> {
    let next = |rest: &mut &[u8]| {
        let byte = rest.split_off_first().copied();
        byte.filter(|it| *it != b'/').ok_or(BadPattern::Brackets)
    };
    let unescape = |byte, rest: &mut &[u8]| if byte == b'\\' { next(rest) } else { Ok(byte) };
    let is_negated = matches!(rest, [b'!' | b'^', ..]);
    *rest = &rest[usize::from(is_negated)..];
    // `single` is the last member if a range may begin with it.
    let (mut members, mut single) = (Vec::new(), None);
    loop {
        match (next(rest)?, single.take()) {
            (b']', _) if !members.is_empty() => break,
            (b'-', Some(first)) if !rest.starts_with(b"]") => {
                members.extend(first..=unescape(next(rest)?, rest)?);
            }
            (b'[', _) if rest.starts_with(b":") => members.extend(parse_named(rest)?),
            (byte, _) => {
                single = Some(unescape(byte, rest)?);
                members.extend(single);
            }
        }
    }
    Ok(PatternToken::within_name(|byte| {
        members.contains(byte) != is_negated
    }))
}

/// Reads a class such as `:digit:]`, and returns its members in ASCII.
fn parse_named(rest: &mut &[u8]) -> Result<impl Iterator<Item = u8> + use<>, BadPattern> {
    let end = rest.iter().position(|it| *it == b']');
    let name = end.and_then(|end| rest.split_off(..=end));
    let is_member: fn(&u8) -> bool = match name.ok_or(BadPattern::Brackets)? {
        b":alnum:]" => u8::is_ascii_alphanumeric,
        b":alpha:]" => u8::is_ascii_alphabetic,
        b":blank:]" => |byte| b" \t".contains(byte),
        b":cntrl:]" => u8::is_ascii_control,
        b":digit:]" => u8::is_ascii_digit,
        b":graph:]" => u8::is_ascii_graphic,
        b":lower:]" => u8::is_ascii_lowercase,
        b":print:]" => |byte| (b' '..=b'~').contains(byte),
        b":punct:]" => u8::is_ascii_punctuation,
        b":space:]" => |byte| matches!(byte, b' ' | b'\t'..=b'\r'),
        b":upper:]" => u8::is_ascii_uppercase,
        b":xdigit:]" => u8::is_ascii_hexdigit,
        _unknown => return Err(BadPattern::Class),
    };
    Ok((0..=127).filter(is_member))
}
