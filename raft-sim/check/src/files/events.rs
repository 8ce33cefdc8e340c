//! The events of Jepsen's files, in the order of time.
//!
//! | file | an event |
//! |---|---|
//! | `history.edn` | `{:process 1, :type :invoke, :f :write, :value 3}`; one after the other, or all in one vector |
//! | `history.txt` | a line `1 :invoke :write 3`, perhaps with an error after the value; there are no other lines |
//! | `jepsen.log` | such a line after the logger's own words; the test's other lines are skipped |

use super::edn::{Edn, Reader, is_blank};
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

/// Whether a text begins with an event as a JSON object, alone or in an array.
pub(super) fn are_json(text: &str) -> bool {
    let start = text.trim_start();
    let values = serde_json::Deserializer::from_str(start.strip_prefix('[').unwrap_or(start));
    let first = values.into_iter::<serde_json::Value>().next().and_then(Result::ok);
    first.is_some_and(|event| event.get("type").is_some() && event.get("process").is_some())
}

/// The events of a text, but for those of the nemesis.
pub(super) fn read(text: &str) -> LineResult<Vec<Event>> {
    let text = text.trim_end_matches(['\0', '\u{1a}']);
    let start = text.trim_start_matches(is_blank);
    let inside = start.strip_prefix('[').map(str::trim_start);
    if start.starts_with(['{', '(', '#', ';'])
        || inside.is_some_and(|inside| inside.starts_with(['{', '#', ';', ']']))
    {
        return read_edn(text);
    }
    let mut events = Vec::new();
    // A log has the logger's words before each event, and may say anything else too.
    let is_plain = text.lines().any(|line| matches!(find_event(line), Ok(Some(Found { place: 0 | 1, .. }))));
    for (number, line) in (1..).zip(text.lines()) {
        events.extend(of_line(number, line, is_plain).map_err(|what| malformed(number, what))?);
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
                let value = reader.next_value().map_err(|what| match reader.line() {
                    here if here == line => malformed(line, what),
                    here => malformed(here, format!("{what}, in the event that begins in line {line}")),
                })?;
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

/// The beginning of an event in a line.
struct Found<'a> {
    /// The number of words before it.
    place: usize,
    process: &'a str,
    /// None for the nemesis, whose events are not read.
    kind: Option<Kind>,
    rest: &'a str,
}

/// An event begins at the first number that a type follows. An index, or the words of a logger, may come before it.
fn find_event(line: &str) -> Result<Option<Found<'_>>, String> {
    let (mut before, mut rest, mut place) = ("", line, 0);
    loop {
        let (process, after) = split_word(rest);
        let (next, after_next) = split_word(after);
        let is_number = process.parse::<i64>().is_ok();
        // A process with a name can't be told from other words further on.
        let is_first = before.is_empty() || before.starts_with("jepsen.") || before == "-";
        let has_verb = split_word(after_next).0.starts_with(':');
        let kind = Kind::named(next);
        let is_event = match kind {
            _ if process.is_empty() => return Ok(None),
            _ if process == ":nemesis" => next.starts_with(':'),
            Some(_) => {
                if is_first {
                    process != ":type"
                } else {
                    is_number && has_verb
                }
            }
            None if is_number
                && is_first
                && (next.starts_with(':') || has_verb && next.parse::<i64>().is_err()) =>
            {
                return Err(format!("unknown type {next}; expected :invoke, :ok, :fail or :info"));
            }
            None => false,
        };
        if is_event {
            let kind = kind.filter(|_| process != ":nemesis");
            return Ok(Some(Found { place, process, kind, rest: after_next }));
        }
        (before, rest, place) = (process, after, place + 1);
    }
}

/// The event of a line of text, if it has one. In a plain history, each line must.
fn of_line(number: u64, line: &str, is_plain: bool) -> Result<Option<Event>, String> {
    if line.contains('\0') {
        return Err("the line has zero bytes; is it UTF-16, and others are not? Save all as UTF-8".to_owned());
    }
    let (process, kind, rest) = match find_event(line)? {
        Some(Found { process, kind: Some(kind), rest, .. }) => {
            (Reader::new(process).next_value()?, kind, rest)
        }
        None if is_plain && !line.chars().all(is_blank) => {
            return Err("the line is no event; expected one like `0 :invoke :read nil`".to_owned());
        }
        Some(_) | None => return Ok(None),
    };
    let mut reader = Reader::new(rest);
    let mut field = |name| reader.next_value().map_err(|what| format!("the event's {name}: {what}"));
    let (verb, value) = (field("operation")?.short(), field("value")?);
    // Jepsen puts a tab before an error. Where tabs have become spaces, only failures have one.
    let error = reader.rest().trim_end();
    let may_have_error = error.starts_with('\t') || matches!(kind, Kind::Fail | Kind::Info);
    if !error.is_empty() && (!may_have_error || matches!(find_event(error), Ok(Some(_)))) {
        return Err(format!(
            "more follows the value {}; write one event a line, and text in quotes",
            value.short()
        ));
    }
    // An error says that the operation failed for another reason.
    let is_of_old_log = error.is_empty() && line.split_whitespace().take(3).eq(["INFO", "jepsen.util", "-"]);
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
    let text = text.trim_start_matches(|letter: char| letter.is_whitespace() || letter == '\u{feff}');
    text.split_at(text.find(char::is_whitespace).unwrap_or(text.len()))
}
