//! Reads EDN (<https://github.com/edn-format/edn>), with what Clojure's printer adds: `##Inf`, ratios, hexadecimal numbers, patterns,
//! vars, and maps with a namespace.
//!
//! The crate `clojure-reader` (0.7) would refuse histories that Clojure prints: it has no `\u`, `\b` or `\f` in strings, and no `##Inf`.

use std::fmt;

/// Values inside of values, at most: a file can't exhaust the stack.
const DEPTH_MAX: u32 = 64;
/// Values in one event, at most: a short file can't exhaust the memory.
const VALUES_MAX: u32 = 1 << 20;

/// A value. Two values are equal if EDN takes them for equal; but an `#inst` equals only its own spelling.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Edn {
    Nil,
    Text(String),
    /// In decimal digits, of any length.
    Integer(String),
    /// With its colon.
    Keyword(String),
    /// A symbol, a truth value, a character, or a number that is no integer, each in one spelling.
    Atom(String),
    /// A vector or a list.
    List(Vec<Edn>),
    /// In order.
    Set(Vec<Edn>),
    /// In the order of the keys.
    Map(Vec<(Edn, Edn)>),
    Tagged(String, Box<Edn>),
}

impl Edn {
    /// The word, if it is a keyword.
    pub(super) fn keyword(&self) -> Option<&str> {
        if let Edn::Keyword(word) = self { Some(word) } else { None }
    }

    /// The number, if it is an integer of this type.
    pub(super) fn integer<N: std::str::FromStr>(&self) -> Option<N> {
        if let Edn::Integer(digits) = self { digits.parse().ok() } else { None }
    }

    /// The elements, if it is a list. Otherwise none.
    pub(super) fn elements(&self) -> &[Edn] {
        if let Edn::List(elements) = self { elements } else { &[] }
    }

    /// Its beginning, for an error message.
    pub(super) fn short(&self) -> String {
        short(&self.to_string())
    }
}

fn short(text: &str) -> String {
    text.char_indices().nth(60).map_or_else(|| text.to_owned(), |(end, _)| format!("{}...", &text[..end]))
}

/// Different values have different texts.
impl fmt::Display for Edn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let joined = |values: &[Edn]| values.iter().map(Edn::to_string).collect::<Vec<_>>().join(" ");
        match self {
            Edn::Nil => f.write_str("nil"),
            Edn::Text(text) => write!(f, "\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
            Edn::Integer(word) | Edn::Keyword(word) | Edn::Atom(word) => f.write_str(word),
            Edn::List(values) => write!(f, "[{}]", joined(values)),
            Edn::Set(values) => write!(f, "#{{{}}}", joined(values)),
            Edn::Map(fields) => {
                let fields: Vec<String> =
                    fields.iter().map(|(key, value)| format!("{key} {value}")).collect();
                write!(f, "{{{}}}", fields.join(", "))
            }
            Edn::Tagged(tag, value) => write!(f, "#{tag} {value}"),
        }
    }
}

/// Reads one value after the other. After an error, [`line`](Reader::line) is where it was found.
pub(super) struct Reader<'a> {
    rest: &'a str,
    line: u64,
    values_left: u32,
}

impl<'a> Reader<'a> {
    pub(super) fn new(text: &'a str) -> Reader<'a> {
        Reader { rest: text, line: 1, values_left: VALUES_MAX }
    }

    pub(super) fn line(&self) -> u64 {
        self.line
    }

    /// What is not read yet.
    pub(super) fn rest(&self) -> &'a str {
        self.rest
    }

    /// The first character of the next value, or the bracket that closes a list. None at the end.
    pub(super) fn peek(&mut self) -> Result<Option<char>, String> {
        self.values_left = VALUES_MAX;
        self.skip(0)
    }

    /// Goes past the bracket that [`peek`](Reader::peek) has returned. So a long list need not be read at once.
    pub(super) fn pass_bracket(&mut self) {
        self.take(1);
    }

    /// The next value.
    pub(super) fn next_value(&mut self) -> Result<Edn, String> {
        self.values_left = VALUES_MAX;
        self.value(0)
    }

    fn take(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(bytes);
        self.line += taken.bytes().filter(|byte| *byte == b'\n').count() as u64;
        self.rest = rest;
        taken
    }

