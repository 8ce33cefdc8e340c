//! `docs/reference/settings.md`. Names, types and meanings come from the source of each struct, and defaults from
//! the `Debug` text of its default value.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::fs;
use std::path::{Path, PathBuf};

use raft_core::journal::JournalConfig;
use raft_core::replica::ReplicaConfig;
use raft_core::wire::WireConfig;
use raft_core::{Config, NodeId};
use raft_net::secure::{ClusterSecret, ClusterSecrets};
use raft_net::{DiskConfig, NodeConfig};
use raft_net_groups::{GroupsConfig, Options};
use raft_net_support::pages::{header, in_repository, keep_current, row};

const INTRODUCTION: &str = "# Settings

This page lists the settings of `Node` and of multi-Raft, each with its default and a summary. The rustdoc of each field
has the details. Begin with `NodeConfig::new` or `GroupsConfig::new`, and change the fields that you need. A node refuses
to start with a value that cannot work, and the error names the setting.

Times in raft-core have the type `Span`, as in `Span::from_millis(1_000)`. The service raft-kv has flags of its own, which
`raft-kv serve --help` lists.

A *link* is the connection to one peer that `wire::Links` provides over UDP, with retransmission, flow control and
congestion control.
";

/// Only a program that uses `Secure` without a node sets this struct, so it is left to the rustdoc.
const UNLISTED: &str = "SecureConfig";

/// The fields that `NodeConfig::new` takes as arguments.
const ARGUMENTS: [&str; 4] = ["directory", "id", "listen", "secrets"];

/// The `Debug` text of each field of a struct, by name.
type Values = BTreeMap<String, String>;

/// A struct of settings.
struct Section {
    /// Its public path.
    path: &'static str,
    file: &'static str,
    /// Where a user sets it.
    place: &'static str,
    /// None if the user must give every field.
    defaults: Option<Values>,
    /// Its values in `NodeConfig::new`, if it is a part of that.
    in_node: Option<Values>,
}

struct Field {
    name: String,
    kind: String,
    meaning: String,
}

#[test]
fn the_page_of_settings_is_current() {
    let sections = sections();
    let names: Vec<&str> = sections.iter().map(Section::name).collect();
    for folder in ["raft-core/src", "raft-core/groups/src", "raft-net/src", "raft-net/groups/src"] {
        check_all_are_listed(&in_repository(folder), &names);
    }
    let texts: Vec<String> = sections.iter().map(|section| section.text(&names)).collect();
    keep_current("docs/reference/settings.md", &format!("{INTRODUCTION}\n{}", texts.join("\n")));
}

fn sections() -> Vec<Section> {
    let secrets = ClusterSecrets::from(ClusterSecret::generate().unwrap());
    let node = NodeConfig::new(PathBuf::new(), NodeId(1), ([127, 0, 0, 1], 0).into(), secrets);
    let groups = GroupsConfig::new(node.clone());
    let section = |path, file, place, default: Option<&dyn Debug>, in_node: Option<&dyn Debug>| Section {
        path,
        file,
        place,
        defaults: default.map(values),
        in_node: in_node.map(values),
    };
    vec![
        section(
            "raft_net::NodeConfig",
            "raft-net/src/config.rs",
            "is the argument of `Node::start`",
            Some(&node),
            None,
        ),
        section(
            "raft_core::replica::ReplicaConfig",
            "raft-core/src/replica/config.rs",
            "is `replica` in a `NodeConfig`",
            Some(&ReplicaConfig::default()),
            Some(&node.replica),
        ),
        section(
            "raft_core::Config",
            "raft-core/src/config.rs",
            "is `replica.raft` in a `NodeConfig`, where `lease_drift_ppm` needs Linux",
            Some(&Config::default()),
            Some(&node.replica.raft),
        ),
        section(
            "raft_core::journal::JournalConfig",
            "raft-core/src/journal.rs",
            "is `journal` in a `NodeConfig`",
            Some(&JournalConfig::default()),
            Some(&node.journal),
        ),
        section(
            "raft_core::wire::WireConfig",
            "raft-core/src/wire.rs",
            "is `wire` in a `NodeConfig`",
            Some(&WireConfig::default()),
            Some(&node.wire),
        ),
        section(
            "raft_net::DiskConfig",
            "raft-net/src/config.rs",
            "is `disk` in a `NodeConfig`",
            Some(&DiskConfig::default()),
            Some(&node.disk),
        ),
        section(
            "raft_net::RecordConfig",
            "raft-net/src/config.rs",
            "is `record` in a `NodeConfig`, and has no defaults",
            None,
            None,
        ),
        section(
            "raft_net_groups::GroupsConfig",
            "raft-net/groups/src/config.rs",
            "is the argument of `GroupNode::start`",
            Some(&groups),
            None,
        ),
        section(
            "raft_net_groups::Options",
            "raft-core/groups/src/options.rs",
            "is `options` in a `GroupsConfig`. Its `replica` has lower limits than that of a single group, which its rustdoc lists",
            Some(&Options::default()),
            None,
        ),
    ]
}

/// Fails if a library has a public struct `…Config` without a section.
fn check_all_are_listed(path: &Path, names: &[&str]) {
    if path.is_dir() && !path.ends_with("bin") {
        fs::read_dir(path).unwrap().for_each(|entry| check_all_are_listed(&entry.unwrap().path(), names));
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        for line in fs::read_to_string(path).unwrap().lines() {
            let name = line.strip_prefix("pub struct ").and_then(|rest| rest.strip_suffix(" {"));
            if let Some(name) = name.filter(|name| name.ends_with("Config") && *name != UNLISTED) {
                assert!(names.contains(&name), "{name} has no section: add one in {}", file!());
            }
        }
    }
}

