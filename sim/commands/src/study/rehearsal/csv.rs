//! `table.csv` of a rehearsal: one line for each figure of each incident in each column.

use uwasa_sim_base::csv;
use uwasa_sim_engine::results::statistic::Sample;

use super::{Column, INCIDENTS, Rehearsal};

const HEAD: &str =
    "incident,what_users_see,figure,unit,behaviour,seeds,median,worst,remark,scenario\n";

impl Rehearsal<'_> {
    pub(crate) fn csv(&self) -> String {
        let mut text = HEAD.to_owned();
        for (incident, line) in
            self.rows.iter().flat_map(|row| row.lines.iter().map(|it| (row.incident, it)))
        {
            for (column, cell) in Column::ALL.into_iter().zip(line.cells) {
                let values = cell.map(|it| it.values);
                let remark = match values {
                    None => "left out: real agents contradict it",
                    Some([Sample::AtLeast(_), _]) => "both are lower bounds",
                    Some([_, Sample::AtLeast(_)]) => "the worst is a lower bound",
                    Some(_) => "",
                };
                let [median, worst] = values
                    .unwrap_or([Sample::Absent; 2])
                    .map(|it| it.value().map(csv::number).unwrap_or_default());
                let (question, file) =
                    (line.question, format!("{INCIDENTS}/{}", incident.file_name(column)));
                let unit = question.name().metric.unit.symbol();
                let about =
                    [&incident.label(), question.words, question.figure, unit, column.name()]
                        .map(csv::text)
                        .join(",");
                text += &format!("{about},{},{median},{worst},{remark},{file}\n", self.seeds.len());
            }
        }
        text
    }
}