    fn take_until(&mut self, is_end: impl Fn(char) -> bool) -> &'a str {
        self.take(self.rest.find(is_end).unwrap_or(self.rest.len()))
    }

    fn token(&mut self) -> &'a str {
        self.take_until(|letter| is_blank(letter) || "\";()[]{}\\".contains(letter))
    }

    /// Skips white space, comments and discarded values, and returns the next character.
    fn skip(&mut self, depth: u32) -> Result<Option<char>, String> {
        loop {
            self.take_until(|letter| !is_blank(letter));
            if self.rest.starts_with(';') {
                self.take_until(|letter| letter == '\n' || letter == '\r');
            } else if self.rest.starts_with("#_") {
                self.take(2);
                self.value(depth + 1)?;
            } else {
                return Ok(self.rest.chars().next());
            }
        }
    }

    fn value(&mut self, depth: u32) -> Result<Edn, String> {
        if depth > DEPTH_MAX {
            return Err(format!(
                "more than {DEPTH_MAX} values inside of each other; an event may have no more"
            ));
        }
        let too_many = || format!("more than {VALUES_MAX} values in one event; an event may have no more");
        self.values_left = self.values_left.checked_sub(1).ok_or_else(too_many)?;
        match self.skip(depth)? {
            None => Err("the text ends where a value should be".to_owned()),
            Some('"') => self.text(),
            Some('\\') => self.character(),
            Some('[') => self.elements(']', depth).map(Edn::List),
            Some('(') => self.elements(')', depth).map(Edn::List),
            Some('{') => self.map(None, depth),
            Some('#') => self.dispatch(depth),
            Some(closing @ (']' | ')' | '}')) => Err(format!("expected a value, and found `{closing}`")),
            Some(_) => word(self.token()),
        }
    }

    /// A value that begins with `#`.
    fn dispatch(&mut self, depth: u32) -> Result<Edn, String> {
        self.take(1);
        if self.rest.starts_with('{') {
            let mut values = self.elements('}', depth)?;
            values.sort_unstable();
            return match values.windows(2).find(|pair| pair[0] == pair[1]) {
                Some(pair) => Err(format!("a set has {} twice", pair[0].short())),
                None => Ok(Edn::Set(values)),
            };
        }
        if self.rest.starts_with('"') {
            return Ok(Edn::Atom(format!("#{}", self.quoted()?)));
        }
        match self.token() {
            var if var.len() > 1 && var.starts_with('\'') => Ok(Edn::Atom(format!("#{var}"))),
            number @ ("#Inf" | "#-Inf" | "#NaN") => Ok(Edn::Atom(format!("#{number}"))),
            space if space.len() > 1 && space.starts_with(':') && self.skip(depth)? == Some('{') => {
                self.map(Some(space), depth)
            }
            tag if tag.starts_with(char::is_alphabetic) => {
                let mut value = self.value(depth + 1)?;
                if let ("uuid", Edn::Text(digits)) = (tag, &mut value) {
                    digits.make_ascii_lowercase();
                }
                Ok(Edn::Tagged(tag.to_owned(), Box::new(value)))
            }
            other => Err(format!("`#{}` is no EDN", short(other))),
        }
    }

    /// A string or a regular expression, with its quotes and its escapes as they are.
    fn quoted(&mut self) -> Result<&'a str, String> {
        let mut is_escaped = true;
        let end = self.rest.find(|letter| {
            let is_end = letter == '"' && !is_escaped;
            is_escaped = letter == '\\' && !is_escaped;
            is_end
        });
        Ok(self.take(end.ok_or("a string has no closing quote")? + 1))
    }

    fn elements(&mut self, closing: char, depth: u32) -> Result<Vec<Edn>, String> {
        let line = self.line;
        self.take(1);
        let mut values = Vec::new();
        loop {
            match self.skip(depth)? {
                None => {
                    self.line = line;
                    return Err(format!("the closing `{closing}` is missing; is the file cut off?"));
                }
                Some(next) if next == closing => break,
                Some(_) => values.push(self.value(depth + 1)?),
            }
        }
        self.take(1);
        Ok(values)
    }

    /// `space` is the namespace of keywords that have none, with its colon.
    fn map(&mut self, space: Option<&str>, depth: u32) -> Result<Edn, String> {
        let mut values = self.elements('}', depth)?.into_iter();
        let mut fields = Vec::new();
        while let Some(key) = values.next() {
            let value = values.next().ok_or_else(|| format!("the key {} has no value", key.short()))?;
            fields.push((space.and_then(|space| in_space(space, &key)).unwrap_or(key), value));
        }
        fields.sort_unstable();
        match fields.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            Some(pair) => Err(format!("a map has the key {} twice", pair[0].0.short())),
            None => Ok(Edn::Map(fields)),
        }
    }

    /// A string has the escapes of JSON. Unlike in JSON, it may also contain control characters, such as line breaks.
    fn text(&mut self) -> Result<Edn, String> {
        let (mut json, line) = (String::new(), self.line);
        for letter in self.quoted()?.chars() {
            if letter < ' ' && json.chars().rev().take_while(|it| *it == '\\').count() % 2 == 0 {
                json += &format!("\\u{:04x}", u32::from(letter));
            } else {
                json.push(letter);
            }
        }
        serde_json::from_str(&json).map(Edn::Text).map_err(|error| {
            self.line = line;
            let read = &json[..json.ceil_char_boundary(error.column())];
            let escape = read.rfind('\\').map_or("\\", |at| &read[at..]);
            format!("a string has the wrong escape `{}`; write a backslash as `\\\\`", short(escape))
        })
    }

    fn character(&mut self) -> Result<Edn, String> {
        self.take(1);
        let first = self.rest.chars().next().ok_or("the text ends with a backslash")?;
        self.take(first.len_utf8());
        let name = format!("{first}{}", self.token());
        let code = match &*name {
            _ if name.len() == first.len_utf8() => Some(first.into()),
            "newline" => Some(10),
            "return" => Some(13),
            "space" => Some(32),
            "tab" => Some(9),
            "backspace" => Some(8),
            "formfeed" => Some(12),
            other => other.strip_prefix('u').and_then(unit).map(u32::from),
        };
        let code = code.ok_or_else(|| format!("`\\{}` is no character", short(&name)))?;
        Ok(Edn::Atom(format!("\\u{code:04x}")))
    }
}

