//! `merge`: adds up the results of the shards of a hunt, and prints the report of the whole hunt.

use std::path::PathBuf;

use clap::Args;

use super::presets::preset_name;
use super::results::{self, Found, Header};
use super::summary::{Occasion, Totals};
use super::{Preset, hint};

/// The files to merge.
#[derive(Args, Clone, Debug)]
pub(crate) struct MergeArguments {
    /// The files that `run --shard I/N --results FILE` wrote, one for each shard
    #[arg(required = true, value_name = "FILES")]
    files: Vec<PathBuf>,
    /// Print the full table of fault effects and rare situations
    #[arg(long)]
    details: bool,
}

pub(crate) fn main(arguments: &MergeArguments) -> Result<u8, String> {
    let (shards, totals) = read_all(&arguments.files)?;
    let Header { preset, build, seeds, shard, .. } =
        &shards.first().expect("the command line asks for a file").header;
    hint::choose(*preset);
    let missing = missing(&shards, shard.count);
    let whole = shards.iter().filter(|shard| shard.is_whole).count();
    let code = totals.conclude(&Occasion {
        how: format!("added up over {whole} of {} shards", shard.count),
        seeds: missing.is_empty().then(|| seeds.clone()),
        other_build: results::build().is_ok_and(|own| own != *build).then(|| build.clone()),
        details: arguments.details,
    });
    let Some((first, _)) = missing.first() else { return Ok(code) };
    // As `sbatch --array` takes them: 0,3-5.
    let range = |(first, last): &(u32, u32)| {
        if first == last { first.to_string() } else { format!("{first}-{last}") }
    };
    let missing: Vec<String> = missing.iter().map(range).collect();
    Err(format!(
        "this seed sweep is incomplete: of its {} shards, these are missing or were cut off: {}\n\
         run them again, as with: {} run --seeds {}..{} --shard {first}/{} --results shard-{first}.jsonl",
        shard.count,
        missing.join(","),
        hint::program(),
        seeds.start,
        seeds.end,
        shard.count
    ))
}

/// The text of `shares.txt` for the seed sweep whose results are in these files.
pub fn shares(files: &[PathBuf]) -> Result<String, String> {
    let (_, totals) = read_all(files)?;
    if totals.preset != Preset::Replica {
        return Err(format!("the preset {} has no coverage minimums", preset_name(totals.preset)));
    }
    Ok(totals.shares())
}

/// The shards in order, and their sum.
fn read_all(files: &[PathBuf]) -> Result<(Vec<Found>, Totals), String> {
    let mut shards = Vec::new();
    let mut totals = Totals::default();
    for path in files {
        let (shard, more) = results::read(path)?;
        totals.preset = shard.header.preset;
        shards.push(shard);
        totals.add_all(more);
    }
    shards.sort_by_key(|shard| shard.header.shard.index);
    shards.windows(2).try_for_each(|pair| check_pair(&pair[0], &pair[1]))?;
    Ok((shards, totals))
}

/// Two files can be added up if they are different shards of one hunt.
fn check_pair(one: &Found, other: &Found) -> Result<(), String> {
    let hunt = |found: &Found| {
        let Header { preset, build, seeds, shard, .. } = &found.header;
        let (preset, count) = (preset_name(*preset), shard.count);
        format!("seeds {seeds:?} of the preset {preset} in {count} shards, run by build {build}")
    };
    let (one_name, other_name) = (one.path.display(), other.path.display());
    if hunt(one) != hunt(other) {
        return Err(format!(
            "{one_name} has {}, but {other_name} has {}; merge only shards of one seed range and preset that were run by the same simulator binary",
            hunt(one),
            hunt(other)
        ));
    }
    if one.header.shard == other.header.shard {
        return Err(format!(
            "{one_name} and {other_name} are both shard {}; leave one of them out",
            one.header.shard
        ));
    }
    Ok(())
}

/// The shards without all of their results: the first and the last one of each gap. `shards` are in order.
fn missing(shards: &[Found], count: u32) -> Vec<(u32, u32)> {
    let mut gaps = Vec::new();
    let mut next = 0;
    let whole = shards.iter().filter(|shard| shard.is_whole).map(|shard| shard.header.shard.index);
    for index in whole.chain([count]) {
        if index > next {
            gaps.push((next, index - 1));
        }
        next = index.saturating_add(1);
    }
    gaps
}
