//! The files of the page, as one member sent them.
//!
//! They come from the member and not from this program, because the JSON of the calls changes with
//! the release, and an operator's copy of `meridian` is seldom of the cluster's release. What page
//! and command must agree on is small, and has to stay as it is: see the command's `tunnel.rs`.
//! The member's scripts get no more trust than on its own listener, since the command sets the
//! content policy.

use std::collections::HashMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::Bytes;
use config::Url;
use prost::Message;
use wire::dashboard::PageResponse;

/// The file with which a browser begins.
pub const INDEX: &str = "index.html";

/// A member's page. It is kept in memory, so it loads, and can say why, while no member answers.
pub struct Page {
    /// The member's name.
    pub member: String,
    /// The URL at which it was reached.
    pub endpoint: String,
    /// Differs between members and between releases. A browser finds it in `index.html`.
    pub tag: String,
    files: HashMap<String, Bytes>,
}

impl Page {
    pub(super) fn new(endpoint: &Url, response: PageResponse) -> Self {
        let endpoint = endpoint.as_str().to_owned();
        let mut hasher = DefaultHasher::new();
        (&endpoint, response.encode_to_vec()).hash(&mut hasher);
        let tag = format!("{:x}", hasher.finish());

        let mut files: HashMap<_, _> =
            response.files.into_iter().map(|file| (file.path, file.contents)).collect();
        if let Some(index) = files.get_mut(INDEX) {
            *index = tagged(index, &tag);
        }
        Self { member: response.member_name, endpoint, tag, files }
    }

    /// `None` if the member has sent no such file.
    pub fn file(&self, path: &str) -> Option<Bytes> {
        self.files.get(path).cloned()
    }
}

/// Puts `tag` into `index.html`, which also tells the page that its calls need the secret.
pub fn tagged(index: &[u8], tag: &str) -> Bytes {
    let marked = format!(r#"<meta name="meridian-tunnel" content="{tag}"></head>"#);
    String::from_utf8_lossy(index).replacen("</head>", &marked, 1).into()
}

/// Names the member, in a form that is safe for a terminal.
impl fmt::Display for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "member {} at {}", self.member.escape_debug(), self.endpoint)
    }
}

#[cfg(test)]
mod tests {
    use wire::dashboard::File;

    use super::*;

    fn page(member: &str, script: &'static str) -> Page {
        let file =
            |path: &str, text: &'static str| File { path: path.into(), contents: text.into() };
        let files = vec![file(INDEX, "<head></head>"), file("main.js", script)];
        let response = PageResponse { member_id: 1, member_name: member.to_owned(), files };
        Page::new(&Url::parse("http://127.0.0.1:2379").unwrap(), response)
    }

    #[test]
    fn the_tag_changes_with_the_member_and_with_its_release() {
        assert_eq!(page("a", "old").tag, page("a", "old").tag);
        assert_ne!(page("a", "old").tag, page("b", "old").tag);
        assert_ne!(page("a", "old").tag, page("a", "new").tag);
    }

    #[test]
    fn a_name_cannot_control_the_terminal() {
        assert!(!page("a\x1b[2J", "").to_string().contains('\x1b'));
    }
}
