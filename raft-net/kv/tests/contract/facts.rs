//! Turns what the program prints or answers into facts, one line each.

use std::collections::BTreeSet;

use serde_json::Value;

pub(super) type Facts = BTreeSet<String>;

/// `text "a\n"`, `line a`, and for JSON `.keys[].key: string` and `.keys[].key = "k"`. JSON may also come one
/// object a line, or as the data of server-sent events.
pub(super) fn of_text(text: &str) -> Facts {
    let mut facts = Facts::from([format!("text {}", Value::from(text))]);
    if let Ok(value) = serde_json::from_str::<Value>(text) {
        add_json("", &value, &mut facts);
    }
    for line in text.lines() {
        facts.insert(format!("line {line}"));
        if let Ok(value @ Value::Object(_)) = serde_json::from_str(line.trim_start_matches("data: ")) {
            add_json("", &value, &mut facts);
        }
    }
    facts
}

fn add_json(path: &str, value: &Value, facts: &mut Facts) {
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "float",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(items) => {
            items.iter().for_each(|item| add_json(&format!("{path}[]"), item, facts));
            "array"
        }
        Value::Object(fields) => {
            return fields.iter().for_each(|(name, field)| add_json(&format!("{path}.{name}"), field, facts));
        }
    };
    let path = if path.starts_with('.') { String::from(path) } else { format!(".{path}") };
    facts.extend([format!("{path}: {kind}"), format!("{path} = {value}")]);
}

/// The facts of the output of `-h`. The descriptions and the names of values are for people, and give none.
pub(super) fn of_help(help: &str) -> Facts {
    let mut facts = Facts::new();
    for section in help.split("\n\n") {
        let Some((title, rest)) = section.split_once(':') else { continue };
        match title {
            "Usage" => facts.extend([required(rest)]),
            "Commands" => {
                let names = items(rest).into_iter().map(|item| item.split(' ').next().map(String::from));
                facts.extend(names.flatten().map(|name| format!("subcommand {name}")));
            }
            "Arguments" => {
                for (place, item) in (1..).zip(items(rest)) {
                    facts.insert(format!("argument {place}"));
                    add_notes(&format!("argument {place}"), &item, &mut facts);
                }
            }
            _ => items(rest)
                .iter()
                .filter(|item| item.starts_with('-'))
                .for_each(|item| add_flag(item, &mut facts)),
        }
    }
    facts
}

/// All that must be given, as one fact: one more would break callers too.
fn required(usage: &str) -> String {
    let words = usage.split_whitespace().filter(|word| word.starts_with(['-', '<']));
    let words: Vec<&str> = words.map(|word| if word.starts_with('<') { "VALUE" } else { word }).collect();
    format!("requires {}", if words.is_empty() { String::from("nothing") } else { words.join(" ") })
}

/// The entries of a section. A line that is indented further than a flag continues the entry.
fn items(section: &str) -> Vec<String> {
    let mut items: Vec<String> = Vec::new();
    for line in section.lines().filter(|line| !line.is_empty()) {
        match items.last_mut() {
            Some(item) if line.starts_with("       ") => *item += &format!(" {}", line.trim()),
            Some(_) | None => items.push(String::from(line.trim())),
        }
    }
    items
}

fn add_flag(item: &str, facts: &mut Facts) {
    let mut words = item.split_whitespace().peekable();
    let short = words.next_if(|word| word.ends_with(','));
    let flag = words.next().unwrap();
    let takes_value = words.next().is_some_and(|word| word.starts_with('<'));
    facts.insert(if takes_value { format!("{flag} VALUE") } else { String::from(flag) });
    facts.extend(short.map(|short| format!("{flag} short {}", short.trim_end_matches(','))));
    add_notes(flag, item, facts);
}

fn add_notes(name: &str, item: &str, facts: &mut Facts) {
    let note = |title: &str, end: char| Some(item.split_once(&format!("[{title}: "))?.1.split_once(end)?.0);
    facts.extend(note("default", ']').map(|value| format!("{name} default {value}")));
    facts.extend(note("env", '=').map(|variable| format!("{name} env {variable}")));
    let values = note("possible values", ']').into_iter().flat_map(|values| values.split(", "));
    facts.extend(values.map(|value| format!("{name} takes {value}")));
}
