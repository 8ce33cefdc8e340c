//! Where settings come from: a file, flags, `HTTP_PORT`, and the defaults with which other systems' examples work.

use std::path::{Path, PathBuf};

use clap::Args;
use raft_net::directory;
use raft_text::NotText;
use serde::Deserialize as _;
use toml::de::DeTable;

use super::addresses::{host_of, without_port};
use super::keys::{Keys, line_at};
use super::{ConfigError, FileConfig, LogFormat, Source};
use crate::files::path_parser;
use crate::{files, print};

/// ORaft's example serves HTTP on this port plus the node's number.
const ORAFT_PORT: u64 = 8_180;
const SEE_FIELDS: &str = "raft-kv serve --help lists all fields";
const FIX_JSON: &str = "correct the JSON syntax, which allows no comments, trailing commas or single quotes";
const FIX_TOML: &str = "correct the TOML syntax: write one `field = value` on each line, and text in quotes";

/// `serve`.
#[derive(Debug, Args)]
pub(crate) struct ServeArguments {
    /// Configuration file: TOML, or JSON if its name ends in .json. Flags override it.
    ///
    /// Each flag from --id to --no-forwarding is also a field of the file, written with underscores: --heartbeat-ms 50 is
    /// `heartbeat_ms = 50`. There are two exceptions. --no-forwarding is `forwarding = false`, and each --node is a `[[nodes]]` table with
    /// the fields id, raft, http and line. Paths are relative to the file, and ~ is the home directory.
    #[arg(long, value_name = "FILE", value_parser = path_parser())]
    pub(crate) config: Option<PathBuf>,
    /// The same as --data.
    #[arg(value_name = "DIR", conflicts_with = "data", value_parser = path_parser())]
    pub(crate) directory: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) settings: FileConfig,
    /// Don't forward commands to the leader: redirect clients to it.
    #[arg(long)]
    pub(crate) no_forwarding: bool,
    /// Stop when standard input ends, so that the nodes of a demo stop with it.
    #[arg(long, hide = true)]
    pub(crate) until_stdin_ends: bool,
}

impl Source {
    /// The file of `--config`, with the flags in place of its fields.
    pub(crate) fn of_arguments(arguments: ServeArguments) -> Result<Source, ConfigError> {
        let mut source = arguments.config.as_deref().map(Source::read).transpose()?.unwrap_or_default();
        let flags = arguments.settings;
        source.has_data_flag = flags.data.is_some() || arguments.directory.is_some();
        let config = &mut source.config;
        macro_rules! flags {
            ($($field:ident),*) => { $(config.$field = flags.$field.or(config.$field.take());)* };
        }
        flags!(
            id,
            data,
            http,
            raft,
            line,
            log_file,
            log_level,
            log_format,
            token_file,
            secret_file,
            cluster,
            record,
            record_mib
        );
        flags!(
            election_timeout_ms,
            heartbeat_ms,
            snapshot_after_kib,
            snapshot_max_mib,
            pinned_mib,
            disk_reserve_mib
        );
        flags!(datagram_bytes_max, window_kib, loss_percent, write_timeout_ms, read_timeout_ms);
        flags!(lease_drift_ppm, drain_ms, store_max_mib);
        config.log_format = config.log_format.or(print::is_json().then_some(LogFormat::Json));
        config.data = arguments.directory.or(config.data.take());
        if arguments.no_forwarding {
            config.forwarding = Some(false);
        }
        source.has_node_flags = !flags.nodes.is_empty();
        if source.has_node_flags {
            config.nodes = flags.nodes;
        }
        if let (None, [], Ok(port)) = (&config.http, &config.nodes[..], std::env::var("HTTP_PORT")) {
            let not_a_port =
                || Source::default().fault("HTTP_PORT", &format!("is {port:?}"), "use 1 to 65535");
            let port = port.trim().parse::<u16>().ok().filter(|port| *port > 0).ok_or_else(not_a_port)?;
            // UDP has ports of its own.
            let address = format!("127.0.0.1:{port}");
            config.raft.get_or_insert_with(|| address.clone());
            // A node that was given a place for its data, or a cluster, may have lost its directory.
            source.is_lone = source.file.is_none() && config.data.is_none() && config.cluster.is_none();
            config.data.get_or_insert_with(|| format!("raft-kv-{port}").into());
            config.http = Some(address);
        }
        Ok(source)
    }

