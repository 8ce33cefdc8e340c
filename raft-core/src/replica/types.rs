//! Records the [shapes](crate::shape) of the user's types with the data, and refuses a program that would misread that data.
//!
//! | data | where its shape is |
//! |---|---|
//! | commands | before the first command that a leader logs, unless the log is known to have that shape; snapshots and stores keep the last one |
//! | stored responses | in the snapshot or the store |
//! | the state | in the snapshot or the backup |
//!
//! A replica that meets a shape which conflicts with its own stops before it applies anything that follows. But it may be elected, and log
//! commands, before it has applied that far. The shape that it logs then conflicts with the one before it in the log. All replicas see that,
//! and skip the commands of its term. No client was told that they were applied, because their leader never gets that far.
//!
//! Data of releases before 0.2 has no shapes. The first program that opens it is trusted. Once a leader has applied
//! all old commands, it logs its shapes without waiting for a new one, and each replica then takes a snapshot.

mod state;

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Deref;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub(super) use self::state::{ReadBack, checked_source};
use super::command::lacks_fingerprint;
use super::sessions::Sessions;
use super::time::NO_TIME;
use super::{Replica, ReplicaConfig, StateMachine};
use crate::encode::{decode_all, to_vec};
use crate::entry::Payload;
use crate::error::{Limit, Refused};
use crate::shape::Shape;
use crate::snapshot::Source;
use crate::types::{Index, Instant, LogId, Term};

/// The first byte of the shapes before a command. Neither a stamp nor a command begins with it.
const SHAPES: u8 = 126;

/// The types that a program stores in snapshots. Each field has the encoded shapes of all versions of a type, and is empty if they are not known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Types {
    responses: Bytes,
    /// See [`state::StateShape`].
    pub(super) state: Bytes,
}

/// What the library knows about the running program's state machine without its Rust type.
#[derive(Clone)]
pub(super) struct Program(Arc<ProgramParts>);

impl Deref for Program {
    type Target = ProgramParts;

    fn deref(&self) -> &ProgramParts {
        &self.0
    }
}

/// A replica and its applier share them.
pub(super) struct ProgramParts {
    /// The encoded shapes of all versions of its command type.
    pub(super) commands: Bytes,
    pub(super) types: Types,
    pub(super) read_back: ReadBack,
    /// Why the program must not start.
    problem: Option<String>,
}

/// The types that a state was written with. It is stored with the session table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TypeRecord {
    /// The program that has the state in memory, or that stored it. None in the data of releases before 0.2.
    pub(super) writer: Option<Types>,
    /// The last shapes of commands in the applied log.
    pub(super) logged: Option<Bytes>,
    /// The state has commands from before any shapes were logged, and the program that first opened it was trusted.
    pub(super) is_trusted: bool,
    /// The last term whose leader logged conflicting shapes.
    pub(super) skipped_term: Option<Term>,
}

/// The encoded shapes of the commands and responses of a state machine.
#[derive(Clone, Debug)]
pub(super) struct Shapes {
    commands: Bytes,
    responses: Bytes,
    readable: Result<(), String>,
}

impl Shapes {
    pub(super) fn of<S: StateMachine>() -> Shapes {
        let (commands, responses) = (S::COMMANDS.shapes(), S::RESPONSES.shapes());
        let readable = check_readable("command", &commands).and(check_readable("response", &responses));
        Shapes { commands: encode(&commands), responses: encode(&responses), readable }
    }
}

impl Program {
    pub(super) fn of<S: StateMachine>(state: &mut S, config: &ReplicaConfig) -> Program {
        Program::with_shapes(state, config, Shapes::of::<S>())
    }

    pub(super) fn with_shapes<S: StateMachine>(
        state: &mut S,
        config: &ReplicaConfig,
        shapes: Shapes,
    ) -> Program {
        let can_restore = state.store().is_none() && config.takes_snapshots();
        Program::with_trial(can_restore.then_some(&*state), shapes)
    }

    /// Writes and restores the state as a trial, if there is one.
    pub(super) fn with_trial<S: StateMachine>(state: Option<&S>, shapes: Shapes) -> Program {
        let Shapes { commands, responses, readable } = shapes;
        let (read_back, state) = state.map_or((ReadBack::NEVER, Ok(Bytes::new())), ReadBack::of);
        let problem = readable.and(state.as_ref().map(drop).map_err(String::clone));
        Program(Arc::new(ProgramParts {
            commands,
            types: Types { responses, state: state.unwrap_or_default() },
            read_back,
            problem: problem.err(),
        }))
    }