/// A byte order mark stands where files were joined.
pub(super) fn is_blank(letter: char) -> bool {
    letter.is_whitespace() || letter == ',' || letter == '\u{feff}'
}

/// The key of a map with a namespace, if that changes it. The namespace `_` means none.
fn in_space(space: &str, key: &Edn) -> Option<Edn> {
    let spaced = |name: &str| match name.split_once('/') {
        None => Some(format!("{}/{name}", &space[1..])),
        Some((own, bare)) => (own == "_").then(|| bare.to_owned()),
    };
    let is_symbol = |word: &str| {
        word.starts_with(|first: char| first.is_alphabetic() || first == '_')
            && !matches!(word, "true" | "false")
    };
    if let Edn::Atom(word) = key {
        return spaced(word).filter(|_| is_symbol(word)).map(Edn::Atom);
    }
    spaced(&key.keyword()?[1..]).map(|name| Edn::Keyword(format!(":{name}")))
}

/// Four hexadecimal digits.
fn unit(digits: &str) -> Option<u16> {
    let is_plain = digits.len() == 4 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    u16::from_str_radix(digits, 16).ok().filter(|_| is_plain)
}

/// A number, a keyword, a symbol, or nil.
fn word(token: &str) -> Result<Edn, String> {
    let is_number =
        token.strip_prefix(['+', '-']).unwrap_or(token).starts_with(|first: char| first.is_ascii_digit());
    let read = match token {
        "nil" => Some(Edn::Nil),
        _ if is_number => number(token),
        // Clojure prints `...` in place of what it leaves out.
        ":" | "..." => None,
        _ if token.starts_with("::")
            || token.starts_with('@')
            || token.contains(|letter: char| letter.is_control() || "^`~".contains(letter)) =>
        {
            None
        }
        _ if token.starts_with(':') => Some(Edn::Keyword(token.to_owned())),
        _ => Some(Edn::Atom(token.to_owned())),
    };
    read.ok_or_else(|| format!("`{}` is no value of EDN", short(token).escape_debug()))
}

fn number(token: &str) -> Option<Edn> {
    let (sign, unsigned) =
        token.strip_prefix('-').map_or(("", token.trim_start_matches('+')), |rest| ("-", rest));
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|digit| digit.is_ascii_digit());
    let whole = unsigned.strip_suffix('N').unwrap_or(unsigned);
    let hexadecimal = whole.strip_prefix("0x").filter(|digits| !digits.starts_with('+'));
    let hexadecimal = hexadecimal.and_then(|digits| Some(u128::from_str_radix(digits, 16).ok()?.to_string()));
    match hexadecimal.as_deref().unwrap_or(whole) {
        "0" => return Some(Edn::Integer("0".to_owned())),
        // EDN forbids a leading zero, and Clojure takes it for octal.
        digits if is_digits(digits) => {
            return (!digits.starts_with('0')).then(|| Edn::Integer(format!("{sign}{digits}")));
        }
        _ => {}
    }
    if let Some((above, below)) = unsigned.split_once('/') {
        let parsed = |digits: &str| digits.parse::<u128>().ok().filter(|_| is_digits(digits));
        return ratio(sign, parsed(above)?, parsed(below)?);
    }
    if let Some(exact) = unsigned.strip_suffix('M') {
        return decimal(sign, exact);
    }
    Some(Edn::Atom(match unsigned.parse::<f64>().ok()? {
        0.0 => "0.0".to_owned(),
        f64::INFINITY => format!("##{sign}Inf"),
        value => format!("{sign}{value:?}"),
    }))
}

