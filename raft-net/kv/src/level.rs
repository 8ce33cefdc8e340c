//! A feature level as an operator names it: on the command line, and in a request.

use std::str::FromStr;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The body of `PUT /feature-level`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WantedLevel {
    pub(crate) level: Level,
}

/// A level that an operator asks for.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "Value")]
pub(crate) enum Level {
    /// This one.
    Number(u32),
    /// The highest one that the leader knows. A client that chose it could be older, and lower the level.
    Latest,
}

impl FromStr for Level {
    type Err = String;

    fn from_str(text: &str) -> Result<Level, String> {
        let no_level = |_| format!("{text} is no feature level: write a number from 0 up, or \"latest\"");
        match text {
            "latest" => Ok(Level::Latest),
            number => number.parse().map(Level::Number).map_err(no_level),
        }
    }
}

impl TryFrom<Value> for Level {
    type Error = String;

    fn try_from(value: Value) -> Result<Level, String> {
        value.as_str().map_or_else(|| value.to_string().parse(), str::parse)
    }
}

impl From<Level> for Value {
    fn from(level: Level) -> Value {
        match level {
            Level::Number(level) => Value::from(level),
            Level::Latest => Value::from("latest"),
        }
    }
}