impl Section {
    fn name(&self) -> &'static str {
        self.path.rsplit("::").next().unwrap()
    }

    fn text(&self, sections: &[&str]) -> String {
        let source = fs::read_to_string(in_repository(self.file)).unwrap();
        let fields = parse(&source, self.name());
        let Section { path, file, place, .. } = self;
        let mut text = format!("## {}\n\n[`{path}`](../../{file}) {place}.\n\n", self.name());
        text += &header(&["setting", "default", "meaning"]);
        for field in &fields {
            let default = match &self.defaults {
                Some(_) if sections.contains(&field.kind.as_str()) => {
                    format!("[`{}`](#{})", field.kind, field.kind.to_lowercase())
                }
                Some(defaults) => self.default(field, defaults),
                None => String::from("none"),
            };
            text += &row(&[&format!("`{}`", field.name), &default, &field.meaning]);
        }
        text
    }

    fn default(&self, field: &Field, defaults: &Values) -> String {
        if self.name() == "NodeConfig" && ARGUMENTS.contains(&field.name.as_str()) {
            return String::from("argument of `new`");
        }
        if self.name() == "GroupsConfig" && field.name == "directory" {
            // The root group's directory is empty in `sections`, so the value is only the part that is appended to it.
            return format!("`root.directory.join({})`", defaults[&field.name]);
        }
        let default = readable(field, &defaults[&field.name]);
        match self.in_node.as_ref().map(|values| readable(field, &values[&field.name])) {
            Some(in_node) if in_node != default => format!("{default}; in a `NodeConfig` {in_node}"),
            _ => default,
        }
    }
}

/// The public fields of a struct, in source that rustfmt has formatted.
fn parse(source: &str, name: &str) -> Vec<Field> {
    let (_, rest) = source.split_once(&format!("\npub struct {name} {{\n")).expect(name);
    let (mut fields, mut comment) = (Vec::new(), Vec::new());
    for line in rest.lines().take_while(|line| *line != "}").map(str::trim) {
        if let Some(words) = line.strip_prefix("///") {
            comment.push(words);
        } else if !(line.is_empty() || line.starts_with("#[") || line.starts_with("//")) {
            let field = line.strip_suffix(',').and_then(|field| field.split_once(": "));
            let (field, kind) = field.unwrap_or_else(|| panic!("{name}: not a field on one line: {line}"));
            let meaning = markdown(&std::mem::take(&mut comment));
            if let Some(field) = field.strip_prefix("pub ") {
                assert!(!meaning.is_empty(), "{name}::{field} needs a doc comment");
                fields.push(Field { name: field.to_owned(), kind: kind.to_owned(), meaning });
            }
        }
    }
    fields
}

/// The first paragraph of a doc comment, on one line. Rustdoc's links become their text.
fn markdown(comment: &[&str]) -> String {
    let lines: Vec<&str> =
        comment.iter().map(|line| line.trim()).take_while(|line| !line.is_empty()).collect();
    let mut text = lines.join(" ");
    while let Some((before, rest)) = text.split_once('[')
        && let Some((label, rest)) = rest.split_once(']')
    {
        let target = rest.strip_prefix('(').and_then(|rest| rest.split_once(')'));
        text = format!("{before}{label}{}", target.map_or(rest, |(_, after)| after));
    }
    text
}

/// Of a field whose `Debug` text has several lines, only the first one is kept.
fn values(settings: &dyn Debug) -> Values {
    let text = format!("{settings:#?}");
    let fields = text.lines().filter_map(|line| line.strip_prefix("    ")?.split_once(": "));
    fields.map(|(name, value)| (name.to_owned(), value.trim_end_matches(',').to_owned())).collect()
}

/// The `Debug` text of a value, with units that people read.
fn readable(field: &Field, value: &str) -> String {
    let scaled = |unit: &str, factor: u64| Some(value.strip_suffix(unit)?.parse::<u64>().ok()? * factor);
    match (field.kind.as_str(), value.parse::<u64>()) {
        ("Span" | "Duration", _) => {
            let span = value.strip_prefix("us").and_then(|micros| micros.parse().ok());
            let micros = span.or(scaled("ms", 1_000)).or(scaled("s", 1_000_000)).expect(value);
            match micros % 1_000 {
                0 => format!("{} ms", grouped(micros / 1_000)),
                _ => format!("{} µs", grouped(micros)),
            }
        }
        ("FeatureLevel", _) => value.trim_start_matches("level").to_owned(),
        ("Faults", _) => String::from("no faults"),
        (_, Ok(bytes)) if field.name.contains("bytes") && bytes > 0 => {
            let units = [(30, "GiB"), (20, "MiB"), (10, "KiB"), (0, "bytes")];
            let (shift, unit) = units.into_iter().find(|(shift, _)| bytes % (1 << shift) == 0).unwrap();
            format!("{} {unit}", grouped(bytes >> shift))
        }
        (_, Ok(number)) => grouped(number),
        _ if ["{}", "[]", "\"\""].contains(&value) => String::from("empty"),
        _ => {
            assert!(!value.ends_with(['(', '{', '[']), "{}: teach `readable` its default", field.name);
            format!("`{value}`")
        }
    }
}

fn grouped(number: u64) -> String {
    match number / 1_000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", grouped(thousands), number % 1_000),
    }
}