    #[cfg(test)]
    pub(super) fn unknown() -> Program {
        Program(Arc::new(ProgramParts {
            commands: Bytes::new(),
            types: Types::default(),
            read_back: ReadBack::NEVER,
            problem: None,
        }))
    }

    /// # Errors
    /// One of its types cannot be read back.
    pub(super) fn check(&self) -> Result<(), String> {
        self.problem.clone().map_or(Ok(()), Err)
    }
}

impl core::fmt::Debug for Program {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Program")
    }
}

impl TypeRecord {
    /// The record of a state that no log leads to.
    pub(super) fn of(program: &Program) -> TypeRecord {
        TypeRecord {
            writer: Some(program.types.clone()),
            logged: Some(program.commands.clone()),
            ..TypeRecord::default()
        }
    }

    /// Takes the shapes of an entry of this term.
    ///
    /// # Errors
    /// The commands that follow are valid, and this program would misread them.
    pub(super) fn note_logged(&mut self, shapes: &[u8], term: Term, own: &Bytes) -> Result<(), String> {
        if self.logged.as_ref().is_some_and(|logged| check_commands(shapes, logged).is_err()) {
            self.skipped_term = Some(term);
            return Ok(());
        }
        check_commands(own, shapes)?;
        self.logged = Some(if own == shapes { own.clone() } else { Bytes::copy_from_slice(shapes) });
        Ok(())
    }

    pub(super) fn state_shape(&self) -> &[u8] {
        self.writer.as_ref().map_or(&[], |writer| &writer.state)
    }

    #[inline]
    pub(super) fn skips(&self, term: Term) -> bool {
        self.skipped_term == Some(term)
    }
}

/// The stored state of the snapshot with these sessions.
pub(super) fn stored_state<'a>(source: &'a mut dyn Source, sessions: &Sessions) -> impl Source + use<'a> {
    checked_source(source, sessions.types().state_shape())
}

/// Checks that a state machine can go on from a stored session table, and read the commands that follow it.
pub(super) fn check_stored<S: StateMachine>(sessions: &Sessions) -> Result<(), String> {
    let TypeRecord { writer: Some(writer), logged, .. } = sessions.types() else { return Ok(()) };
    if let Some(logged) = logged {
        check_compatible("command", &S::COMMANDS.shapes(), &decode(logged))?;
    }
    if sessions.responses().next().is_none() {
        return Ok(());
    }
    check_compatible("response", &S::RESPONSES.shapes(), &decode(&writer.responses))
}

pub(super) fn check_commands(own: &[u8], stored: &[u8]) -> Result<(), String> {
    if own == stored { Ok(()) } else { check_compatible("command", &decode(own), &decode(stored)) }
}

/// Older versions are not checked: they are kept as they were released, and a value is stored in one only if it reads back.
fn check_readable(role: &str, versions: &[Shape]) -> Result<(), String> {
    let readable = versions.last().map_or(Ok(()), Shape::check_readable);
    readable.map_err(|what| format!("the {role} type cannot be read back from storage: {what}"))
}

/// A value is marked with its version, so a version that only one side has is never misread.
fn check_compatible(role: &str, own: &[Shape], stored: &[Shape]) -> Result<(), String> {
    own.iter().zip(stored).zip(1..).try_for_each(|((own, stored), version)| {
        own.check_compatible(stored).map_err(|what| {
            format!(
                "this program would misread the stored data, because version {version} of its {role} type differs from the one that \
                 wrote it: {what}; start the program that the data belongs to, or keep the old type unchanged, implement \
                 `Versioned` for the new one, and use `Format::VERSIONED`"
            )
        })
    })
}

fn encode(value: &impl Serialize) -> Bytes {
    Bytes::copy_from_slice(&to_vec(value).expect("a shape has only numbers and text"))
}

/// Unreadable shapes count as unknown. Checksums cover them wherever they are stored or sent.
fn decode(bytes: &[u8]) -> Vec<Shape> {
    decode_all(bytes).unwrap_or_default()
}

/// Puts shapes before the bytes of an entry or of a forwarded command.
fn with_shapes(shapes: &[u8], rest: &[u8]) -> Bytes {
    let mut bytes = Vec::from([SHAPES]);
    crate::encode::number(shapes.len() as u64, &mut bytes);
    [&bytes, shapes, rest].concat().into()
}

/// The reverse of [`with_shapes`].
#[inline]
pub(super) fn split_shapes(bytes: &[u8]) -> Result<(Option<&[u8]>, &[u8]), postcard::Error> {
    match bytes {
        [SHAPES, rest @ ..] => postcard::take_from_bytes(rest).map(|(shapes, rest)| (Some(shapes), rest)),
        _ => Ok((None, bytes)),
    }
}

