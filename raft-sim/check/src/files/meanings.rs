//! What the events of a file mean in each model.
#![allow(
    clippy::wildcard_enum_match_arm,
    reason = "a model takes few kinds of values, and treats all others alike"
)]

use super::edn::Edn;
use super::events::{Event, Kind};
use super::pairs::{self, Pair};
use super::{LineResult, malformed};
use crate::kv::{Answer, KvHistory, Operation, Value};
use crate::multi_register::{Step, TransactionHistory};

/// The name of the register of a test without keys.
const KEY: &str = "register";

/// The value of a mutex that nobody holds.
pub(super) const FREE: &str = "free";
const HELD: &str = "held";

/// Whether the events are of the model `kv`, and not of registers.
pub(super) fn are_of_strings(events: &[Event]) -> bool {
    let is_of_strings = |event: &Event| match &*event.verb {
        ":get" | ":put" => true,
        verb => verb == ":append" && event.key.is_some(),
    };
    events.iter().any(is_of_strings)
}

/// Strings by key: `{:f :put, :key "a", :value "b"}`.
pub(super) fn strings(events: &[Event]) -> LineResult<KvHistory> {
    pairs::history(events, &[":get", ":put", ":append"], |pair| {
        let Event { line, verb, key, .. } = pair.call;
        let key = key
            .as_ref()
            .and_then(text_of)
            .ok_or_else(|| malformed(*line, "expected :key and a string in quotes"))?;
        let string = |value: &Edn, line| match value {
            Edn::Text(text) => Ok(Value::from(&**text)),
            other => {
                Err(malformed(line, format!("a {verb} needs a :value in quotes, not {}", other.short())))
            }
        };
        if verb == ":get" {
            let seen = |end: &Event| {
                let seen = answered(end)?;
                if pair.call.value.as_ref().is_some_and(|asked| *asked != Edn::Text(String::new())) {
                    pair.value()?;
                }
                let value = if *seen == Edn::Nil { Value::from("") } else { string(seen, end.line)? };
                Ok(Answer::Got { value: Some(value), version: None })
            };
            return Ok((Operation::get(key), pair.ok().map(seen).transpose()?));
        }
        let value = string(pair.value()?, pair.line_of_value())?;
        let operation =
            if verb == ":put" { Operation::put(key, value) } else { Operation::append(key, value) };
        Ok((operation, pair.ok().map(|_| Answer::done())))
    })
}

/// Registers that begin as nil. A `:value` is that of the one register, or `[KEY VALUE]`; that of a `:cas` is `[FROM TO]`.
pub(super) fn registers(events: &[Event]) -> LineResult<KvHistory> {
    let mut registers = Registers {
        // Appends make text of all values, numbers too.
        is_text: events.iter().any(|event| event.verb == ":append"),
        // A call can't know the version that it will make. So the field means something else.
        has_versions: !events.iter().any(|event| event.kind == Kind::Invoke && event.version.is_some()),
        keys: Keys::default(),
    };
    pairs::history(events, &[":read", ":write", ":cas", ":append", ":increment"], |pair| {
        registers.meaning(pair)
    })
}

struct Registers {
    is_text: bool,
    has_versions: bool,
    keys: Keys,
}

/// The line of the first operation that counts, and whether it has a key.
#[derive(Default)]
struct Keys(Option<(u64, bool)>);

impl Keys {
    /// The text of an operation's key. If only some had one, the others would be checked as an object of their own.
    fn check(&mut self, pair: Pair<'_>, key: Option<&Edn>) -> LineResult<Option<Value>> {
        let (line, key) = (pair.call.line, key.and_then(text_of));
        if !pair.counts() {
            return Ok(key);
        }
        let (first, is_keyed) = *self.0.get_or_insert((line, key.is_some()));
        if key.is_some() == is_keyed {
            return Ok(key);
        }
        let (with, without) = if is_keyed { (first, line) } else { (line, first) };
        let what = format!(
            "the operation of line {with} has a key, and that of line {without} has none; give all a key, or none"
        );
        Err(malformed(line, what))
    }
}

impl Registers {
    fn meaning(&mut self, pair: Pair<'_>) -> LineResult<(Operation, Option<Answer>)> {
        let (verb, line) = (&*pair.call.verb, pair.call.line);
        let version = pair.end.and_then(|end| end.version).filter(|_| self.has_versions);
        let (key, value, seen) = if matches!(verb, ":read" | ":increment") {
            if verb == ":read" {
                pair.value()?;
            }
            // Their completions have the answer in place of the value.
            let (key, value) = keyed(pair.call, pair.call.value.as_ref().unwrap_or(&Edn::Nil));
            let told = pair.ok().map(answered).transpose()?;
            let (told_key, seen) = told.map(|told| keyed(pair.call, told)).unzip();
            if let Some(told) = told.filter(|_| key.is_some() && told_key != Some(key)) {
                return Err(pair.contradiction(told, pair.call.value.as_ref().unwrap_or(&Edn::Nil)));
            }
            (told_key.unwrap_or(key), value, seen)
        } else {
            let (key, value) = keyed(pair.call, pair.value()?);
            (key, value, None)
        };
        let is_failed = pair.end.is_some_and(|end| end.kind == Kind::Fail);
        let key = self.keys.check(pair, key)?.unwrap_or_else(|| KEY.into());
        let end_line = pair.end.map_or(line, |end| end.line);
        let number = |value: &Edn, line| {
            value
                .integer()
                .ok_or_else(|| malformed(line, format!("expected a number, not {}", value.short())))
        };
        let some = |value| {
            self.value(value, line)?.ok_or_else(|| malformed(line, format!("a {verb} can't write nil")))
        };
        let done = pair.ok().map(|_| Answer::Done { version });
        Ok(match (verb, value.elements()) {
            (":read", _) => {
                let value = seen.map(|seen| self.value(seen, end_line)).transpose()?;
                (Operation::get(key), value.map(|value| Answer::Got { value, version }))
            }
            (":increment", _) => {
                let sum = seen.map(|sum| number(sum, end_line)).transpose()?;
                (
                    Operation::increment(key, number(value, line)?),
                    sum.map(|value| Answer::Sum { value, version }),
                )
            }
            (":write", _) if *value == Edn::Nil => (Operation::delete(key), done),
            (":write", _) => (Operation::put(key, some(value)?), done),
            (":append", _) => (Operation::append(key, some(value)?), done),
            (_, [from, to]) => {
                let mismatch = match pair.end.filter(|_| is_failed) {
                    Some(Event { saw: Some(saw), .. }) => {
                        Some(Answer::Mismatch { saw: self.value(saw, end_line)?, version })
                    }
                    Some(Event { is_of_old_log: true, value: Some(Edn::List(_)), .. }) => {
                        Some(Answer::MismatchUnseen)
                    }
                    Some(_) | None => None,
                };
                (Operation::compare_and_set(key, self.value(from, line)?, some(to)?), done.or(mismatch))
            }
            _ => return Err(malformed(line, format!("a :cas has [FROM TO], not {}", value.short()))),
        })
    }

