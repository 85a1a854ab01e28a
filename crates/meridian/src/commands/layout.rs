//! Lays out text for people: colour where it can be seen, wrapped lines and aligned columns.
//!
//! Text from servers and their clients must not control the terminal, so everything that is added
//! to a [`Sheet`] loses its control characters.

use std::env;
use std::io::{IsTerminal, stdout};

use anstyle::{AnsiColor, Style};
use basics::without_controls;
use unicode_width::UnicodeWidthStr;

/// The width to which lines are wrapped.
pub(super) const WIDTH: usize = 80;

pub(super) const PLAIN: Style = Style::new();
pub(super) const HEADING: Style = Style::new().bold();
pub(super) const GOOD: Style = AnsiColor::Green.on_default().bold();
pub(super) const DOUBTFUL: Style = AnsiColor::Yellow.on_default().bold();
pub(super) const BAD: Style = AnsiColor::Red.on_default().bold();

/// Where the text goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Medium {
    /// A file or another program.
    Pipe,
    /// A terminal that has no colours, or whose user wants none.
    PlainTerminal,
    ColourTerminal,
}

impl Medium {
    pub(super) fn of_stdout() -> Self {
        let is_declined = env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let is_dumb = env::var_os("TERM").is_some_and(|name| name == "dumb");
        if !stdout().is_terminal() {
            Self::Pipe
        } else if is_declined || is_dumb {
            Self::PlainTerminal
        } else {
            Self::ColourTerminal
        }
    }
}

/// Whether a long line is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wrap {
    Always,
    /// For lines in which scripts look for a phrase.
    OnTerminal,
}

/// A piece of text in one style.
pub(super) struct Cell {
    text: String,
    style: Style,
}

impl Cell {
    pub(super) fn new(text: &str, style: Style) -> Self {
        Self { text: without_controls(text), style }
    }

    /// Adds spaces up to `width` columns.
    pub(super) fn padded(&self, width: usize) -> Self {
        let padding = " ".repeat(width.saturating_sub(self.text.width()));
        Self { text: format!("{}{padding}", self.text), style: self.style }
    }
}

/// The output of a command, under construction.
pub(super) struct Sheet {
    medium: Medium,
    lines: Vec<String>,
}

impl Sheet {
    pub(super) const fn new(medium: Medium) -> Self {
        Self { medium, lines: Vec::new() }
    }

    /// Adds an empty line, unless that would be the first line or follow another.
    pub(super) fn gap(&mut self) {
        if self.lines.last().is_some_and(|line| !line.is_empty()) {
            self.lines.push(String::new());
        }
    }

    /// Adds `label` followed by `text`, whose further lines are indented as far as its first.
    pub(super) fn entry(&mut self, label: &Cell, text: &str, wrap: Wrap) {
        let indent = label.text.width();
        let is_wrapped = wrap == Wrap::Always || self.medium != Medium::Pipe;
        let width = if is_wrapped { WIDTH.saturating_sub(indent) } else { usize::MAX };

        let mut prefix = self.paint(label);
        for line in wrapped(&without_controls(text), width) {
            self.lines.push(format!("{prefix}{line}").trim_end().to_owned());
            prefix = " ".repeat(indent);
        }
    }

    /// Adds `label` followed by a `command`, which stays on one line so that it can be pasted.
    pub(super) fn command(&mut self, label: &Cell, command: &str) {
        self.lines.push(format!("{}{}", self.paint(label), without_controls(command)));
    }

    /// Adds aligned rows. The last column is left out if it would make them too wide.
    pub(super) fn table<const COLUMNS: usize>(&mut self, rows: &[[Cell; COLUMNS]]) {
        self.table_within(WIDTH, rows);
    }

    /// Adds aligned rows with all their columns.
    pub(super) fn wide_table<const COLUMNS: usize>(&mut self, rows: &[[Cell; COLUMNS]]) {
        self.table_within(usize::MAX, rows);
    }

    fn table_within<const COLUMNS: usize>(&mut self, limit: usize, rows: &[[Cell; COLUMNS]]) {
        const SEPARATOR: &str = "  ";
        let widths: [usize; COLUMNS] = std::array::from_fn(|column| {
            rows.iter().map(|row| row[column].text.width()).max().unwrap_or(0)
        });
        let total = widths.iter().sum::<usize>() + SEPARATOR.len() * (COLUMNS - 1);
        let shown = if total > limit { COLUMNS - 1 } else { COLUMNS };

        for row in rows {
            let cells = row.iter().zip(widths).take(shown);
            let cells: Vec<_> =
                cells.map(|(cell, width)| self.paint(&cell.padded(width))).collect();
            self.lines.push(cells.join(SEPARATOR).trim_end().to_owned());
        }
    }

    pub(super) fn finish(self) -> String {
        self.lines.join("\n").trim_end().to_owned()
    }

    /// Leaves the padding outside the style, where it can be trimmed.
    fn paint(&self, cell: &Cell) -> String {
        let Cell { text, style } = cell;
        let (words, padding) = text.split_at(text.trim_end().len());
        if self.medium != Medium::ColourTerminal || words.is_empty() {
            return text.clone();
        }
        format!("{style}{words}{style:#}{padding}")
    }
}

/// Breaks `text` at spaces, but not within backquotes: a command must stay whole to be pasted.
/// A word or command that is wider than `width` gets a line of its own.
fn wrapped(text: &str, width: usize) -> Vec<String> {
    let mut is_quoted = false;
    let words = text.split(|letter| {
        is_quoted ^= letter == '`';
        letter == ' ' && !is_quoted
    });

    let mut lines = Vec::new();
    let mut line = String::new();
    for word in words {
        if !line.is_empty() && line.width() + 1 + word.width() > width {
            lines.push(std::mem::take(&mut line));
        }
        if !line.is_empty() {
            line.push(' ');
        }
        line.push_str(word);
    }
    lines.push(line);
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_never_broken() {
        let lines = wrapped("Then run `etcdctl member remove 1` and wait a while.", 16);
        assert_eq!(lines, ["Then run", "`etcdctl member remove 1`", "and wait a", "while."]);
    }

    #[test]
    fn only_a_colour_terminal_gets_escape_sequences() {
        let written = |medium| {
            let mut sheet = Sheet::new(medium);
            sheet.entry(&Cell::new("a\x07b ", BAD), "c\x1b[2J\nd", Wrap::Always);
            sheet.finish()
        };
        assert_eq!(written(Medium::Pipe), "a b c [2J d");
        assert_eq!(written(Medium::PlainTerminal), "a b c [2J d");
        assert_eq!(written(Medium::ColourTerminal), "\x1b[1m\x1b[31ma b\x1b[0m c [2J d");
    }

    #[test]
    fn columns_are_aligned_by_their_width_on_the_screen() {
        let row = |name| [Cell::new(name, PLAIN), Cell::new("x", PLAIN)];
        let mut sheet = Sheet::new(Medium::Pipe);
        sheet.table(&[row("東京"), row("abc")]);
        assert_eq!(sheet.finish(), "東京  x\nabc   x");
    }
}
