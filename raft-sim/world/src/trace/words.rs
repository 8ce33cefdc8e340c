//! Records in words: one sentence each.

use std::fmt::Write as _;

use super::{Arrival, DiskAction, Facts, Loss, OperationEnd, Record, Role, Trace, What, counted, plain};

impl Trace {
    /// A record as a line: event, time in seconds, and a sentence.
    #[must_use]
    pub fn line(&self, record: &Record) -> String {
        let (seconds, micros) = (record.time / 1_000_000, record.time % 1_000_000);
        format!("{:>7} {seconds:>5}.{micros:06}  {}", record.event, self.sentence(record))
    }

    /// A record as a sentence.
    #[must_use]
    pub fn sentence(&self, record: &Record) -> String {
        let who = record.node.map_or_else(|| "the cluster".to_owned(), |node| format!("n{node}"));
        match &record.what {
            What::Sent { to, facts, .. } => format!("{who} sends n{to} {}", facts.phrase()),
            What::Received { message, from, how } => {
                let how = match how {
                    Arrival::OnTime => "",
                    Arrival::Again => ", a copy",
                    Arrival::Astray => ", which was not meant for it",
                };
                format!("{who} receives {} from n{from}{how}", self.phrase(*message))
            }
            What::Lost { message, why } => {
                let to = match self.sent(*message).map(|(sent, _)| &sent.what) {
                    Some(What::Sent { to, .. }) => *to,
                    Some(_) | None => 0,
                };
                format!("{who} to n{to}: {} is lost: {}", self.phrase(*message), why.words())
            }
            What::Role { role, term, leader } => match (role, leader) {
                (Role::Leader, _) => format!("{who} leads term {term}"),
                (Role::Candidate, _) => format!("{who} is a candidate in term {term}"),
                (Role::PreCandidate, _) => {
                    format!("{who} hears no leader in term {term} and asks for pre-votes")
                }
                (Role::Follower, Some(leader)) => format!("{who} follows n{leader} in term {term}"),
                (Role::Follower, None) => format!("{who} is a follower in term {term} and knows no leader"),
            },
            What::Voted { term, candidate } if record.node == Some(*candidate) => {
                format!("{who} votes for itself in term {term}")
            }
            What::Voted { term, candidate } => format!("{who} votes for n{candidate} in term {term}"),
            What::Appended { from, through, term } => {
                format!("{who} has {} of term {term} in its log", entries(*from, *through))
            }
            What::Truncated { from } => format!("{who} removes the end of its log, from entry {from} on"),
            What::Durable { through } => format!("{who} has its log on disk through entry {through}"),
            What::Committed { through } => format!("{who} knows that entry {through} is committed"),
            What::Applied { index, .. } => format!("{who} applies entry {index}"),
            What::Snapshot { through, term, log_start } => {
                format!(
                    "{who} has a snapshot through entry {through} of term {term}; its log starts at {log_start}"
                )
            }
            What::Members { index, voters, outgoing, learners } => {
                let mut text = format!("{who} has a configuration at entry {index}: {} vote", names(voters));
                if !outgoing.is_empty() {
                    let _ = write!(text, ", and still {}", names(outgoing));
                }
                if !learners.is_empty() {
                    let _ = write!(text, "; {} learn", names(learners));
                }
                text
            }
            What::Abstains { on: true } => format!("{who} abstains, since its disk lost data"),
            What::Abstains { on: false } => format!("{who} is repaired and takes part again"),
            What::Disk { action, file, bytes, failed } => {
                let file = short(file);
                let what = match action {
                    DiskAction::Create => format!("creates {file}"),
                    DiskAction::Write => format!("writes {bytes} bytes to {file}"),
                    DiskAction::Sync => format!("syncs {file}"),
                    DiskAction::Remove => format!("removes {file}"),
                    DiskAction::SyncDirectory => "syncs its directory".to_owned(),
                };
                if *failed { format!("{who} {what}, and that fails") } else { format!("{who} {what}") }
            }
            What::Killed => format!("{who} is killed"),
            What::PowerLost { sectors: 0, names: 0 } => {
                format!("{who} loses power; nothing unsynced was lost")
            }
            What::PowerLost { sectors, names } => {
                let lost = [counted(*sectors, "unsynced sector"), counted(*names, "unsynced file name")];
                let lost: Vec<&str> =
                    lost.iter().map(String::as_str).filter(|lost| !lost.starts_with("0 ")).collect();
                format!("{who} loses power, and with it {}", lost.join(" and "))
            }
            What::Started { torn, damaged } => {
                let mut text = format!("{who} starts and reads its disk");
                if *torn > 0 {
                    let _ = write!(text, "; it cuts off {}", counted(*torn, "torn write"));
                }
                if let Some(place) = damaged {
                    let _ = write!(text, "; {place} is damaged");
                }
                text
            }
            What::Recovered { boot, term, last } => {
                format!("{who} runs again, start {boot}: term {term}, last entry {last}")
            }
            What::Paused { until } if *until == record.time => format!("{who} stands still for some events"),
            What::Paused { until } => format!("{who} stands still until {}", seconds(*until)),
            What::Called { client, key, asks, .. } => format!("client {client} asks: {asks}{}", of_key(key)),
            What::Requested { client, asks } => format!("{who} gets a request of client {client}: {asks}"),
            What::Ended { client, outcome, answer, .. } => match outcome {
                OperationEnd::Ok => format!("client {client} has its answer: {answer}"),
                OperationEnd::Failed => format!("client {client} gives up: {answer} had no effect"),
                OperationEnd::Unknown => format!("client {client} gives up: {answer} may still happen"),
            },
            What::Fault { name, nodes, until, operator } => {
                let kind = if *operator { "operator" } else { "fault" };
                let whom = if nodes.is_empty() { String::new() } else { format!(" at {}", names(nodes)) };
                let end = if *until == record.time {
                    String::new()
                } else {
                    format!(", until {}", seconds(*until))
                };
                format!("{kind}: {name}{whom}{end}")
            }
            What::Note { about: "host", detail } => format!("{who} {}", plain(detail)),
            What::Note { about, detail } if detail.is_empty() => format!("{who}: {about}"),
            What::Note { about, detail } => format!("{who}: {about}: {}", plain(detail)),
            What::Failed { oracle, .. } => format!("the run fails here, by the rule {oracle}"),
        }
    }