    fn value(&self, value: &Edn, line: u64) -> LineResult<Option<Value>> {
        match value {
            Edn::Text(text) | Edn::Integer(text) if self.is_text => Ok(Some((&**text).into())),
            other if self.is_text && *other != Edn::Nil => Err(malformed(
                line,
                format!("with :append, a value is a string or a number, not {}", other.short()),
            )),
            other => Ok(text_of(other)),
        }
    }
}

/// The key, and what remains of the value.
fn keyed<'a>(call: &'a Event, value: &'a Edn) -> (Option<&'a Edn>, &'a Edn) {
    match (&call.key, value.elements()) {
        (None, [key, rest]) if call.verb != ":cas" || matches!(rest, Edn::List(_)) => (Some(key), rest),
        (key, _) => (key.as_ref(), value),
    }
}

/// The value of a completion that must have one.
fn answered(end: &Event) -> LineResult<&Edn> {
    end.value.as_ref().ok_or_else(|| malformed(end.line, format!("the :ok of a {} needs a :value", end.verb)))
}

/// A value as the text of a register; none for nil. Different values have different texts: all but integers, keywords and
/// strings that look like neither get a quote in front.
fn text_of(value: &Edn) -> Option<Value> {
    let looks_other = |text: &str| {
        let digits = text.strip_prefix('-').unwrap_or(text);
        let is_integer = text == "0"
            || (!digits.is_empty()
                && !digits.starts_with('0')
                && digits.bytes().all(|digit| digit.is_ascii_digit()));
        is_integer || text.starts_with([':', '\''])
    };
    match value {
        Edn::Nil => None,
        Edn::Integer(word) | Edn::Keyword(word) => Some((&**word).into()),
        Edn::Text(text) if !looks_other(text) => Some((&**text).into()),
        other => Some(format!("'{other}").into()),
    }
}

/// A lock, as a register that is [`FREE`] or held. With `[KEY VALUE]` as their values, operations are on several locks.
pub(super) fn mutex(events: &[Event]) -> LineResult<KvHistory> {
    let mut keys = Keys::default();
    pairs::history(events, &[":acquire", ":release"], |pair| {
        let (key, _) = keyed(pair.call, pair.value()?);
        let key = keys.check(pair, key)?.unwrap_or_else(|| "mutex".into());
        let (from, to) = if pair.call.verb == ":acquire" { (FREE, HELD) } else { (HELD, FREE) };
        Ok((Operation::compare_and_set(key, Some(from.into()), to), pair.ok().map(|_| Answer::done())))
    })
}

/// Transactions: `{:f :txn, :value [[:read :x nil] [:write :y 2]]}`. With a key, each key has registers of its own.
pub(super) fn transactions(events: &[Event]) -> LineResult<TransactionHistory> {
    let mut keys = Keys::default();
    pairs::history(events, &[":txn", ":read", ":write"], |pair| {
        let whole = pair.value()?;
        let has_steps = matches!(whole.elements(), [Edn::List(_), ..]);
        let (group, value) =
            if has_steps { (pair.call.key.as_ref(), whole) } else { keyed(pair.call, whole) };
        let group = keys.check(pair, group)?.and(group);
        let wrong = || {
            let what = "a transaction is a vector of [:read KEY VALUE] and [:write KEY VALUE]";
            malformed(pair.line_of_value(), format!("{what}, not {}", value.short()))
        };
        let step = |step: &Edn| {
            let [verb, key, value] = step.elements() else { return None };
            let own = text_of(key)?;
            let (key, value) = (group.map_or(own, |group| format!("{group} {key}").into()), text_of(value));
            match verb.keyword()? {
                ":read" | ":r" => Some(Step::Read(key, value)),
                ":write" | ":w" => Some(Step::Write(key, value)),
                _ => None,
            }
        };
        pair.ok().map(answered).transpose()?;
        let Edn::List(steps) = value else { return Err(wrong()) };
        let steps = steps.iter().map(step).collect::<Option<_>>().ok_or_else(wrong)?;
        Ok((steps, pair.ok().map(|_| ())))
    })
}
