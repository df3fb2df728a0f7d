//! Validates JSON as programs write it, in a single pass.
//!
//! It gives up at invalid JSON, and also at white space between tokens, deep nesting, and values that
//! [some parsers might reject](super::readable). The caller then uses the general parser, which can explain an error.

use super::blocks::{BLOCK_BYTES, bits_where, block_of};

/// One bit for each open object or list must fit into a `u64`.
const DEPTH_MAX: usize = 64;
/// A number within these limits is far below the largest float.
const NUMBER_BYTES_MAX: usize = 100;
const EXPONENT_DIGITS_MAX: usize = 2;

/// A position in a text, before which everything is valid. After a method has returned `None`, the reader is useless.
pub(crate) struct MinifiedReader<'a> {
    text: &'a str,
    at: usize,
    /// The quotes, backslashes and control characters of the current block that are not read yet. All of them belong to
    /// strings, so the end of a string is known without looking at its bytes.
    stops: u64,
    next_block: usize,
}

impl<'a> MinifiedReader<'a> {
    pub(crate) fn new(text: &'a str) -> MinifiedReader<'a> {
        MinifiedReader {
            text,
            at: 0,
            stops: 0,
            next_block: 0,
        }
    }

    pub(crate) fn is_at_end(&self) -> bool {
        self.at == self.text.len()
    }

    /// Reads a token if it is the next one. It must not contain quotes.
    #[inline(always)]
    pub(crate) fn skip(&mut self, token: &str) -> bool {
        let rest = self.text.as_bytes().get(self.at..).unwrap_or_default();
        let is_next = rest.starts_with(token.as_bytes());
        if is_next {
            self.at += token.len();
        }
        is_next
    }

    /// Reads a token that must be the next one.
    #[inline(always)]
    pub(crate) fn expect(&mut self, token: &str) -> Option<()> {
        self.skip(token).then_some(())
    }

    /// Reads a string without escape sequences, and returns its text.
    #[inline(always)]
    pub(crate) fn plain_string(&mut self) -> Option<&'a str> {
        let start = self.at + 1;
        let has_escapes = self.string()?;
        self.text.get(start..self.at - 1).filter(|_| !has_escapes)
    }

    /// Reads any value. Returns its text, and how deep its objects and lists are nested.
    pub(crate) fn value(&mut self) -> Option<(&'a str, usize)> {
        let start = self.at;
        // The lowest bit is set if the innermost container is an object.
        let (mut objects, mut depth, mut deepest) = (0_u64, 0, 0);
        loop {
            match self.byte(self.at)? {
                b'"' => _ = self.string()?,
                opening @ (b'{' | b'[') => {
                    let is_object = opening == b'{';
                    deepest = deepest.max(depth + 1);
                    (deepest <= DEPTH_MAX).then_some(())?;
                    self.at += 1;
                    if self.byte(self.at)? != closing(is_object) {
                        (objects, depth) = (objects << 1 | u64::from(is_object), depth + 1);
                        if is_object {
                            self.name()?;
                        }
                        continue;
                    }
                    self.at += 1;
                }
                b'n' => self.expect("null")?,
                b't' => self.expect("true")?,
                b'f' => self.expect("false")?,
                _ => self.number()?,
            }
            while depth > 0 && self.byte(self.at)? == closing(objects & 1 == 1) {
                (objects, depth) = (objects >> 1, depth - 1);
                self.at += 1;
            }
            if depth == 0 {
                return Some((self.text.get(start..self.at)?, deepest));
            }
            self.expect(",")?;
            if objects & 1 == 1 {
                self.name()?;
            }
        }
    }

    #[inline(always)]
    fn name(&mut self) -> Option<()> {
        self.string()?;
        self.expect(":")
    }

    /// Returns whether the string has escape sequences.
    #[inline(always)]
    fn string(&mut self) -> Option<bool> {
        (self.byte(self.at)? == b'"').then_some(())?;
        self.next_stop()?;
        let mut has_escapes = false;
        loop {
            let stop = self.next_stop()?;
            match self.byte(stop)? {
                b'"' => {
                    self.at = stop + 1;
                    return Some(has_escapes);
                }
                b'\\' => self.escape(stop + 1)?,
                _ => return None,
            }
            has_escapes = true;
        }
    }

    /// Checks what follows a backslash.
    #[inline(always)]
    fn escape(&mut self, at: usize) -> Option<()> {
        match self.text.as_bytes().get(at..)? {
            [b'"' | b'\\', ..] => self.next_stop().map(drop),
            [b'/' | b'b' | b'f' | b'n' | b'r' | b't', ..] => Some(()),
            // A surrogate.
            [b'u', b'd' | b'D', b'8'..=b'f', ..] => None,
            [b'u', rest @ ..] => (rest.get(..4)?.iter().all(u8::is_ascii_hexdigit)).then_some(()),
            _ => None,
        }
    }

    #[inline(always)]
    fn number(&mut self) -> Option<()> {
        let start = self.at;
        self.skip("-");
        if !self.skip("0") {
            self.digits()?;
        }
        if self.skip(".") {
            self.digits()?;
        }
        if self.skip("e") || self.skip("E") {
            _ = self.skip("-") || self.skip("+");
            self.digits().filter(|it| *it <= EXPONENT_DIGITS_MAX)?;
        }
        (self.at - start <= NUMBER_BYTES_MAX).then_some(())
    }

    /// Reads at least one digit, and returns their number.
    #[inline(always)]
    fn digits(&mut self) -> Option<usize> {
        let start = self.at;
        while self.byte(self.at).is_some_and(|it| it.is_ascii_digit()) {
            self.at += 1;
        }
        Some(self.at - start).filter(|count| *count > 0)
    }

    #[inline(always)]
    fn byte(&self, at: usize) -> Option<u8> {
        self.text.as_bytes().get(at).copied()
    }

    #[inline(always)]
    fn next_stop(&mut self) -> Option<usize> {
        while self.stops == 0 {
            self.stops = stops_of(self.text.as_bytes().get(self.next_block..)?);
            self.next_block += BLOCK_BYTES;
        }
        let stop = self.next_block - BLOCK_BYTES + self.stops.trailing_zeros() as usize;
        self.stops &= self.stops - 1;
        Some(stop)
    }
}

#[inline(never)]
fn stops_of(bytes: &[u8]) -> u64 {
    bits_where(block_of(bytes, &mut None), |byte| {
        (byte == b'"') | (byte == b'\\') | (byte < b' ')
    })
}

#[inline(always)]
fn closing(is_object: bool) -> u8 {
    if is_object { b'}' } else { b']' }
}
