//! The input of the parser, and its listing in reports.

use std::path::Path;

/// A scenario file with its `--set` values.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    pub text: &'a str,
    pub file: &'a Path,
    pub sets: &'a [String],
}

impl Source<'_> {
    const DATACENTER: &'static str = "# this part of the run is datacenter[";
    const SET: &'static str = "# changed on the command line: --set ";
    const CONTINUED: &'static str = "# continued: ";

    /// The file, below comments that name the datacenter and the `--set` values.
    pub(super) fn listing(self, datacenter: Option<usize>) -> String {
        let mut listing =
            datacenter.map_or_else(String::new, |index| format!("{}{index}]\n", Self::DATACENTER));
        for (number, line) in self.sets.iter().flat_map(|set| set.split('\n').enumerate()) {
            listing.extend([if number == 0 { Self::SET } else { Self::CONTINUED }, line, "\n"]);
        }
        if [Self::DATACENTER, Self::SET, Self::CONTINUED].iter().any(|it| self.text.starts_with(it))
        {
            // The file was copied from a report: its comments are not about this run.
            listing.push('\n');
        }
        listing + self.text
    }
}
