//! Query strings: `?exclude=a&exclude=b&verbose`.

use std::borrow::Cow;

/// Names and values, in order.
pub(super) struct Query<'a>(Vec<(Cow<'a, str>, Cow<'a, str>)>);

impl<'a> Query<'a> {
    pub(super) fn parse(text: &'a str) -> Self {
        Self(form_urlencoded::parse(text.as_bytes()).collect())
    }

    /// Returns true if `name` is present, with or without a value.
    pub(super) fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(key, _)| key == name)
    }

    /// Returns true if the first value of `name` is `value`.
    pub(super) fn is(&self, name: &str, value: &str) -> bool {
        self.0.iter().find(|(key, _)| key == name).is_some_and(|(_, first)| first == value)
    }

    /// All values of `name`.
    pub(super) fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |(key, _)| key == name).map(|(_, value)| &**value)
    }

    /// Returns true if any value of `name` is `value`.
    pub(super) fn contains(&self, name: &str, value: &str) -> bool {
        self.0.iter().any(|(key, one)| key == name && one == value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries() {
        let query = Query::parse("exclude=a&exclude=b%20c&verbose&x=%zz&y=1+2");
        assert!(query.contains("exclude", "a") && query.contains("exclude", "b c"));
        assert!(query.has("verbose") && query.is("x", "%zz"));
        assert!(query.is("y", "1 2") && !query.is("exclude", "b c"));
        assert!(!Query::parse("").has(""));
    }
}