/// In lowest terms.
fn ratio(sign: &str, above: u128, below: u128) -> Option<Edn> {
    let (mut common, mut rest) = (std::num::NonZero::new(below)?.get(), above);
    while rest > 0 {
        (common, rest) = (rest, common % rest);
    }
    Some(match (above / common, below / common) {
        (0, _) => Edn::Integer("0".to_owned()),
        (whole, 1) => Edn::Integer(format!("{sign}{whole}")),
        (above, below) => Edn::Atom(format!("{sign}{above}/{below}")),
    })
}

/// As digits without a zero at either end, and an exponent.
fn decimal(sign: &str, text: &str) -> Option<Edn> {
    text.parse::<f64>().ok()?;
    let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let all = format!("{whole}{fraction}");
    let zeros = all.len() - all.trim_end_matches('0').len();
    let exponent = i64::from(exponent.parse::<i32>().ok()?) + zeros as i64 - fraction.len() as i64;
    Some(Edn::Atom(match all.trim_matches('0') {
        "" => "0M".to_owned(),
        digits => format!("{sign}{digits}e{exponent}M"),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Edn, String> {
        let mut reader = Reader::new(text);
        let value = reader.next_value()?;
        reader.peek()?.map_or(Ok(value), |next| Err(format!("{next} is left")))
    }

    /// Clojure 1.11's `clojure.edn/read-string` takes the spellings of a row for equal, and the rows for different.
    #[test]
    fn spellings_of_one_value_are_equal_and_others_are_not() {
        let rows: [&[&str]; 23] = [
            &["1", "+1", "1N", "0x1", "2/2", "#_2 1", "#_ #_ 2 3 1 ; one"],
            &["0", "-0"],
            &["\"1\""],
            &["1.0", "1e0", "10E-1", "1."],
            &["1.0M", "1.00M", "0.1e1M"],
            &["10M", "1e1M"],
            &["0.0", "-0.0"],
            &["1/2", "2/4"],
            &["inf"],
            &["{a/b 1 :c 2}", "#:a{b 1 :_/c 2}"],
            &["{b 1 :c 2}"],
            &["\\1", "\\u0031"],
            &["\\newline", "\\u000a"],
            &["\"a\\nb\"", "\"a\nb\"", "\"a\\u000Ab\""],
            &["\"anb\""],
            &["\"\\ud83d\\ude00\"", "\"\u{1f600}\""],
            &[":a"],
            &["a"],
            &["[1 2]", "(1,2)", "[1 #_[3] 2 #_4]"],
            &["#{1 2}", "#{2 1}"],
            &["{:a/b 1 :c/d \\]}", "#:a{:c/d \\] :b 1}"],
            &["##Inf", "1e999"],
            &["#inst \"2020\""],
        ];
        let mut values = Vec::new();
        for row in rows {
            let value = read(row[0]).unwrap();
            for spelling in row.iter().copied().chain([&*value.to_string()]) {
                assert_eq!(read(spelling).as_ref(), Ok(&value), "{spelling}");
            }
            assert!(!values.contains(&value), "{value}");
            values.push(value);
        }
    }

    #[test]
    fn what_is_no_edn_is_refused() {
        let (deep, discards) = ("[".repeat(100_000), "#_".repeat(100_000));
        let wide = format!("[{}]", "1 ".repeat(VALUES_MAX as usize));
        let wrong = [
            "",
            "[1",
            "[1)",
            "{1}",
            "{1 2 1 3}",
            "#{1 1}",
            "\"a",
            "\"\\q\"",
            "\"\\\n\"",
            "\"\\ud83d\"",
            "\\name",
            "01",
            "1x",
            ":",
            "::a",
            "#1",
            "##One",
            "[1 ...]",
            "[#_]",
            "\0",
            &deep,
            &discards,
            &wide,
        ];
        for text in wrong {
            assert!(read(text).is_err(), "{}", short(text));
        }
    }
}
