//! Makes the rows of the table and the fields of `FlagValues` from one declaration.

use std::path::PathBuf;
use std::time::Duration;

use crate::url::Url;
use crate::value::Value;

/// Takes sections of rows. Each section becomes a constant list of flags, and each row that ends in
/// `=> field: Type` also becomes a field of `FlagValues`.
macro_rules! declare_flags {
    ($($section:ident {$(
        $effect:ident($name:expr, $value_type:expr, $default:expr, $text:expr $(,)?)
        $(=> $field:ident: $field_type:ty)?,
    )*})*) => {
        $(const $section: &[Flag] = &[$($effect($name, $value_type, $default, $text)),*];)*

        /// The flags that are used just as they were given, each under its own name.
        #[derive(Clone, Debug, PartialEq)]
        pub struct FlagValues {
            $($($(#[doc = $text] pub $field: $field_type,)?)*)*
        }

        impl FlagValues {
            /// `value_of` returns the value that was given for a flag, or its default.
            pub(crate) fn read(value_of: impl Fn(&str) -> Value) -> Self {
                Self {
                    // A field of the wrong type fails every test that parses a command line.
                    $($($($field: FromValue::from_value(value_of($name))
                        .expect(concat!(stringify!($field), " has the type of its flag")),)?)*)*
                }
            }
        }
    };
}
pub(super) use declare_flags;

/// A type that a field of `FlagValues` can have.
pub(super) trait FromValue: Sized {
    /// Returns `None` for a value of another type.
    fn from_value(value: Value) -> Option<Self>;
}

impl FromValue for bool {
    fn from_value(value: Value) -> Option<Self> {
        let Value::Bool(is_on) = value else { return None };
        Some(is_on)
    }
}

impl FromValue for u64 {
    fn from_value(value: Value) -> Option<Self> {
        let Value::Uint(number) = value else { return None };
        Some(number)
    }
}

impl FromValue for String {
    fn from_value(value: Value) -> Option<Self> {
        let Value::Text(text) = value else { return None };
        Some(text)
    }
}

impl FromValue for Vec<String> {
    fn from_value(value: Value) -> Option<Self> {
        let Value::List(list) = value else { return None };
        Some(list)
    }
}

impl FromValue for Vec<Url> {
    fn from_value(value: Value) -> Option<Self> {
        let Value::Urls(urls) = value else { return None };
        Some(urls)
    }
}

/// An empty path is none.
impl FromValue for Option<PathBuf> {
    fn from_value(value: Value) -> Option<Self> {
        let Value::Path(path) = value else { return None };
        Some((!path.is_empty()).then(|| path.into()))
    }
}

/// A negative duration is zero.
impl FromValue for Duration {
    fn from_value(value: Value) -> Option<Self> {
        let Value::Duration(duration) = value else { return None };
        Some(duration.positive().unwrap_or_default())
    }
}
