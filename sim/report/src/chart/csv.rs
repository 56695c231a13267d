//! The data of a chart as a CSV file, with one line for each point or bar.

use uwasa_sim_base::csv::{number, text};

use super::{Bar, Chart, Lane};

impl Chart {
    /// `None` if the chart has no numeric axis: it shows only the order of operations, or is a heat map.
    pub(crate) fn csv(&self) -> Option<String> {
        if !self.lanes.ticks.is_empty() || !self.heat.cells.is_empty() {
            return None;
        }
        Some(if self.lanes.rows.is_empty() { self.points_csv() } else { self.lanes_csv() })
    }

    fn points_csv(&self) -> String {
        let mut file = format!("series,{},{}\n", text(&self.x.heading()), text(&self.y.heading()));
        let mut add = |name: &str, points: &mut dyn Iterator<Item = (f64, f64)>| {
            let name = text(name);
            file.extend(points.map(|(x, y)| format!("{name},{},{}\n", number(x), number(y))));
        };
        let mut name = "";
        for curve in &self.curves {
            if !curve.label.is_empty() {
                name = &curve.label;
            }
            add(name, &mut curve.points.iter().copied());
        }
        for band in &self.bands {
            // Only the colour tells the reader of the chart to which curve a band belongs.
            let curve = self.curves.iter().find(|it| it.color == band.color);
            let alike = self.bands.iter().find(|it| !it.label.is_empty());
            let label = Some(band).filter(|it| !it.label.is_empty()).or(alike);
            let label = label.map_or("range", |it| &it.label);
            let name = curve.map_or(label.into(), |it| format!("{}: {label}", it.label));
            add(&format!("{name}, lower edge"), &mut band.points.iter().map(|it| (it.0, it.1)));
            add(&format!("{name}, upper edge"), &mut band.points.iter().map(|it| (it.0, it.2)));
        }
        for mark in &self.marks {
            add(&format!("mark: {}", mark.label), &mut [mark.at].into_iter());
        }
        for flag in &self.flags {
            let ends = [flag.x].into_iter().chain(flag.until);
            add(&format!("mark: {}", flag.label), &mut ends.map(|x| (x, f64::NAN)));
        }
        file
    }

    fn lanes_csv(&self) -> String {
        let [from, until] =
            ["from", "until"].map(|it| text(&format!("{it} ({})", self.x.heading())));
        let mut file = format!("row,kind,{from},{until},share (%),text\n");
        let mut add = |row: &str, kind: &str, numbers: [f64; 3], words: &str| {
            let numbers = numbers.map(number).join(",");
            file += &format!("{},{},{numbers},{}\n", text(row), text(kind), text(words));
        };
        let kind = |fill| self.lanes.legend.iter().find(|it| it.0 == fill).map_or("", |it| it.1);
        for Lane { label, bars } in &self.lanes.rows {
            for Bar { from, until, fill, texts, .. } in bars {
                add(
                    label,
                    kind(*fill),
                    [*from, *until, f64::NAN],
                    texts.first().map_or("", |it| it),
                );
            }
        }
        for area in &self.lanes.areas {
            for (kind, points) in [(kind(area.fill), &area.shares), ("dashed line", &area.outline)]
            {
                for (x, share) in points {
                    add(&self.lanes.rows[area.row].label, kind, [*x, f64::NAN, 100.0 * share], "");
                }
            }
        }
        for flag in &self.flags {
            add("", "mark", [flag.x, flag.until.unwrap_or(f64::NAN), f64::NAN], &flag.label);
        }
        file
    }
}
