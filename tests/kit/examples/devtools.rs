//! The DevTools client for scripts: reads `[method, params]` from each line, and prints the result on one line.
//!
//! The browser can reach only the IPv4 address in the first argument, and ends with the input.

use std::io::{self, Write as _};

use serde_json::Value;
use uwasa_testkit::browser::Browser;

fn main() -> io::Result<()> {
    let host =
        std::env::args().nth(1).map(|it| it.parse()).transpose().map_err(io::Error::other)?;
    let browser = Browser::start(host, &["--hide-scrollbars"], |_| {});
    let mut browser = browser.ok_or(io::ErrorKind::NotFound)?;
    for line in io::stdin().lines() {
        let (method, params): (String, Value) = serde_json::from_str(&line?)?;
        writeln!(io::stdout(), "{}", browser.call(&method, &params))?;
    }
    Ok(())
}
