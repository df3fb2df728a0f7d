use std::borrow::Cow;

use percent_encoding::percent_decode_str;
use tidings_api_types::ErrorCode;

use crate::error::{ApiError, ApiResult};

/// The decoded parameters of a query string, in their order.
///
/// Parsed like in Go: `+` is a space, names may repeat, and a name without `=` has an empty value.
#[derive(Debug, Default)]
pub(crate) struct QueryParameters<'a> {
    pairs: Vec<(Cow<'a, str>, Cow<'a, str>)>,
}

impl<'a> QueryParameters<'a> {
    pub(crate) fn parse(query: Option<&'a str>) -> QueryParameters<'a> {
        let pairs = query
            .unwrap_or_default()
            .split('&')
            .filter(|pair| !pair.is_empty())
            .map(|pair| {
                let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
                (decode(name), decode(value))
            })
            .collect();
        QueryParameters { pairs }
    }

    /// The first value of `name`; `None` if it is absent or empty.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.first(name).filter(|value| !value.is_empty())
    }

    /// The first value of `name`, which may be empty.
    pub(crate) fn first(&self, name: &str) -> Option<&str> {
        self.all(name).next()
    }

    /// All values of `name`.
    pub(crate) fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.pairs
            .iter()
            .filter(move |(given, _)| given == name)
            .map(|(_, value)| &**value)
    }

    /// Parses a flag: true if `name` has no value, `true` or `1`.
    ///
    /// # Errors
    /// Returns the value if it is neither one of these nor `false` or `0`.
    pub(crate) fn flag(&self, name: &str) -> Result<bool, &str> {
        match self.first(name) {
            None | Some("false" | "0") => Ok(false),
            Some("" | "true" | "1") => Ok(true),
            Some(other) => Err(other),
        }
    }

    /// Parses a flag that does not accept `0` and `1`.
    ///
    /// # Errors
    /// `code` for another value, with a message that says what true means.
    pub(crate) fn strict_flag(
        &self,
        name: &str,
        code: ErrorCode,
        meaning: &str,
    ) -> ApiResult<bool> {
        match self.first(name) {
            None | Some("false") => Ok(false),
            Some("" | "true") => Ok(true),
            Some(_) => Err(ApiError::new(
                code,
                format!("{name} is neither true nor false: true {meaning}"),
            )),
        }
    }
}

fn decode(text: &str) -> Cow<'_, str> {
    if !text.contains(['+', '%']) {
        return Cow::Borrowed(text);
    }
    let spaced = text.replace('+', " ");
    Cow::Owned(percent_decode_str(&spaced).decode_utf8_lossy().into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_repeat_and_are_percent_decoded() {
        let query = QueryParameters::parse(Some(
            "topic=Job%3Aa&topic=%2A&x&filter=a+%3D%3D+%22b%22&&index=",
        ));
        assert_eq!(query.all("topic").collect::<Vec<_>>(), ["Job:a", "*"]);
        assert_eq!(query.get("filter"), Some("a == \"b\""));
        assert_eq!(query.flag("x"), Ok(true));
        assert_eq!(query.flag("y"), Ok(false));
        assert_eq!(query.flag("filter"), Err("a == \"b\""));
        assert_eq!((query.get("index"), query.first("index")), (None, Some("")));
    }
}
