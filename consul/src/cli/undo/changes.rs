//! `kv history`: the changes under a prefix, printed while the history is read.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use uwasa_consul_core::acl::format_time;
use uwasa_consul_core::storage::history::{Change, Effect, Item, Token, changes};
use uwasa_consul_core::store::Row;

use super::source::{Progress, directory};
use super::{UndoError, common_folder, printable};
use crate::cli::call::{Call, CommandResult};
use crate::cli::text::write;
use crate::cli::warn;
use crate::clock;

/// Output is written in pieces of this size, because a hot key has millions of rows.
const BUFFER_BYTES: usize = 64 << 10;
/// The hexadecimal digits of an accessor that the table shows.
const ACCESSOR_DIGITS: usize = 8;

pub(in crate::cli) fn history(call: &Call) -> CommandResult {
    let prefix = super::prefix(call.optional()?).as_bytes();
    let format: fn(&Item, &[u8], bool) -> String = match call.text("format") {
        "pretty" => as_table,
        "json" => as_json,
        other => return Err(UndoError::Format(other.to_owned()).into()),
    };
    let (from, with_values) = (call.text("from"), call.is("values"));
    let files = directory(from)?.ok_or_else(|| UndoError::NoDirectory(from.to_owned()))?;
    let (mut progress, mut text) = (Progress::default(), String::new());
    let mut damaged = BTreeSet::new();
    let result = changes(&files, prefix, &mut |item| {
        // The replay meets a segment again if a snapshot lies within it.
        if let Item::Damage(problem) = &item
            && damaged.insert(problem.clone())
        {
            progress.clear();
            warn(&format!("Some changes are left out: {problem}."));
        }
        text += &format(&item, prefix, with_values);
        if text.len() >= BUFFER_BYTES || matches!(item, Item::Progress(_)) && !text.is_empty() {
            progress.clear();
            write(std::mem::take(&mut text).as_bytes());
        }
        if let Item::Progress(percent) = item {
            progress.show(percent);
        }
    });
    progress.clear();
    write(text.as_bytes());
    Ok(result.map(|()| 0).map_err(UndoError::History)?)
}

/// The name of an effect, with its key and row.
fn parts(effect: &Effect) -> (&'static str, Option<(&[u8], &Row)>) {
    match effect {
        Effect::Set(key, row) => ("set", Some((key, row))),
        Effect::Lock(key, row) => ("lock", Some((key, row))),
        Effect::Unlock(key, row) => ("unlock", Some((key, row))),
        Effect::Delete(key, row) => ("delete", Some((key, row))),
        Effect::Restore => ("restore", None),
    }
}

fn seconds(time: u64) -> String {
    clock::rfc3339(UNIX_EPOCH + Duration::from_nanos(time))
}

fn line([index, time, change, key, token]: [&str; 5]) -> String {
    format!("{index:<9}  {time:<20}  {change:<18}  {key:<24}  {token}\n")
}

fn as_table(item: &Item, prefix: &[u8], with_values: bool) -> String {
    match item {
        Item::Begins { index, time } => {
            let time = time.map(|it| format!(" ({})", seconds(it))).unwrap_or_default();
            let heading = line(["Index", "Time", "Change", "Key", "Token"]);
            format!("History begins at index {index}{time}.\n{heading}")
        }
        Item::Gap(first, last) => {
            format!("Gap: this server lacks the changes from index {first} to {last}.\n")
        }
        Item::Change(change) => rows(change, prefix, with_values),
        Item::Damage(_) | Item::Progress(_) => String::new(),
    }
}

/// A row for each key of a change. Without `-values`, several deleted keys share one.
fn rows(change: &Change, prefix: &[u8], with_values: bool) -> String {
    let index = format!("{}{}", change.index, if change.is_committed { "" } else { "?" });
    let time = change.time.map_or_else(|| "-".to_owned(), seconds);
    let token = change.token.as_ref().map_or_else(|| "-".to_owned(), short_name);
    let row = |what: &str, key: &[u8]| line([&index, &time, what, &printable(key), &token]);
    let deleted = change.effects.iter().filter_map(|effect| {
        if let Effect::Delete(key, _) = effect { Some(&key[..]) } else { None }
    });
    let deleted: Vec<&[u8]> = deleted.collect();
    let (mut text, is_grouped) = (String::new(), deleted.len() > 1 && !with_values);
    if is_grouped {
        text += &row(&format!("delete {} keys", deleted.len()), common_folder(&deleted, prefix));
    }
    for effect in &change.effects {
        let (name, Some((key, Row { value, flags, .. }))) = parts(effect) else {
            text += &row("restore a backup", prefix);
            continue;
        };
        if !matches!(effect, Effect::Delete(..)) {
            text += &row(&format!("{name}, {} B", value.len()), key);
        } else if !is_grouped {
            text += &row(name, key);
        }
        if with_values {
            text += &format!("{:11}flags {flags}, value: {}\n", "", printable(value));
        }
    }
    text
}

fn short_name(Token { accessor, description }: &Token) -> String {
    let mut name = accessor.to_string();
    name.truncate(ACCESSOR_DIGITS);
    if description.is_empty() {
        name
    } else {
        format!("{name} ({})", printable(description.as_bytes()))
    }
}

/// One object a line, so that a script can read a long history as a stream.
fn as_json(item: &Item, _: &[u8], with_values: bool) -> String {
    let object = match item {
        Item::Begins { index, time } => {
            json!({"Type": "begin", "Index": index, "Time": time.map(format_time)})
        }
        Item::Gap(first, last) => json!({"Type": "gap", "Index": first, "LastIndex": last}),
        Item::Change(Change { index, time, is_committed, token, effects }) => json!({
            "Type": "change", "Index": index, "Time": time.map(format_time), "Committed": is_committed,
            "AccessorID": token.as_ref().map(|it| it.accessor.to_string()),
            "Description": token.as_ref().map(|it| &it.description),
            "Changes": Vec::from_iter(effects.iter().map(|it| effect_as_json(it, with_values))),
        }),
        Item::Damage(_) | Item::Progress(_) => return String::new(),
    };
    format!("{object}\n")
}

fn effect_as_json(effect: &Effect, with_values: bool) -> Value {
    let (name, row) = parts(effect);
    let mut object = json!({"Verb": name});
    if let Some((key, row)) = row {
        object["Key"] = String::from_utf8_lossy(key).into();
        (object["Flags"], object["Size"]) = (row.flags.into(), row.value.len().into());
        if with_values {
            object["Value"] = BASE64_STANDARD.encode(&row.value).into();
        }
    }
    object
}
