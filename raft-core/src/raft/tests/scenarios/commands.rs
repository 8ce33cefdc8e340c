//! The commands of scenarios.
//!
//! # Servers and time
//!
//! | command | what it does |
//! |---|---|
//! | `cluster SIZE` | starts servers 1, 2, ... with empty disks; all of them are voters |
//! | `settings NAME VALUE ...` | changes fields of `Config` for servers that start later; write it before `cluster` |
//! | `log NODE: TERMS` | restarts a server with a log of its own: one entry for each term |
//! | `join NODE` | starts a server that is no member yet |
//! | `crash NODE` | stops a server; what was not synced is lost |
//! | `restart NODE` | starts it again; a server that runs crashes first |
//! | `wipe NODE` | restarts a server with an empty disk; server 3 is then the new member `3'` |
//! | `copy NODE` | keeps a copy of its disk |
//! | `set-back NODE` | restarts it with that copy |
//! | `run MILLISECONDS ms` | lets time pass |
//! | `run MILLISECONDS ms on NODES` | lets time pass, but only these servers notice; no other server campaigns meanwhile |
//! | `elect NODE` | lets time pass for one server until it leads, or for two seconds |
//!
//! # Requests
//!
//! If a node refuses a request, the output has the reason.
//!
//! | command | what it does |
//! |---|---|
//! | `propose NODE COMMANDS` | proposes commands, one for each word |
//! | `read NODE` | asks for a linearizable read |
//! | `snapshot NODE` | the state machine takes a snapshot |
//! | `change NODE voters MEMBERS` | changes the members to these voters |
//! | `change NODE voters MEMBERS learners MEMBERS` | the same, with learners |
//! | `change NODE forced voters MEMBERS` | the same, even if too few of the voters were heard lately |
//! | `cancel NODE` | cancels the last change that the node accepted |
//! | `transfer NODE` | hands the leadership over to the best successor |
//! | `transfer NODE to NODE` | hands the leadership over to this one |
//! | `step-down NODE` | gives the leadership up |
//! | `gone NODE says NODE` | the second node's host says that the first one is gone |
//! | `priority NODE VALUE` | gives a node a priority for the leadership |
//! | `damage NODE` | the node's state machine is damaged, and its host asks for a snapshot of the leader |
//! | `disk-low NODE` | the node's host says that the disk is low on space |
//! | `disk-room NODE` | the host says that there is space again |
//!
//! # Messages and disks
//!
//! A link is `1-2` in both directions, `1->2` in one. Either side may be a list, `1->2,3`, or `all`. A kind is the name of
//! a message in `src/message.rs`, such as `Append` or `RequestVote`. If several rules cover a message, the oldest one
//! decides.
//!
//! | command | what it does |
//! |---|---|
//! | `cut LINK` | loses all messages |
//! | `drop KIND LINK` | loses messages of one kind |
//! | `drop Append LINK from INDEX` | loses appends that have this entry or a later one |
//! | `heal` | ends every `cut` and `drop` |
//! | `hold KIND LINK` | keeps messages of one kind back |
//! | `hold Append LINK from INDEX` | keeps appends back that have this entry or a later one |
//! | `release` | ends every `hold`; what was kept back arrives now |
//! | `hold-disk NODE` | writes of this server are not synced |
//! | `sync NODE` | syncs all of them |
//! | `sync NODE WRITES` | syncs the oldest ones |
//! | `release-disk NODE` | syncs all of them, and later ones at once |
//!
//! # Inspection
//!
//! Servers that give the same answer share a line. A server that is down gives none.
//!
//! | command | what it prints |
//! |---|---|
//! | `state`, or `state NODES` | the role, the term, the index of the last entry, the commit index, and what the server waits for |
//! | `logs`, or `logs NODES` | the entries: `2:x` is the command x of term 2, `2:-` is the first entry of a leader, `2:{1 2 3}` is a configuration; an entry from `log` is only its term |
//! | `members`, or `members NODES` | the configuration in force; `1 2 3 -> 1 2 4` is a joint one, on its way from the first set of voters to the second |
//! | `show KINDS` | prints each later message of these kinds; `writes` and `applies` are kinds too |
//! | `hide KINDS` | ends that |

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::links::{Fate, Link, Rule, kind, number, shown};
use super::stage::Stage;
use super::words;
use crate::config::Config;
use crate::membership::Target;
use crate::raft::tests::cluster::{Cluster, Disk, log_of};
use crate::types::{ChangeId, FeatureLevel, Index, NodeId, Span};

