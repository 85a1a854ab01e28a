//! Progress reports of long commands: a bar in a terminal, lines in a log, and jobs on the
//! dashboard.

use std::any::Any;
use std::io::{self, IsTerminal};
use std::time::{Duration, Instant};

use basics::human_size;

use crate::jobs::{Estimate, Job, Jobs, Unit};

/// The shortest time between two lines, and between two drawings of the bar.
const LINE_INTERVAL: Duration = Duration::from_secs(1);
const BAR_INTERVAL: Duration = Duration::from_millis(200);
const BAR_WIDTH: u64 = 10;
const ERASE_LINE: &str = "\r\x1b[K";
/// A line that wraps could not be erased.
const WRAP_OFF: &str = "\x1b[?7l";
const WRAP_ON: &str = "\x1b[?7h";

/// Reports the progress of one command to the operator. A closed pipe does not end the command.
pub struct Lines<'a> {
    out: &'a mut dyn io::Write,
    terminal: bool,
    jobs: Jobs,
    warnings: Vec<String>,
    _page: Box<dyn Any>,
}

impl<'a> Lines<'a> {
    /// Writes to `out`, which stands for standard error. `page` shows `jobs`, and is kept for as
    /// long as the report.
    pub fn new(out: &'a mut dyn io::Write, jobs: Jobs, page: impl Any) -> Self {
        let terminal =
            io::stderr().is_terminal() && std::env::var_os("TERM").is_some_and(|it| it != "dumb");
        Self { out, terminal, jobs, warnings: Vec::new(), _page: Box::new(page) }
    }

    /// Writes a line.
    pub fn say(&mut self, line: &str) {
        drop(writeln!(self.out, "{line}"));
    }

    /// The stream that the lines go to.
    pub fn out(&mut self) -> &mut dyn io::Write {
        self.out
    }

    /// Writes a warning, and keeps it for the JSON document.
    pub fn warn(&mut self, warning: &str) {
        self.say(&format!("warning: {warning}"));
        self.warnings.push(warning.to_owned());
    }

    /// The warnings so far.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Begins a job that is shown on the dashboard only.
    pub fn job(&self, what: &'static str, unit: Unit) -> Job {
        self.jobs.start(what, unit)
    }

    /// Runs a part of the work, which reports how many bytes of how many are done.
    pub fn phase<T, E>(
        &mut self,
        what: &'static str,
        work: impl FnOnce(&mut dyn FnMut(u64, u64)) -> Result<T, E>,
    ) -> Result<T, E> {
        let job = self.jobs.start(what, Unit::Bytes);
        let begun = Instant::now();
        let interval = if self.terminal { BAR_INTERVAL } else { LINE_INTERVAL };
        let mut last = begun;
        self.draw(what);
        let result = work(&mut |done, total| {
            job.update(done, total);
            if last.elapsed() >= interval && done < total {
                last = Instant::now();
                self.report(&line(what, &job.estimate(), begun, last), job.estimate().percent());
            }
        });
        self.draw("");
        let result = result?;
        let total = job.estimate().total;
        if total > 0 {
            job.update(total, total);
            self.say(&line(what, &job.estimate(), begun, Instant::now()));
        }
        job.finish();
        Ok(result)
    }

    fn report(&mut self, line: &str, percent: u64) {
        if !self.terminal {
            return self.say(line);
        }
        let cell = |index| if index < percent * BAR_WIDTH / 100 { '#' } else { '-' };
        self.draw(&format!("[{}] {line}", (0..BAR_WIDTH).map(cell).collect::<String>()));
    }

    /// Replaces the current line of a terminal.
    fn draw(&mut self, text: &str) {
        if self.terminal {
            drop(self.out.write_all(format!("{ERASE_LINE}{WRAP_OFF}{text}{WRAP_ON}").as_bytes()));
        }
    }
}

fn line(what: &str, estimate: &Estimate, begun: Instant, now: Instant) -> String {
    let seconds = (now - begun).as_secs_f64().max(0.001);
    let rate = human_size((estimate.done as f64 / seconds) as u64);
    let done = human_size(estimate.done);
    let total = human_size(estimate.total);
    format!("{what}: {} ({done} of {total}, {rate}/s)", summary(estimate, now))
}

/// The percentage and, once it is known, the time left.
pub fn summary(estimate: &Estimate, now: Instant) -> String {
    let left = match estimate.left(now).map(|left| left.as_secs_f64().ceil() as u64) {
        None => String::new(),
        Some(seconds @ ..60) => format!(", {seconds} s left"),
        Some(seconds @ ..3600) => format!(", {} min {} s left", seconds / 60, seconds % 60),
        Some(seconds) => format!(", {} h {} min left", seconds / 3600, seconds / 60 % 60),
    };
    format!("{} %{left}", estimate.percent())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn output(terminal: bool, work: impl FnOnce(&mut Lines<'_>)) -> String {
        let mut out = Vec::new();
        work(&mut Lines {
            out: &mut out,
            terminal,
            jobs: Jobs::default(),
            warnings: Vec::new(),
            _page: Box::new(()),
        });
        String::from_utf8(out).expect("text")
    }

    #[test]
    fn a_line_has_percent_time_left_and_rate() {
        let begun = Instant::now();
        let mut estimate = Estimate::default();
        let now = begun + Duration::from_secs(10);
        estimate.update(begun, 0, 200 << 20);
        estimate.update(now, 20 << 20, 200 << 20);
        let expected = "reading: 10 %, 1 min 30 s left (21 MB of 210 MB, 2.1 MB/s)";
        assert_eq!(line("reading", &estimate, begun, now), expected);
    }

    #[test]
    fn the_end_is_said_and_an_error_is_not() {
        let out = output(false, |lines| {
            let done: Result<(), ()> = lines.phase("reading", |step| {
                step(1, 1 << 20);
                Ok(())
            });
            assert_eq!(done, Ok(()));
            assert_eq!(lines.phase("writing", |_| Err::<(), _>("no")), Err("no"));
        });
        assert!(out.contains("reading: 100 %") && !out.contains("writing"), "{out}");
        assert!(!out.contains('\x1b'), "{out}");
    }

    #[test]
    fn a_terminal_gets_a_bar_that_is_erased_before_an_error() {
        let out = output(true, |lines| {
            let failed = lines.phase("reading", |step| {
                std::thread::sleep(BAR_INTERVAL);
                step(3, 10);
                Err::<(), _>("no")
            });
            assert_eq!(failed, Err("no"));
        });
        assert!(out.contains("[###-------] reading: 30 %") && !out.contains('\n'), "{out:?}");
        assert!(out.ends_with(&[ERASE_LINE, WRAP_OFF, WRAP_ON].concat()), "{out:?}");
    }
}
