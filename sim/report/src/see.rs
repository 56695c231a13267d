//! The part of the page that looks into one recorded run: map of views, spread of news, causes, timelines.
//!
//! The data is the file of the history itself; scripts unpack and draw it when the part is opened, so that the page of a
//! large run is there at once. Without scripts the rest of the page stands as it is.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use uwasa_sim_engine::results::history::Document;
use uwasa_sim_scenario::short_names;

use super::markup::escape;

/// Parts of one script, in this order.
const SCRIPTS: [&str; 6] = [
    include_str!("../assets/history.js"),
    include_str!("../assets/canvas.js"),
    include_str!("../assets/heat.js"),
    include_str!("../assets/spread.js"),
    include_str!("../assets/node.js"),
    include_str!("../assets/see.js"),
];
const BODY: &str = include_str!("../assets/see.html");
pub(super) const STYLE: &str = include_str!("../assets/see.css");
/// Largest packed history that is put into a page.
const PACKED_MAX: usize = 6_500_000;

/// A history as the report shows it.
#[derive(Debug)]
pub(super) struct Recorded<'a> {
    pub(super) document: &'a Document,
    /// The bytes of its file.
    pub(super) packed: &'a [u8],
}

/// The section of the page.
pub(super) fn section(recorded: &Recorded<'_>) -> String {
    let Recorded { document, packed } = recorded;
    let mut html = String::from("<details id=\"see\">\n<summary><h2>One run in detail</h2>\n");
    html.push_str("<span>member views, message paths and causes</span></summary>\n");
    let run = match document.trace_hash.as_str() {
        "" => "The recorded agent".to_owned(),
        hash => format!("Seed {}, trace hash {}", document.seed, escape(hash)),
    };
    let _ = writeln!(
        html,
        "<p>{run}: each node's view of the others, how messages spread, and the cause of each change. \
         <code>sim why &lt;this directory&gt; OBSERVER SUBJECT</code> prints the same causes in a terminal.</p>"
    );
    if !document.omitted.is_empty() {
        let _ = writeln!(html, "<p class=\"none\">{}</p>", escape(&document.omitted));
    }
    if packed.len() > PACKED_MAX {
        let _ = writeln!(
            html,
            "<p class=\"none\">The recorded run has {} bytes, too many for this page. It is in {}; use a smaller \
             --history to include it.</p>\n</details>",
            packed.len(),
            uwasa_sim_engine::results::history::document::FILE
        );
        return html;
    }
    html.push_str(BODY);
    let names = short_names(&Vec::from_iter(document.names.iter().map(String::as_str)));
    let names = names.map(|it| format!(" data-short-names=\"{}\"", escape(&json!(it).to_string())));
    let _ = writeln!(
        html,
        "<script type=\"application/gzip\" id=\"history\"{}>{}</script>",
        names.unwrap_or_default(),
        STANDARD.encode(packed)
    );
    html.push_str("<script>\n\"use strict\";\n{\n");
    for script in SCRIPTS {
        html.push_str(script);
    }
    html.push_str("}\n</script>\n</details>\n");
    html
}