impl<S: StateMachine> Replica<S> {
    /// Proposes an entry. The first one of a term follows the shapes of this program's commands, unless the log is known to end in those.
    #[inline]
    pub(super) fn propose_with_shapes(&mut self, now: Instant, entry: Bytes) -> Result<LogId, Refused> {
        let term = self.raft.term();
        if self.shapes_logged_in == Some(term) {
            return self.raft.propose(now, entry);
        }
        let is_logged = self.glance.logged_shapes == LoggedShapes::Own && self.has_applied_all_commands();
        let id =
            if is_logged { self.raft.propose(now, entry) } else { self.propose_after_shapes(now, entry) }?;
        self.shapes_logged_in = Some(term);
        Ok(id)
    }

    #[cold]
    fn propose_after_shapes(&mut self, now: Instant, entry: Bytes) -> Result<LogId, Refused> {
        let fits = |bytes: &Bytes| bytes.len() as u64 <= self.config.raft.command_bytes_max;
        let shapes = &self.checks.program.commands;
        let (both, alone) = (with_shapes(shapes, &entry), with_shapes(shapes, &NO_TIME));
        if fits(&alone) && !self.has_applied_all_commands() && self.must_apply_first() {
            return Err(Refused::Busy(Limit::Proposals));
        }
        if fits(&both) {
            return self.raft.propose(now, both);
        }
        // With a limit that is too low even for the shapes, commands go unchecked.
        if fits(&alone) && fits(&entry) {
            self.raft.propose(now, alone)?;
            self.shapes_logged_in = Some(self.raft.term());
        }
        self.raft.propose(now, entry)
    }

    /// Whether only applying the log can show that this program is the right one. The replicas compare new shapes only with the previous
    /// ones, which is not enough if there are none, or if earlier ones differ from them.
    fn must_apply_first(&self) -> bool {
        let unapplied = || self.raft.entries(self.applied.next());
        let commands = || {
            unapplied().filter_map(|entry| {
                if let Payload::Command(bytes) = &entry.payload { Some(bytes) } else { None }
            })
        };
        let mut logged = commands().filter_map(|bytes| split_shapes(bytes).ok()?.0);
        match (self.glance.logged_shapes, logged.next()) {
            (LoggedShapes::Missing, _) => true,
            (_, Some(first)) => logged.any(|shapes| shapes != first),
            (LoggedShapes::None, None) => {
                let is_whole_log = unapplied().next().is_some_and(|first| first.index == Index(1));
                commands().any(|bytes| is_whole_log || lacks_fingerprint(bytes))
            }
            (LoggedShapes::Compatible | LoggedShapes::Own, None) => false,
        }
    }

    /// Logs the shapes in a cluster whose commands have none. Returns whether it has proposed an entry.
    #[inline]
    pub(super) fn log_missing_shapes(&mut self) -> bool {
        if self.glance.logged_shapes != LoggedShapes::Missing
            || !self.raft.is_leader()
            || self.shapes_logged_in == Some(self.raft.term())
            || !self.has_applied_all_commands()
        {
            return false;
        }
        let entry = with_shapes(&self.checks.program.commands, &NO_TIME);
        let is_proposed = entry.len() as u64 <= self.config.raft.command_bytes_max
            && self.raft.check_disk_reserve().is_ok()
            && self.raft.propose(self.reading, entry).is_ok();
        self.shapes_logged_in = is_proposed.then(|| self.raft.term());
        is_proposed
    }

    /// The last term whose commands were skipped, because its leader had other types. It serves the feed of raft-node.
    #[doc(hidden)]
    #[must_use]
    pub fn skipped_term(&self) -> Option<Term> {
        self.glance.skipped_term
    }

    /// A forwarded command has this replica's shapes until it has compared them with those of the log. The leader compares them instead.
    pub(super) fn with_unchecked_shapes(&self, command: Bytes) -> Bytes {
        if !matches!(self.glance.logged_shapes, LoggedShapes::None | LoggedShapes::Missing) {
            return command;
        }
        let both = with_shapes(&self.checks.program.commands, &command);
        if both.len() as u64 <= self.config.raft.command_bytes_max { both } else { command }
    }
}

/// The last shapes of commands in the applied log, beside those of this program.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum LoggedShapes {
    /// No command has been applied.
    #[default]
    None,
    /// See [`TypeRecord::is_trusted`].
    Missing,
    Compatible,
    Own,
}
