//! Finds the paths that Rust code names, and makes them absolute.

#[derive(Default)]
pub(crate) struct Module {
    /// Absolute, as in `uwasa_sim::engine`.
    pub(crate) name: String,
    /// The code without comment lines, inline modules and `use` declarations.
    pub(crate) body: String,
    pub(crate) imports: Vec<Import>,
    /// The paths in `imports` and `body`.
    pub(crate) paths: Vec<String>,
}

pub(crate) struct Import {
    pub(crate) path: String,
    /// The name in the importing module, or `*`.
    pub(crate) name: String,
}

pub(crate) fn first(path: &str) -> &str {
    path.split_once("::").map_or(path, |(first, _)| first)
}

/// The segment of `path` that follows `parent`.
pub(crate) fn child<'p>(path: &'p str, parent: &str) -> Option<&'p str> {
    path.strip_prefix(parent)?.strip_prefix("::").map(first)
}

pub(crate) fn is_within(path: &str, parent: &str) -> bool {
    path == parent || child(path, parent).is_some()
}

pub(crate) fn is_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Parses the code of the module `name`. Its inline modules come first in the result.
pub(crate) fn modules(name: &str, code: &str) -> Vec<Module> {
    let mut found = Vec::new();
    let mut module = Module { name: name.to_owned(), ..Module::default() };
    let mut lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
    while let Some(line) = lines.next() {
        let text = line.trim_start();
        let visibility_end = if text.starts_with("pub(") { ") " } else { " " };
        let item = text.strip_prefix("pub").and_then(|rest| rest.split_once(visibility_end));
        let item = item.map_or(text, |(_, item)| item);
        if let Some(inner) = item.strip_prefix("mod ").and_then(|rest| rest.strip_suffix(" {")) {
            let body = lines.by_ref().take_while(|line| *line != "}");
            let body = Vec::from_iter(body.map(|line| line.strip_prefix("    ").unwrap_or(line)));
            found.extend(modules(&format!("{name}::{inner}"), &body.join("\n")));
        } else if let Some(tree) = item.strip_prefix("use ").filter(|it| it.ends_with([';', '{'])) {
            let mut tree = tree.to_owned();
            while !tree.contains(';') {
                tree.push_str(lines.next().expect("the end of a `use`"));
            }
            let import = |(path, name)| Import { path, name };
            module.imports.extend(flatten(&tree).into_iter().map(import));
        } else {
            module.body.extend([line, "\n"]);
        }
    }
    module.resolve_paths();
    found.push(module);
    found
}

/// The path and the local name of each leaf of a `use` tree.
fn flatten(tree: &str) -> Vec<(String, String)> {
    let (mut prefixes, mut leaves) = (Vec::new(), Vec::new());
    for piece in tree.split_inclusive(['{', '}', ',', ';']) {
        let text = piece.trim_end_matches(['{', '}', ',', ';']).trim();
        if piece.ends_with('{') {
            prefixes.push(text);
        } else if !text.is_empty() {
            let leaf = (prefixes.concat() + text).replace("::self ", " ");
            let leaf = leaf.trim_end_matches("::self");
            let last = leaf.rsplit_once("::").map_or(leaf, |(_, last)| last);
            let (path, name) = leaf.split_once(" as ").unwrap_or((leaf, last));
            leaves.push((path.to_owned(), name.to_owned()));
        }
        if piece.ends_with('}') {
            prefixes.pop();
        }
    }
    leaves
}

impl Module {
    fn resolve_paths(&mut self) {
        for index in 0..self.imports.len() {
            self.imports[index].path = self.resolve(&self.imports[index].path, index);
        }
        let lines = self.body.lines().filter(|line| line.contains("::"));
        let words = lines.flat_map(|line| line.split(|c| !is_word(c) && c != ':' && c != '$'));
        // `$crate` paths are evaluated where the macro is used.
        let named = words.filter(|word| word.contains("::") && !word.starts_with('$'));
        let named = named.map(|path| self.resolve(path.trim_matches(':'), self.imports.len()));
        self.paths = self.imports.iter().map(|import| import.path.clone()).chain(named).collect();
    }

    /// Makes a path absolute, with the help of the first `imports` imports.
    fn resolve(&self, path: &str, imports: usize) -> String {
        let (mut base, mut rest) = (self.name.as_str(), path);
        while let Some(outer) = rest.strip_prefix("super::") {
            (base, rest) = (base.rsplit_once("::").map_or(base, |(parent, _)| parent), outer);
        }
        let (head, tail) = rest.split_at(first(rest).len());
        match head {
            "crate" => format!("{}{tail}", first(base)),
            "self" => format!("{base}{tail}"),
            _ if rest != path || self.declares_module(head) => format!("{base}::{rest}"),
            _ => {
                let import = self.imports[..imports].iter().find(|import| import.name == head);
                format!("{}{tail}", import.map_or(head, |import| &import.path))
            }
        }
    }

    fn declares_module(&self, name: &str) -> bool {
        name.starts_with(char::is_lowercase) && self.body.contains(&format!("mod {name};"))
    }
}