    fn phrase(&self, message: u32) -> String {
        self.sent(message).map_or_else(|| "a message".to_owned(), |(_, facts)| facts.phrase())
    }
}

impl Facts {
    /// The message as a noun, with its article.
    #[must_use]
    pub fn phrase(&self) -> String {
        let (term, index) = (self.term.unwrap_or(0), self.index.unwrap_or(0));
        let (entry_term, count) = (self.index_term.unwrap_or(0), self.count.unwrap_or(0));
        let is_yes = self.yes == Some(true);
        match self.name {
            "PreVote" => format!("a pre-vote request (term {term}, last entry {index} of term {entry_term})"),
            "PreVoteAnswer" if is_yes => format!("a pre-vote (term {term})"),
            "PreVoteAnswer" => format!("a refused pre-vote (term {term})"),
            "RequestVote" => {
                format!("a vote request for term {term} (last entry {index} of term {entry_term})")
            }
            "VoteAnswer" if is_yes => format!("a vote for term {term}"),
            "VoteAnswer" => format!("a refusal to vote (term {term})"),
            "Append" if count == 0 => {
                format!("a probe after entry {index} of term {entry_term} (term {term})")
            }
            "Append" => {
                let commit = self.commit.unwrap_or(0);
                format!("{} (term {term}, commit {commit})", entries(index + 1, index + count))
            }
            "AppendAcknowledgement" => format!("an acknowledgement through entry {index} (term {term})"),
            "AppendRejection" => {
                format!("a rejection: entry {index} of term {entry_term} is missing (term {term})")
            }
            "Heartbeat" => format!("a heartbeat (term {term}, commit {})", self.commit.unwrap_or(0)),
            "HeartbeatAnswer" => format!("an answer to a heartbeat (term {term})"),
            "StaleTerm" => format!("the news that the term is {term}"),
            "ReadIndex" => format!("a request for a read index (term {term})"),
            "ReadIndexAnswer" => format!("the read index {index} (term {term})"),
            "Abstention" => {
                format!("the question how long the log is, since its own is damaged (term {term})")
            }
            "AbstentionAnswer" => format!("the end of the log: entry {index} (term {term})"),
            "Forward" => format!("a client's command (term {term})"),
            "ForwardAnswer" if is_yes => format!("the news that a client's command is entry {index}"),
            "ForwardAnswer" => format!("a refused command of a client (term {term})"),
            "SnapshotChunk" => format!("{count} bytes of a snapshot through entry {index} (term {term})"),
            "SnapshotChunkAnswer" if is_yes => format!("an acknowledgement of {count} bytes of a snapshot"),
            "SnapshotChunkAnswer" => "a notice that a snapshot transfer must start over".to_owned(),
            "TimeoutNow" => format!("the request to take over the leadership (term {term})"),
            "NotMember" => format!("the news that it is no member any more, by entry {index}"),
            "FitnessReport" => format!("a report on its fitness to lead (term {term})"),
            "Recall" => format!("a rollback check (term {term})"),
            "RecallAnswer" => format!("an answer to a rollback check (term {term})"),
            "StateDigest" => format!("the digest of its state at entry {index}"),
            "DigestRequest" => String::from("a request to compare the states"),
            "SnapshotRequest" => format!("a request for a snapshot through entry {index} or later"),
            "Quiesce" => format!("a last heartbeat before silence (term {term})"),
            "Wake" => format!("a wake-up call (term {term})"),
            other => self.fields(other),
        }
    }

