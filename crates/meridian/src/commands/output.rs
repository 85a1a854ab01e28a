//! The flag `-w`, and the streams to which a subcommand writes.
//!
//! Scripts rely on the JSON of `-w json`. Each subcommand declares its document as a `Serialize`
//! type, which may gain fields, but whose fields keep their names, types and meanings.

use std::fmt::Display;
use std::io::Write;

use serde::Serialize;

/// The form of what a subcommand writes to standard output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// For a person.
    Text,
    /// Exactly one JSON document, also if the command fails.
    Json,
}

/// The flag that every subcommand has.
#[derive(clap::Args)]
pub(crate) struct OutputFlags {
    /// Print simple text (the default) or json
    ///
    /// With json, standard output gets one document, which has the field "error" if the command
    /// failed. Progress goes to standard error. The variable is ETCDCTL_WRITE_OUT.
    #[arg(short, long, global = true, value_name = "FORMAT", display_order = 900)]
    #[arg(value_parser = formats(), hide_possible_values = true)]
    pub(crate) write_out: Option<String>,
}

fn formats() -> clap::builder::PossibleValuesParser {
    let simple = clap::builder::PossibleValue::new("simple").aliases(["table", ""]);
    [simple, "json".into()].into()
}

impl Format {
    /// The format that a value of `-w` or of `ETCDCTL_WRITE_OUT` names. The variable is shared with
    /// etcdctl, so its other formats, such as `fields`, are no error.
    pub(crate) fn named(name: Option<&str>) -> Self {
        match name {
            Some("json") => Self::Json,
            _ => Self::Text,
        }
    }
}

/// The document of a command that has failed.
#[derive(Serialize)]
struct Failed<'a, T> {
    /// What the command can tell all the same.
    #[serde(flatten)]
    fields: &'a T,
    /// The message that standard error gets too.
    error: &'a str,
}

/// The output of a subcommand. Errors of writing are ignored: work that was begun is finished
/// although its reader has gone.
pub struct Console<'a> {
    /// What `out` expects.
    pub format: Format,
    /// Standard output, for the result.
    pub out: &'a mut dyn Write,
    /// Standard error, for progress, questions and errors.
    pub err: &'a mut (dyn Write + Send),
}

impl Console<'_> {
    /// The stream for what a person reads while the command goes on. With JSON that is standard
    /// error, because the document is all that standard output may get.
    pub(crate) fn narration(&mut self) -> &mut dyn Write {
        match self.format {
            Format::Text => self.out,
            Format::Json => self.err,
        }
    }

    /// Writes a line to [`Self::narration`].
    pub(crate) fn say(&mut self, line: &str) {
        drop(writeln!(self.narration(), "{line}"));
    }

    /// Prints the result in the selected format.
    pub(crate) fn result(&mut self, text: &str, document: &impl Serialize) {
        match self.format {
            Format::Text if text.is_empty() => {}
            Format::Text => drop(writeln!(self.out, "{}", text.trim_end())),
            Format::Json => {
                // A `Value` sorts its keys, so the order of a type's fields does not show.
                let sorted = serde_json::to_value(document).expect("a document is valid JSON");
                drop(writeln!(self.out, "{sorted}"));
            }
        }
    }

    /// Prints why there is no result.
    pub(crate) fn error(&mut self, error: &dyn Display) {
        self.error_with(error, &());
    }

    /// Like [`Self::error`], with a struct of further fields for the JSON document.
    pub(crate) fn error_with(&mut self, error: &dyn Display, fields: &impl Serialize) {
        drop(writeln!(self.err, "Error: {error}"));
        self.result("", &Failed { fields, error: &error.to_string() });
    }

    /// Prints why the command line is refused.
    pub fn refusal(&mut self, message: &str) {
        drop(writeln!(self.err, "{message}"));
        self.result("", &Failed { fields: &(), error: message });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Serialize)]
    struct Unsorted {
        zone: Option<u8>,
        age: f64,
    }

    const UNSORTED: Unsorted = Unsorted { zone: None, age: 1.0 };

    fn printed(print: impl FnOnce(&mut Console<'_>)) -> String {
        let mut out = Vec::new();
        print(&mut Console { format: Format::Json, out: &mut out, err: &mut std::io::sink() });
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn a_document_is_one_line_with_sorted_keys() {
        let line = printed(|console| console.result("text", &UNSORTED));
        assert_eq!(line, "{\"age\":1.0,\"zone\":null}\n");
    }

    #[test]
    fn an_error_is_a_field_among_the_others() {
        assert_eq!(printed(|console| console.error(&"no")), "{\"error\":\"no\"}\n");

        let line = printed(|console| console.error_with(&"no", &UNSORTED));
        assert_eq!(line, "{\"age\":1.0,\"error\":\"no\",\"zone\":null}\n");
    }
}
