//! `report.html` of a rehearsal: the whole table, with a link to the scenario of each incident.

use uwasa_sim_report::{Page, Rerun};

use super::{Column, INCIDENTS, Rehearsal, Row};
use crate::study::sweep::Finding;
use crate::study::sweep::page::begin;

const STYLE: &str = "<style>
.rehearsal tbody th { color: var(--ink); min-width: 8rem; overflow-wrap: anywhere; }
.rehearsal tbody small { display: block; font-weight: 400; color: var(--soft); }
.rehearsal tbody tr:not(:last-child) td { border-bottom: 0; padding-bottom: 0; }
.rehearsal .n:nth-last-child(even) { padding-left: 1.2rem; }
.rehearsal td.n:nth-last-child(even) { font-weight: 600; }
.rehearsal a { color: inherit; }
.rehearsal .miss th { color: inherit; }
.rehearsal tr > th:first-child:not(.n) { padding-left: .4rem; }
@media (max-width: 40rem) {
  .rehearsal table { font-size: .72rem; }
  .rehearsal th, .rehearsal td { padding-right: .3rem; }
  .rehearsal tbody th { min-width: 4.5rem; }
  .rehearsal .n:nth-last-child(even) { padding-left: 0; }
}
</style>\n";

const LEGEND: [&str; 2] = [
    "≥ marks what had not ended when the run did. Of zones that are alike, the first was played.",
    "Each incident is a scenario in the directory of this page. Edit a copy, and give it to sim run for its charts, or to sim why \
     for the cause of a verdict.",
];

impl Rehearsal<'_> {
    /// `configuration` says what became of the keys of the agents' files.
    pub(crate) fn page(&self, rerun: &Rerun, configuration: &[(&'static str, String)]) -> String {
        let violations =
            self.violations.iter().map(|(text, command)| format!("{text} Replay it: {command}"));
        let findings = self.lost_quorums().into_iter().chain(violations);
        let mut page = begin(
            &self.title(),
            &Vec::from_iter(findings.map(|text| Finding { is_good: false, text })),
        );
        page.raw(STYLE);
        page.element("p class=\"remark\"", &self.heading());
        page.raw("<div class=\"wide rehearsal\"><table>\n<thead>\n<tr><th rowspan=\"2\">Incident</th><th rowspan=\"2\">What users see</th>");
        for column in Column::ALL {
            page.element("th class=\"n\" colspan=\"2\"", column.name());
        }
        page.raw(format_args!(
            "</tr>\n<tr>{}</tr>\n</thead>\n",
            "<th class=\"n\">median</th><th class=\"n\">worst</th>".repeat(2)
        ));
        for row in &self.rows {
            add_row(&mut page, row);
        }
        page.raw("</table></div>\n");
        for text in self.footnote().into_iter().chain(LEGEND) {
            page.element("p class=\"legend\"", text);
        }
        page.raw("<p class=\"remark\"><a href=\"./table.csv\">table.csv</a> has the same figures for a spreadsheet.</p>\n");
        rerun.section(&mut page, configuration);
        page.finish()
    }
}

fn add_row(page: &mut Page, Row { incident, ends_leaderless, lines }: &Row<'_>) {
    page.raw(if *ends_leaderless { "<tbody class=\"miss\">\n" } else { "<tbody>\n" });
    for (position, line) in lines.iter().enumerate() {
        page.raw("<tr>");
        if position == 0 {
            page.raw(format_args!("<th scope=\"rowgroup\" rowspan=\"{}\">", lines.len()));
            page.element("span", &incident.label());
            // File names have only letters, digits and hyphens.
            let link = |it: Column| {
                format!("<a href=\"./{INCIDENTS}/{}\">{}</a>", incident.file_name(it), it.name())
            };
            page.raw(format_args!(
                "<small>scenario: {}</small></th>",
                Column::ALL.map(link).join(", ")
            ));
        }
        page.element("td", line.question.words);
        for value in line.values() {
            page.element("td class=\"n\"", &value);
        }
        page.raw("</tr>\n");
    }
    page.raw("</tbody>\n");
}
