//! The events of Jepsen's files, in the order of time.
//!
//! | file | an event |
//! |---|---|
//! | `history.edn` | `{:process 1, :type :invoke, :f :write, :value 3}`; one after the other, or all in one vector |
//! | `history.txt` | a line `1 :invoke :write 3`, perhaps with an error after the value |
//! | `jepsen.log` | such a line after the logger's own words; the test's other lines are skipped |

use super::edn::{Edn, Reader};
use super::{LineResult, malformed};

/// What an event says of its operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Invoke,
    Ok,
    Fail,
    /// The outcome is unknown.
    Info,
}

impl Kind {
    fn named(word: &str) -> Option<Kind> {
        let kinds =
            [(":invoke", Kind::Invoke), (":ok", Kind::Ok), (":fail", Kind::Fail), (":info", Kind::Info)];
        kinds.into_iter().find(|(name, _)| *name == word).map(|(_, kind)| kind)
    }
}

/// A call, or its completion.
#[derive(Debug)]
pub(super) struct Event {
    pub(super) line: u64,
    pub(super) process: Edn,
    pub(super) kind: Kind,
    /// The field `:f`.
    pub(super) verb: String,
    pub(super) key: Option<Edn>,
    pub(super) value: Option<Edn>,
    /// The field `:version`, if it is a number.
    pub(super) version: Option<u64>,
    pub(super) saw: Option<Edn>,
    /// It is of the log of Jepsen's etcd test of 2014, in which a failed `:cas` has found another value.
    pub(super) is_of_old_log: bool,
}

/// The events of a text, but for those of the nemesis.
pub(super) fn read(text: &str) -> LineResult<Vec<Event>> {
    let text = text.trim_end_matches(['\0', '\u{1a}']);
    let start = text.trim_start();
    let inside = start.strip_prefix('[').map(str::trim_start);
    if start.starts_with(['{', '(', '#', ';'])
        || inside.is_some_and(|inside| inside.starts_with(['{', '#', ';', ']']))
    {
        return read_edn(text);
    }
    let mut events = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        events.extend(of_line(number, line).map_err(|what| malformed(number, what))?);
    }
    if events.is_empty() && !start.is_empty() {
        let what = "no line is an event, so there is nothing to check; expected maps like \
                    {:process 0, :type :invoke, :f :read}, or lines that end like `0 :invoke :read nil`";
        return Err(malformed(1, what));
    }
    Ok(events)
}

fn read_edn(text: &str) -> LineResult<Vec<Event>> {
    let (mut reader, mut events) = (Reader::new(text), Vec::new());
    // The end of the list around the events, and the line of its beginning.
    let mut list = None;
    loop {
        match (reader.peek().map_err(|what| malformed(reader.line(), what))?, list) {
            (None, None) => return Ok(events),
            (None, Some((closing, line))) => {
                return Err(malformed(
                    line,
                    format!("the closing `{closing}` is missing; is the file cut off?"),
                ));
            }
            (Some('['), None) => list = Some((']', reader.line())),
            (Some('('), None) => list = Some((')', reader.line())),
            (Some(next), Some((closing, _))) if next == closing => list = None,
            (Some(_), _) => {
                let line = reader.line();
                let value = reader.next_value().map_err(|what| malformed(reader.line(), what))?;
                events.extend(of_map(line, value).map_err(|what| malformed(line, what))?);
                continue;
            }
        }
        reader.pass_bracket();
    }
}

fn of_map(line: u64, value: Edn) -> Result<Option<Event>, String> {
    // A tag, such as #jepsen.history.Op, says nothing that the map does not say.
    let value = if let Edn::Tagged(_, map) = value { *map } else { value };
    let Edn::Map(mut fields) = value else {
        return Err(format!("expected an event as a map, not {}", value.short()));
    };
    let mut take = |name: &str| {
        let place = fields.iter().position(|(key, _)| key.keyword() == Some(name))?;
        Some(fields.swap_remove(place).1)
    };
    let process = take(":process").ok_or("expected a map with :process")?;
    if process.keyword() == Some(":nemesis") {
        return Ok(None);
    }
    let kind = take(":type").and_then(|kind| Kind::named(kind.keyword()?));
    Ok(Some(Event {
        line,
        process,
        kind: kind.ok_or("expected :type and one of :invoke, :ok, :fail, :info")?,
        verb: take(":f").ok_or("expected :f and the name of an operation")?.short(),
        key: take(":key"),
        value: take(":value"),
        version: take(":version").and_then(|version| version.integer()),
        saw: take(":saw"),
        is_of_old_log: false,
    }))
}

/// The event of a line of text, if it has one.
fn of_line(number: u64, line: &str) -> Result<Option<Event>, String> {
    let (mut before, mut rest) = ("", line);
    // The event begins at the first number that a type follows. An index may come before it.
    let (process, kind, is_of_old_log) = loop {
        let (word, after) = split_word(rest);
        let (next, after_next) = split_word(after);
        let is_number = word.parse::<i64>().is_ok();
        let is_first =
            before.is_empty() || before.ends_with(':') && before.starts_with("jepsen.") || before == "-";
        match Kind::named(next) {
            _ if word.is_empty() || word == ":nemesis" => return Ok(None),
            Some(kind) if is_number || is_first => {
                let is_of_old_log = line.split_whitespace().take(3).eq(["INFO", "jepsen.util", "-"]);
                rest = after_next;
                break (Reader::new(word).next_value()?, kind, is_of_old_log);
            }
            None if is_number && is_first && next.starts_with(':') => {
                return Err(format!("unknown type {next}; expected :invoke, :ok, :fail or :info"));
            }
            // A process with a name is no number, so it can't be told from other words further on.
            Some(_) | None => (before, rest) = (word, after),
        }
    };
    let mut reader = Reader::new(rest);
    let mut field = |name| reader.next_value().map_err(|what| format!("the event's {name}: {what}"));
    let (verb, value) = (field("operation")?.short(), field("value")?);
    // An error after the value says that the operation failed for another reason.
    let is_of_old_log = is_of_old_log && reader.rest().trim().is_empty();
    let (key, version, saw) = (None, None, None);
    Ok(Some(Event {
        line: number,
        process,
        kind,
        verb,
        key,
        value: Some(value),
        version,
        saw,
        is_of_old_log,
    }))
}

fn split_word(text: &str) -> (&str, &str) {
    let text = text.trim_start();
    text.split_at(text.find(char::is_whitespace).unwrap_or(text.len()))
}
