//! `pareto.svg`: what each setting pays for its speed. Colours are spelt as the dark style of pages expects them.

use super::{Ask, Setting, Tried, Tuned};

const WIDTH: f64 = 900.0;
const HEIGHT: f64 = 560.0;
const EDGE: f64 = 84.0;

/// Detection against bytes, one dot per setting: filled on the front, orange where a living node was declared failed.
pub(super) fn picture(ask: &Ask, tuned: &Tuned) -> String {
    let dots: Vec<(f64, &Tried)> =
        tuned.tried.iter().filter_map(|it| Some((it.trial.detect_p95()?, it))).collect();
    let largest = |values: &mut dyn Iterator<Item = f64>| values.fold(1.0, f64::max) * 1.05;
    let right = largest(&mut dots.iter().map(|(time, _)| *time));
    let top = largest(&mut dots.iter().map(|(_, it)| it.trial.bytes_mean()));
    let x = |time: f64| EDGE + time / right * (WIDTH - 2.0 * EDGE);
    let y = |bytes: f64| HEIGHT - EDGE - bytes / top * (HEIGHT - 2.0 * EDGE);
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {HEIGHT}\" font-family=\"sans-serif\" \
         font-size=\"14\" fill=\"currentColor\">\n<rect width=\"100%\" height=\"100%\" fill=\"#FFFFFF\"/>\n<text \
         x=\"{EDGE}\" y=\"28\" font-size=\"18\">Settings for {} nodes at {} % loss: detection against \
         bytes</text>\n<text x=\"{EDGE}\" y=\"50\" fill=\"#5A5A5A\">filled: on the Pareto front; orange: had false \
         positives; ring: chosen</text>\n",
        ask.nodes,
        ask.loss_percent()
    );
    for part in 0..=4 {
        let share = f64::from(part) / 4.0;
        let (time, bytes) = (share * right, share * top);
        svg.push_str(&format!(
            "<path d=\"M{:.1} {EDGE}V{:.1}M{EDGE} {:.1}H{:.1}\" stroke=\"#E4E4E4\"/><text x=\"{:.1}\" y=\"{:.1}\" \
             text-anchor=\"middle\">{time:.1} s</text><text x=\"{:.1}\" y=\"{:.1}\" text-anchor=\"end\">{:.1} kB/s</text>\n",
            x(time),
            HEIGHT - EDGE,
            y(bytes),
            WIDTH - EDGE,
            x(time),
            HEIGHT - EDGE + 20.0,
            EDGE - 6.0,
            y(bytes) + 5.0,
            bytes / 1e3
        ));
    }
    for (time, it) in &dots {
        let colour = if it.trial.false_failed > 0 { "#E69F00" } else { "#0072B2" };
        let fill = if it.pareto { colour } else { "none" };
        svg.push_str(&format!(
            "<circle cx=\"{:.1}\" cy=\"{:.1}\" r=\"6\" fill=\"{fill}\" stroke=\"{colour}\"><title>{}</title></circle>\n",
            x(*time),
            y(it.trial.bytes_mean()),
            words(&it.setting)
        ));
    }
    if let Some(best) = tuned.tried.first()
        && let Some(time) = best.trial.detect_p95()
    {
        svg.push_str(&format!(
            "<circle cx=\"{:.1}\" cy=\"{:.1}\" r=\"11\" fill=\"none\" stroke=\"#5A5A5A\"/>\n",
            x(time),
            y(best.trial.bytes_mean())
        ));
    }
    svg.push_str(&format!(
        "<text x=\"{:.1}\" y=\"{:.1}\" text-anchor=\"middle\">time until every node detects a crash (p95)</text>\n</svg>\n",
        WIDTH / 2.0,
        HEIGHT - 18.0
    ));
    svg
}

/// A setting in a few words, for a table or a tooltip.
fn words(setting: &Setting) -> String {
    let pairs = setting.pairs().map(|(key, value)| format!("{key}={}", value.replace('"', "")));
    pairs.join(" ")
}
