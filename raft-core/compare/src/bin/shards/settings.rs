//! The arguments, and the settings that both sides share.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use crate::Result;

pub const NODES: usize = 3;
/// Long, so that 10,000 groups on few cores keep their leaders, and heartbeats are a small part of the work.
pub const HEARTBEAT: Duration = Duration::from_millis(500);
pub const ELECTION_HEARTBEATS: u32 = 10;

const USAGE: &str = "usage: shards [--groups 1,100,1000,10000] [--window 1] [--pairs 5] [--seconds 2] [--directory PATH]
    [--only raft-groups|raft-rs] [--inline] [--commit-notices] [--prefill MIB] [--datagram BYTES] [--cache BYTES]";

/// The comment at the top of `main.rs` explains each option.
pub struct Settings {
    pub groups: Vec<usize>,
    pub window: usize,
    pub pairs: Option<usize>,
    pub duration: Duration,
    pub directory: PathBuf,
    pub only: Option<String>,
    pub writes_inline: bool,
    pub commit_notices: bool,
    pub prefill_mib: Option<u64>,
    pub datagram_bytes: Option<usize>,
    pub cache_bytes: Option<u64>,
}

impl Settings {
    /// The last value of an option counts.
    pub fn parse(arguments: &[String]) -> Result<Settings> {
        let mut settings = Settings {
            groups: vec![1, 100, 1_000, 10_000],
            window: 1,
            pairs: None,
            duration: Duration::from_secs(2),
            // The directory for temporary files is often in memory, where a sync does nothing.
            directory: std::env::current_exe()?.with_file_name(""),
            only: None,
            writes_inline: false,
            commit_notices: false,
            prefill_mib: None,
            datagram_bytes: None,
            cache_bytes: None,
        };
        let mut arguments = arguments.iter();
        while let Some(option) = arguments.next() {
            let mut value = || arguments.next().ok_or_else(|| format!("{option} needs a value\n{USAGE}"));
            let number = |text: &str, range: RangeInclusive<usize>| -> Result<usize> {
                let (least, most) = (range.start(), range.end());
                let number = text.parse().ok().filter(|number| range.contains(number));
                Ok(number.ok_or(format!("{option} takes a number from {least} to {most}, not {text:?}"))?)
            };
            match option.as_str() {
                "--groups" => {
                    settings.groups =
                        value()?.split(',').map(|text| number(text, 1..=65_536)).collect::<Result<_>>()?;
                }
                "--window" => settings.window = number(value()?, 1..=64)?,
                "--pairs" => settings.pairs = Some(number(value()?, 1..=99)?),
                "--seconds" => settings.duration = Duration::from_secs(number(value()?, 1..=600)? as u64),
                "--directory" => settings.directory = value()?.into(),
                "--only" => settings.only = Some(value()?.clone()),
                "--inline" => settings.writes_inline = true,
                "--commit-notices" => settings.commit_notices = true,
                "--prefill" => settings.prefill_mib = Some(number(value()?, 16..=512)? as u64),
                "--datagram" => settings.datagram_bytes = Some(number(value()?, 128..=65_000)?),
                "--cache" => settings.cache_bytes = Some(number(value()?, 0..=1 << 24)? as u64),
                _ => return Err(format!("{option} is no option\n{USAGE}").into()),
            }
        }
        Ok(settings)
    }
}
