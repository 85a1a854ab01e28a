//! Header fields. A request's field is parsed once, when it enters the HPACK table, and is shared
//! by all requests that refer to it.

use std::fmt;
use std::sync::Arc;

use http::{HeaderMap, HeaderName, HeaderValue, header};

/// Bytes that a field counts in addition to its name and value (RFC 7541 §4.1).
pub(crate) const FIELD_OVERHEAD: usize = 32;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Name {
    Method,
    Scheme,
    Path,
    Authority,
    Regular(HeaderName),
    /// Makes a request malformed, but still occupies the HPACK table.
    Forbidden,
}

impl Name {
    fn parse(name: &[u8]) -> Self {
        match name {
            b":method" => Self::Method,
            b":scheme" => Self::Scheme,
            b":path" => Self::Path,
            b":authority" => Self::Authority,
            _ if is_connection_specific(name) => Self::Forbidden,
            _ => HeaderName::from_lowercase(name).map_or(Self::Forbidden, Self::Regular),
        }
    }
}

/// Returns true for the HTTP/1 headers that HTTP/2 forbids (RFC 9113 §8.2.2).
pub(crate) fn is_connection_specific(name: &[u8]) -> bool {
    matches!(
        name,
        b"connection" | b"keep-alive" | b"proxy-connection" | b"transfer-encoding" | b"upgrade"
    )
}

/// A decoded field of a request.
pub(crate) struct Field {
    pub(crate) name: Name,
    /// `None` if the value makes a request malformed.
    pub(crate) value: Option<HeaderValue>,
    name_length: usize,
    /// The size in the HPACK table and in a header list.
    pub(crate) size: usize,
}

impl Field {
    pub(crate) fn parse(name: &[u8], value: &[u8]) -> Self {
        Self::new(Name::parse(name), name.len(), value)
    }

    pub(crate) fn with_value(&self, value: &[u8]) -> Self {
        Self::new(self.name.clone(), self.name_length, value)
    }

    fn new(name: Name, name_length: usize, value: &[u8]) -> Self {
        let size = name_length + value.len() + FIELD_OVERHEAD;
        let allowed = name != Name::Regular(header::TE) || matches!(value, b"trailers" | b"");
        let value = if allowed { HeaderValue::from_bytes(value).ok() } else { None };
        Self { name, value, name_length, size }
    }
}

/// The regular headers of a request, in their order. Lookup is linear, which for the few headers
/// of a call costs less than building a map.
#[derive(Clone, Default)]
pub struct Fields(pub(crate) Vec<Arc<Field>>);

impl Fields {
    /// The first value of the header with this lower-case name.
    #[inline]
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&HeaderValue> {
        let is_named = |field: &&Arc<Field>| {
            field.name_length == name.len()
                && matches!(&field.name, Name::Regular(own) if own.as_str() == name)
        };
        self.0.iter().find(is_named)?.value.as_ref()
    }

    /// The size of all headers, as HPACK counts it.
    #[must_use]
    pub fn size(&self) -> usize {
        self.0.iter().map(|field| field.size).sum()
    }

    /// Adds a header after the others.
    pub fn append(&mut self, name: HeaderName, value: HeaderValue) {
        let name_length = name.as_str().len();
        let size = name_length + value.len() + FIELD_OVERHEAD;
        let name = Name::Regular(name);
        let value = Some(value);
        self.0.push(Arc::new(Field { name, value, name_length, size }));
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&HeaderName, &HeaderValue)> {
        self.0.iter().filter_map(|field| match &field.name {
            Name::Regular(name) => Some((name, field.value.as_ref()?)),
            _ => None,
        })
    }
}

impl From<&HeaderMap> for Fields {
    fn from(headers: &HeaderMap) -> Self {
        let mut fields = Self::default();
        headers.iter().for_each(|(name, value)| fields.append(name.clone(), value.clone()));
        fields
    }
}

/// Shows only the names, because values include credentials.
impl fmt::Debug for Fields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter().map(|(name, _)| name)).finish()
    }
}

/// The headers or trailers of a response.
#[derive(Debug)]
pub enum Headers {
    /// Valid lower-case names and their values. Each takes one byte after its first use.
    Static(&'static [(&'static str, &'static str)]),
    /// Sent in full every time, less those that HTTP/2 forbids.
    Map(Box<HeaderMap>),
}

impl From<HeaderMap> for Headers {
    fn from(headers: HeaderMap) -> Self {
        Self::Map(Box::new(headers))
    }
}