    pub(crate) fn read(file: &Path) -> Result<Source, ConfigError> {
        let fault = |line, what, cure| ConfigError::new(Some(file), line, what, cure);
        let text = files::read_text(file).map_err(|error| match error.downcast() {
            Ok(NotText { line }) => {
                fault(usize::try_from(line).ok(), NotText::PROBLEM.into(), NotText::REMEDY)
            }
            Err(error) => fault(None, format!("can't be read: {error}"), "check the path after --config"),
        })?;
        let mut source = Source::parse(file, &text)?;
        if let Some((field, _)) = source.paths().find(|(_, path)| path.as_os_str().is_empty()) {
            return Err(source.fault(field, "is empty", "write a path, or leave the field out"));
        }
        // Paths in a file are relative to the file's directory.
        let (folder, config) = (file.parent().unwrap_or(Path::new("")), &mut source.config);
        let paths = [
            &mut config.data,
            &mut config.log_file,
            &mut config.token_file,
            &mut config.secret_file,
            &mut config.record,
        ];
        for path in paths.into_iter().flatten().filter(|path| path.as_os_str() != "-") {
            *path = files::expand(folder, path);
        }
        Ok(source)
    }

    /// Parses the text of a file: JSON if its name ends in `.json` or it begins with a brace, or else TOML.
    pub(super) fn parse(file: &Path, text: &str) -> Result<Source, ConfigError> {
        let is_json = file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json"))
            || text.trim_start().starts_with('{');
        let (config, keys) = if is_json {
            let config = serde_json::from_str(text).map_err(|error| {
                let cure = if error.is_data() { SEE_FIELDS } else { FIX_JSON };
                ConfigError::new(Some(file), Some(error.line()), error.to_string(), cure)
            })?;
            (config, Keys::of_json(text, text))
        } else {
            let fault = |error: toml::de::Error, cure| {
                let line = error.span().map(|span| line_at(text, span.start));
                ConfigError::new(Some(file), line, String::from(error.message()), cure)
            };
            let table = DeTable::parse(text).map_err(|error| fault(error, FIX_TOML))?;
            let keys = Keys::of_toml(text, table.get_ref());
            let config = FileConfig::deserialize(toml::de::Deserializer::from(table));
            (config.map_err(|error| fault(error, SEE_FIELDS))?, keys)
        };
        Ok(Source { config, file: Some(file.to_path_buf()), keys, is_json, ..Source::default() })
    }

    fn paths(&self) -> impl Iterator<Item = (&'static str, &PathBuf)> {
        let config = &self.config;
        let paths = [("data", &config.data), ("log_file", &config.log_file), ("record", &config.record)];
        let secrets = [("token_file", &config.token_file), ("secret_file", &config.secret_file)];
        paths.into_iter().chain(secrets).filter_map(|(field, path)| Some((field, path.as_ref()?)))
    }

    /// Refuses a log or a recording that would spoil another file of the node.
    pub(super) fn check_paths(&self) -> Result<(), ConfigError> {
        for (field, output) in self.paths().filter(|(field, _)| ["log_file", "record"].contains(field)) {
            let mut others = self.paths().chain(self.file.iter().map(|file| ("the configuration", file)));
            if let Some((other, _)) =
                others.find(|(other, path)| *other != field && files::is_same(output, path))
            {
                return Err(self.fault(
                    field,
                    &format!("is the same file as {other}"),
                    "give it a file of its own",
                ));
            }
        }
        Ok(())
    }

    /// Whether the file lists its nodes as ORaft does.
    fn is_of_oraft(&self) -> bool {
        self.is_json && self.keys.nodes.iter().any(|node| node.has("host"))
    }

    /// See [`Settings::cluster_record`](super::Settings::cluster_record).
    pub(super) fn cluster_record(&self) -> Option<PathBuf> {
        let file = self.file.as_ref().filter(|_| self.is_of_oraft() && self.keys.has("state_dir"))?;
        let mut name = file.clone().into_os_string();
        name.push(".cluster");
        Some(name.into())
    }

    /// Writes all addresses as `HOST:PORT`, and gives a file in the form of ORaft's README what it leaves to the program.
    pub(super) fn complete(&mut self) {
        let is_of_oraft = self.is_of_oraft();
        let config = &mut self.config;
        let listed = config
            .nodes
            .iter_mut()
            .flat_map(|node| [Some(&mut node.raft), node.http.as_mut(), node.line.as_mut()]);
        for address in
            listed.chain([config.http.as_mut(), config.raft.as_mut(), config.line.as_mut()]).flatten()
        {
            *address = host_of(address);
        }
        let has_no_http = config.http.is_none() && config.nodes.iter().all(|node| node.http.is_none());
        let Some(id) = config.id.filter(|_| is_of_oraft) else { return };
        for node in config.nodes.iter_mut().filter(|_| has_no_http) {
            node.http = Some(format!("{}:{}", without_port(&node.raft), ORAFT_PORT.saturating_add(node.id)));
        }
        // Only `node_id` differs between the files of its nodes. A node stays where it is, whatever is added to its file.
        let is_shared = self.keys.has("state_dir") && !self.has_data_flag;
        if let Some(data) = config.data.as_mut().filter(|data| is_shared && directory::member(data).is_err())
        {
            let own = data.join(id.to_string());
            if has_no_http || directory::member(&own).is_ok() {
                *data = own;
            }
        }
    }
}