/// The forms of all commands. This module's comment explains each.
pub(super) const USAGE: &[&str] = &[
    "settings NAME VALUE ...",
    "cluster SIZE",
    "log NODE: TERMS",
    "join NODE",
    "wipe NODE",
    "copy NODE",
    "set-back NODE",
    "crash NODE",
    "restart NODE",
    "run MILLISECONDS ms",
    "run MILLISECONDS ms on NODES",
    "elect NODE",
    "propose NODE COMMANDS",
    "read NODE",
    "snapshot NODE",
    "change NODE voters MEMBERS",
    "change NODE voters MEMBERS learners MEMBERS",
    "change NODE forced voters MEMBERS",
    "cancel NODE",
    "transfer NODE",
    "transfer NODE to NODE",
    "step-down NODE",
    "gone NODE says NODE",
    "priority NODE VALUE",
    "damage NODE",
    "disk-low NODE",
    "disk-room NODE",
    "cut LINK",
    "drop KIND LINK",
    "drop Append LINK from INDEX",
    "hold KIND LINK",
    "hold Append LINK from INDEX",
    "heal",
    "release",
    "hold-disk NODE",
    "sync NODE",
    "sync NODE WRITES",
    "release-disk NODE",
    "show KINDS",
    "hide KINDS",
    "state",
    "state NODES",
    "logs",
    "logs NODES",
    "members",
    "members NODES",
];

