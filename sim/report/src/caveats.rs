//! What limits the meaning of a verdict, on the terminal and on a page.

use uwasa_sim_scenario::Caveat;
use uwasa_sim_summary::Summary;

use crate::markup::Page;
use crate::terminal::{Row, Text, Tone, labelled};

/// Those of all pools.
pub(crate) fn of<'a>(summary: &'a Summary<'_>) -> impl Iterator<Item = &'a Caveat> {
    summary.datacenters.iter().chain(&summary.wan).flat_map(|it| &it.outcome.caveats)
}

pub(crate) fn row(caveat: &Caveat) -> Row {
    Row::main(
        Text::toned(Tone::Warning, labelled("caution", String::new()))
            .and(Tone::Plain, &caveat.text),
    )
}

pub(crate) fn show<'a>(page: &mut Page, caveats: impl IntoIterator<Item = &'a Caveat>) {
    for caveat in caveats {
        page.element("p class=\"warning\"", &caveat.text);
    }
}
