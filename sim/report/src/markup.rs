//! What every page is made of: its frame and style, elements, folded parts, tables. Text stays text in all of them.

use std::fmt::{Display, Write as _};

const STYLE: &str = include_str!("../assets/report.css");

/// Makes text safe inside an element or a quoted attribute.
pub(super) fn escape(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => safe.push_str("&amp;"),
            '<' => safe.push_str("&lt;"),
            '>' => safe.push_str("&gt;"),
            '"' => safe.push_str("&quot;"),
            '\'' => safe.push_str("&#39;"),
            '\n' | '\t' => safe.push(letter),
            other if other.is_control() => safe.push('\u{FFFD}'),
            other => safe.push(other),
        }
    }
    safe
}

/// A page under construction.
pub struct Page(String);

impl Page {
    /// An empty one; `style` is added to that of all pages.
    pub fn new(title: &str, style: &str) -> Self {
        let mut page = Self(String::new());
        page.raw("<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\"/>\n");
        page.raw("<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"/>\n");
        page.element("title", title);
        page.raw(format_args!("<style>\n{STYLE}{style}</style>\n</head>\n<body>\n<main>\n"));
        page
    }

    /// The text of the file.
    pub fn finish(mut self) -> String {
        self.raw("</main>\n</body>\n</html>\n");
        self.0
    }

    /// Markup.
    pub fn raw(&mut self, markup: impl Display) {
        // Writing to a String cannot fail.
        let _ = write!(self.0, "{markup}");
    }

    /// An element with text in it.
    pub fn element(&mut self, open: &str, text: &str) {
        let name = open.split(' ').next().unwrap_or(open);
        self.raw(format_args!("<{open}>{}</{name}>\n", escape(text)));
    }

    /// A part that is folded until somebody opens it. `gist` says in a few words what is in it.
    pub fn fold(&mut self, title: &str, gist: &str, open: bool, inside: impl FnOnce(&mut Self)) {
        self.raw(if open { "<details open=\"\">\n<summary>" } else { "<details>\n<summary>" });
        self.element("h2", title);
        self.element("span", gist);
        self.raw("</summary>\n");
        inside(self);
        self.raw("</details>\n");
    }

    /// Links files with data that lie beside the page.
    pub fn data_files(&mut self, names: &[&str]) {
        let link = |name: &&str| format!("<a href=\"./{0}\">{0}</a>", escape(name));
        let links = Vec::from_iter(names.iter().map(link)).join(", ");
        self.raw(format_args!("<p class=\"legend\">Data: {links}</p>\n"));
    }

    /// Links the SVG and the PNG file of each picture beside the page, unless there is none. Each comes with its title and the
    /// name of its files without the ending.
    pub fn picture_files(&mut self, pictures: &[(&str, &str)]) {
        if pictures.is_empty() {
            return;
        }
        self.fold(
            "Pictures as files",
            "SVG and PNG, in the directory of this page",
            false,
            |page| {
                page.raw("<ul>\n");
                for (title, stem) in pictures {
                    let (title, stem) = (escape(title), escape(stem));
                    let [svg, png] = ["svg", "png"]
                        .map(|it| format!("<a href=\"./{stem}.{it}\">{stem}.{it}</a>"));
                    page.raw(format_args!("<li>{title}: {svg}, {png}</li>\n"));
                }
                page.raw("</ul>\n");
            },
        );
    }

    /// A table; columns whose heading starts with `#` hold numbers.
    pub fn table(&mut self, head: &[&str], rows: &[Vec<String>]) {
        let number = |index: usize| head.get(index).is_some_and(|name| name.starts_with('#'));
        self.raw("<div class=\"wide\"><table>\n<tr>");
        for (index, name) in head.iter().enumerate() {
            let class = if number(index) { "th class=\"n\"" } else { "th" };
            self.element(class, name.trim_start_matches('#'));
        }
        self.raw("</tr>\n");
        for row in rows {
            self.raw("<tr>");
            for (index, cell) in row.iter().enumerate() {
                self.element(if number(index) { "td class=\"n\"" } else { "td" }, cell);
            }
            self.raw("</tr>\n");
        }
        self.raw("</table></div>\n");
    }
}