impl Stage {
    /// Performs a command, and delivers what follows from it.
    pub(super) fn perform(&mut self, line: &str) -> Result<(), String> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let is_known = self.perform_on_servers(&words)?
            || self.perform_request(&words)?
            || self.perform_on_messages(&words)?
            || self.perform_question(&words)?;
        if !is_known {
            return Err(correct(words[0]));
        }
        self.settle()
    }

    /// Servers that start and stop, and the time. Says whether it is such a command.
    fn perform_on_servers(&mut self, words: &[&str]) -> Result<bool, String> {
        match *words {
            ["settings", ref pairs @ ..] if pairs.len() % 2 == 0 => {
                for pair in pairs.chunks(2) {
                    set(&mut self.cluster.config, pair[0], number(pair[1])?)?;
                }
                self.cluster.config.validate().map_err(|error| format!("{error}"))?;
            }
            ["cluster", size] => {
                let logs = (0..number(size)?).map(|_| (0, Vec::new())).collect::<Vec<_>>();
                self.cluster = Cluster::with_config(&logs, self.cluster.config.clone());
                self.cluster.trace = Some(Vec::new());
            }
            ["log", id, ref terms @ ..] => {
                let id = self.up(id.trim_end_matches(':'))?;
                let terms = terms.iter().map(|term| number(term)).collect::<Result<Vec<_>, _>>()?;
                self.cluster.start(id, Disk { entries: log_of(&terms), ..Disk::default() });
            }
            ["join", id] => {
                let id = number(id)?;
                if self.cluster.nodes.contains_key(&id) || self.down.contains_key(&id) {
                    return Err(format!("{id} is there already"));
                }
                self.cluster.join(id);
            }
            ["wipe", id] => {
                let id = number(id)?;
                self.crash(id);
                let old = self.down.remove(&id).ok_or_else(|| format!("there is no server {id}"))?;
                self.cluster.start(id, Disk { wiped: old.wiped + 1, ..Disk::default() });
            }
            ["copy", id] => {
                let id = self.up(id)?;
                let copy = self.cluster.nodes[&id].disk.clone();
                self.copies.insert(id, copy);
            }
            ["set-back", id] => {
                let id = number(id)?;
                self.crash(id);
                let used = self.down.remove(&id).ok_or_else(|| format!("there is no server {id}"))?;
                let copy = self.copies.get(&id).ok_or_else(|| format!("nobody copied the disk of {id}"))?;
                self.cluster.start(id, Disk { copied: used.copied + 1, ..copy.clone() });
            }
            ["crash", id] => {
                let id = self.up(id)?;
                self.crash(id);
            }
            ["restart", id] => {
                let id = number(id)?;
                self.crash(id);
                let disk = self.down.remove(&id).ok_or_else(|| format!("there is no server {id}"))?;
                self.cluster.start(id, disk);
            }
            ["run", millis, "ms"] => {
                let all: Vec<u64> = self.cluster.nodes.keys().copied().collect();
                self.run(Span::from_millis(number(millis)?), &all)?;
            }
            ["run", millis, "ms", "on", ref ids @ ..] if !ids.is_empty() => {
                let ids = self.nodes(ids)?;
                self.run(Span::from_millis(number(millis)?), &ids)?;
            }
            ["elect", id] => {
                let id = self.up(id)?;
                self.elect(id)?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// What a host asks its node for. A refusal is said, and is no mistake.
    fn perform_request(&mut self, words: &[&str]) -> Result<bool, String> {
        let now = self.cluster.now;
        let result = match *words {
            ["propose", id, ref commands @ ..] if !commands.is_empty() => {
                let id = self.up(id)?;
                commands.iter().try_for_each(|command| {
                    let command = Bytes::copy_from_slice(command.as_bytes());
                    self.cluster.raft(id).propose(now, command).map(|_| ())
                })
            }
            ["read", id] => {
                let id = self.up(id)?;
                self.cluster.raft(id).read(now).map(|_| ())
            }
            ["snapshot", id] => {
                let id = self.up(id)?;
                if !self.cluster.snapshot(id) {
                    self.say("the snapshot is not taken");
                }
                Ok(())
            }
            ["change", id, ref members @ ..] if members.contains(&"voters") => {
                let (id, target) = (self.up(id)?, target(members)?);
                let accepted = self.cluster.raft(id).change_membership(now, target);
                accepted.map(|change| {
                    self.changes.insert(id, change);
                })
            }
            ["cancel", id] => {
                let id = self.up(id)?;
                let change = self.changes.get(&id).copied().unwrap_or(ChangeId(0));
                self.cluster.raft(id).cancel_change(now, change)
            }
            ["transfer", id] => {
                let id = self.up(id)?;
                self.cluster.raft(id).transfer_leadership(now, None)
            }
            ["transfer", id, "to", to] => {
                let (id, to) = (self.up(id)?, NodeId(number(to)?));
                self.cluster.raft(id).transfer_leadership(now, Some(to))
            }
            ["step-down", id] => {
                let id = self.up(id)?;
                self.cluster.raft(id).step_down(now)
            }
            ["gone", leader, "says", id] => {
                let (leader, id) = (words::member(leader)?, self.up(id)?);
                self.cluster.raft(id).handle_leader_gone(now, leader);
                Ok(())
            }
            ["damage", id] => {
                let id = self.up(id)?;
                self.cluster.damage(id)
            }
            ["disk-low", id] => {
                let id = self.up(id)?;
                self.cluster.raft(id).handle_disk_low(true);
                Ok(())
            }
            ["disk-room", id] => {
                let id = self.up(id)?;
                self.cluster.raft(id).handle_disk_low(false);
                Ok(())
            }
            ["priority", id, priority] => {
                let id = self.up(id)?;
                let priority = priority.parse().map_err(|_| format!("`{priority}` is no priority"))?;
                let config = Config { priority, ..self.cluster.config.clone() };
                self.cluster.raft(id).reconfigure(now, config).map_err(|error| format!("{error}"))?;
                Ok(())
            }
            _ => return Ok(false),
        };
        if let Err(refused) = result {
            self.say(&format!("refused: {refused}"));
        }
        Ok(true)
    }

    /// What becomes of messages and writes.
    fn perform_on_messages(&mut self, words: &[&str]) -> Result<bool, String> {
        let fate = if words[0] == "hold" { Fate::Held } else { Fate::Lost };
        match *words {
            ["cut", link] => {
                self.rules.push(Rule { fate, link: Link::parse(link)?, kind: None, from: None });
            }
            ["drop" | "hold", of, link] => {
                self.rules.push(Rule { fate, link: Link::parse(link)?, kind: Some(kind(of)?), from: None });
            }
            ["drop" | "hold", "Append", link, "from", index] => {
                let from = Some(Index(number(index)?));
                self.rules.push(Rule { fate, link: Link::parse(link)?, kind: Some("Append"), from });
            }
            ["heal"] => self.rules.retain(|rule| rule.fate == Fate::Held),
            ["release"] => {
                self.rules.retain(|rule| rule.fate != Fate::Held);
                self.cluster.network.append(&mut self.held);
            }
            ["hold-disk", id] => {
                let id = self.up(id)?;
                self.cluster.slow_disks.push(id);
            }
            ["sync", id] => {
                let id = self.up(id)?;
                self.cluster.sync(id, usize::MAX);
            }
            ["sync", id, writes] => {
                let (id, writes) = (self.up(id)?, number(writes)?);
                self.cluster.sync(id, usize::try_from(writes).unwrap_or(usize::MAX));
            }
            ["release-disk", id] => {
                let id = self.up(id)?;
                self.cluster.slow_disks.retain(|slow| *slow != id);
                self.cluster.sync(id, usize::MAX);
            }
            ["show", ref kinds @ ..] if !kinds.is_empty() => {
                for of in kinds {
                    self.shown.insert(shown(of)?);
                }
            }
            ["hide", ref kinds @ ..] if !kinds.is_empty() => {
                for of in kinds {
                    self.shown.remove(shown(of)?);
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn perform_question(&mut self, words: &[&str]) -> Result<bool, String> {
        let (question, ids) = (words[0], &words[1..]);
        let ids = match question {
            "state" | "logs" | "members" if ids.is_empty() => self.cluster.nodes.keys().copied().collect(),
            "state" | "logs" | "members" => self.nodes(ids)?,
            _ => return Ok(false),
        };
        // Nodes with the same answer share a line.
        let mut answers: Vec<(String, Vec<String>)> = Vec::new();
        for id in ids {
            let raft = self.cluster.raft(id);
            let answer = match question {
                "state" => words::state(raft) + if raft.is_quiet() { "  quiet" } else { "" },
                "members" => words::configuration(raft.configuration()),
                _ => raft.entries(Index(1)).map(words::entry).collect::<Vec<_>>().join(" "),
            };
            match answers.iter_mut().find(|(of_others, _)| *of_others == answer) {
                Some((_, others)) => others.push(format!("{id}")),
                None => answers.push((answer, Vec::from([format!("{id}")]))),
            }
        }
        for (answer, ids) in answers {
            self.say(&format!("{:<8}  {answer}", ids.join(" ")));
        }
        Ok(true)
    }

    /// A server that runs.
    fn up(&self, word: &str) -> Result<u64, String> {
        let id = number(word)?;
        let is_up = self.cluster.nodes.contains_key(&id);
        if is_up { Ok(id) } else { Err(format!("there is no server {id}, or it is down")) }
    }

    fn nodes(&self, words: &[&str]) -> Result<Vec<u64>, String> {
        words.iter().map(|word| self.up(word)).collect()
    }
}

/// The members of `voters 1 2 3 learners 4`, with `forced` before them or not.
fn target(words: &[&str]) -> Result<Target, String> {
    let mut target = Target::default();
    let mut is_learner = false;
    for word in words {
        match *word {
            "forced" => target.is_forced = true,
            "voters" => is_learner = false,
            "learners" => is_learner = true,
            of if is_learner => _ = target.learners.insert(words::member(of)?),
            of => _ = target.voters.insert(words::member(of)?),
        }
    }
    Ok(target)
}

/// Changes a setting by the name of its field; spans are in milliseconds.
fn set(config: &mut Config, name: &str, value: u64) -> Result<(), String> {
    let field = match name {
        "append_bytes_max" => &mut config.append_bytes_max,
        "window_bytes_max" => &mut config.window_bytes_max,
        "apply_bytes_max" => &mut config.apply_bytes_max,
        "chunk_bytes_max" => &mut config.chunk_bytes_max,
        "trailing_entries" => &mut config.trailing_entries,
        "feature_level" => {
            config.feature_level = FeatureLevel(u32::try_from(value).unwrap_or(u32::MAX));
            return Ok(());
        }
        "quiescence" => {
            config.quiescence = value > 0;
            return Ok(());
        }
        "catch_up_timeout" => {
            config.catch_up_timeout = Span::from_millis(value);
            return Ok(());
        }
        "retransmit_after" => {
            // The interval stays fixed, as it is in `steady`.
            config.retransmit_after = Span::from_millis(value);
            config.retransmit_min = config.retransmit_after;
            return Ok(());
        }
        "recall_timeout" => {
            config.recall_timeout = Span::from_millis(value);
            return Ok(());
        }
        _ => return Err(format!("there is no setting `{name}` for scenarios")),
    };
    *field = value;
    Ok(())
}

/// The right forms of a command.
fn correct(command: &str) -> String {
    let forms: Vec<String> = USAGE
        .iter()
        .filter(|usage| usage.split(' ').next() == Some(command))
        .map(|usage| format!("`{usage}`"))
        .collect();
    if forms.is_empty() {
        format!("there is no command `{command}`: see scenarios/commands.rs")
    } else {
        format!("write {}", forms.join(" or "))
    }
}