    /// A message of a subject: its name, and the fields that it has.
    fn fields(&self, name: &str) -> String {
        let numbers = [
            ("term", self.term),
            ("index", self.index),
            ("of term", self.index_term),
            ("count", self.count),
            ("commit", self.commit),
        ];
        let numbers = numbers.iter().filter_map(|(field, number)| Some(format!("{field} {}", (*number)?)));
        let fields: Vec<String> =
            numbers.chain(self.yes.map(|yes| if yes { "yes" } else { "no" }.into())).collect();
        let name = if name.is_empty() { "a datagram" } else { name };
        if fields.is_empty() { name.to_owned() } else { format!("{name} ({})", fields.join(", ")) }
    }
}

impl Loss {
    fn words(self) -> &'static str {
        match self {
            Loss::Link => "the link drops it",
            Loss::Queue => "the queue of the link is full",
            Loss::Partition => "the link is cut",
            Loss::Down => "the receiver is down",
        }
    }
}

fn entries(from: u64, through: u64) -> String {
    if from == through { format!("entry {from}") } else { format!("entries {from} to {through}") }
}

fn of_key(key: &Option<String>) -> String {
    key.as_ref().map_or_else(String::new, |key| format!(" at key {key}"))
}

/// Nodes as a list: `n1, n2 and n4`.
#[doc(hidden)]
pub fn names(nodes: &[u8]) -> String {
    let names: Vec<String> = nodes.iter().map(|node| format!("n{node}")).collect();
    match names.split_last() {
        None => "nobody".to_owned(),
        Some((last, [])) => last.clone(),
        Some((last, first)) => format!("{} and {last}", first.join(", ")),
    }
}

/// `segment-00000000000000000072` as `segment-72`.
fn short(file: &str) -> String {
    match file.rsplit_once('-') {
        Some((name, number)) if number.len() > 1 && number.starts_with('0') => {
            format!("{name}-{}", number.trim_start_matches('0'))
        }
        Some(_) | None => file.to_owned(),
    }
}

#[doc(hidden)]
pub fn seconds(time: u64) -> String {
    format!("{}.{:03} s", time / 1_000_000, time / 1_000 % 1_000)
}
