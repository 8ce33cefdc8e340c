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
use raft_net::secure::{ClusterSecret, ClusterSecrets, SessionLimits};
use raft_net::{DiskConfig, NodeConfig};

use super::{header, in_repository, row};

const INTRODUCTION: &str = "# Settings

Every setting of the libraries, with its type, default and meaning. With raft-net, begin with
`NodeConfig::new` and change fields; `Node::start` refuses a value that can't work, and names the setting.

```rust
let mut config = NodeConfig::new(directory, id, listen, secrets);
config.replica.raft.election_timeout = Span::from_millis(1_000);
```

A `Span` is raft-core's duration, in microseconds. The service raft-kv has flags of its own: see
`raft-kv serve --help`.
";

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

pub(super) fn page() -> String {
    let sections = sections();
    let names: Vec<&str> = sections.iter().map(Section::name).collect();
    for folder in ["raft-core/src", "raft-net/src"] {
        check_all_are_listed(&in_repository(folder), &names);
    }
    let texts: Vec<String> = sections.iter().map(|section| section.text(&names)).collect();
    format!("{INTRODUCTION}\n{}", texts.join("\n"))
}

fn sections() -> Vec<Section> {
    let secrets = ClusterSecrets::from(ClusterSecret::generate().unwrap());
    let node = NodeConfig::new(PathBuf::new(), NodeId(1), ([127, 0, 0, 1], 0).into(), secrets);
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
            "raft_net::secure::SecureConfig",
            "raft-net/src/secure/config.rs",
            "has no defaults. A `Node` fills it in; you need it only to use `Secure` without a `Node`",
            None,
            None,
        ),
        section(
            "raft_net::secure::SessionLimits",
            "raft-net/src/secure/config.rs",
            "is `limits` in a `SecureConfig`. A `Node` always uses the defaults",
            Some(&SessionLimits::default()),
            None,
        ),
        section(
            "raft_net::udp::BufferBytes",
            "raft-net/src/udp.rs",
            "is an argument of `UdpTransport::bind`. A `Node` sets both fields to `socket_buffer_bytes`",
            None,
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
            if let Some(name) = name.filter(|name| name.ends_with("Config")) {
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
        let (summary, fields) = parse(&source, self.name());
        let Section { path, file, place, .. } = self;
        let mut text = format!("## {}\n\n{summary}\n\n[`{path}`](../{file}) {place}.\n\n", self.name());
        text += &match self.defaults {
            Some(_) => header(&["setting", "type", "default", "meaning"]),
            None => header(&["setting", "type", "meaning"]),
        };
        for field in &fields {
            let is_section = sections.contains(&field.kind.as_str());
            let kind = match is_section {
                true => format!("[`{}`](#{})", field.kind, field.kind.to_lowercase()),
                false => format!("`{}`", field.kind),
            };
            let name = format!("`{}`", field.name);
            text += &match &self.defaults {
                Some(_) if is_section => row(&[&name, &kind, "see there", &field.meaning]),
                Some(defaults) => row(&[&name, &kind, &self.default(field, defaults), &field.meaning]),
                None => row(&[&name, &kind, &field.meaning]),
            };
        }
        text
    }

    fn default(&self, field: &Field, defaults: &Values) -> String {
        if self.name() == "NodeConfig" && ARGUMENTS.contains(&field.name.as_str()) {
            return String::from("argument of `new`");
        }
        let default = readable(field, &defaults[&field.name]);
        match self.in_node.as_ref().map(|values| readable(field, &values[&field.name])) {
            Some(in_node) if in_node != default => format!("{default}; in a `NodeConfig` {in_node}"),
            _ => default,
        }
    }
}

/// The summary and the public fields of a struct, in source that rustfmt has formatted.
fn parse(source: &str, name: &str) -> (String, Vec<Field>) {
    let (before, rest) = source.split_once(&format!("\npub struct {name} {{\n")).expect(name);
    let comment = before.rsplit("\n\n").next().unwrap().lines().filter_map(|line| line.strip_prefix("///"));
    let summary = markdown(&comment.take_while(|line| !line.starts_with(" # ")).collect::<Vec<_>>());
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
    (summary, fields)
}

/// A doc comment on one line. Rustdoc's links become their text.
fn markdown(comment: &[&str]) -> String {
    let is_link_target = |line: &&str| line.starts_with('[') && line.contains("]: ");
    let lines: Vec<&str> =
        comment.iter().map(|line| line.trim()).filter(|line| !is_link_target(line)).collect();
    let paragraphs = lines.split(|line| line.is_empty()).filter(|lines| !lines.is_empty());
    let mut text = paragraphs.map(|lines| lines.join(" ")).collect::<Vec<_>>().join("<br><br>");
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
