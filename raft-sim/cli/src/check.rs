//! `check`: decides whether a recorded history is linearizable.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use clap::Args;
use raft_check::{HistoryFile, HistoryModel, Report};
use raft_sim_inspect::page;
use raft_sim_oracles::failure::FailureKind;

use super::layout::with_spinner;
use super::output::{Output, check_distinct};
use super::{out, parse_duration};

/// A recorded history, and its model.
#[derive(Args, Clone, Debug)]
pub(crate) struct CheckArguments {
    /// The history: Jepsen's history.edn, history.txt or jepsen.log, or what `replay --history` wrote. It may be compressed
    /// with gzip
    file: PathBuf,
    /// The data model. kv: strings by key, each initially empty; kv-nopart: the same, but all keys are checked as one
    /// object; etcd or register: registers with :read, :write and :cas, initially nil; mutex: a lock; multi-register:
    /// transactions on registers
    #[arg(long, value_name = "kv|kv-nopart|etcd|mutex|multi-register")]
    model: HistoryModel,
    /// Give up after this time, with exit code 9
    #[arg(long = "for", value_parser = parse_duration, value_name = "TIME", default_value = "10m")]
    time: Duration,
    /// Write a page that shows the operations; it opens in any browser, without a network
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
}

pub(crate) fn main(arguments: &CheckArguments) -> Result<u8, String> {
    let CheckArguments { file, model, time, html } = arguments;
    check_distinct([Some(&**file), html.as_deref()])?;
    let html = html.as_deref().map(Output::at).transpose()?;
    let history = Arc::new(HistoryFile::read(file, *model).map_err(|error| error.to_string())?);
    if let (all, 0) = history.operations() {
        return Err(format!(
            "{}: none of {all} operations was answered, so there is nothing to check; is this the format of --model?",
            file.display(),
        ));
    }
    let report = check_in_time(Arc::clone(&history), *time)?;
    if let Some(html) = html {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        html.write(&page::of_history_file(&name, &history, &report))?;
    }
    out!("{report}");
    Ok(report.verdict.exit_code())
}

/// Checks a history, and shows that it goes on. If the time is up, the program ends as undecided.
#[allow(clippy::disallowed_methods, reason = "the check has one thread; this one only waits for it")]
fn check_in_time(history: Arc<HistoryFile>, time: Duration) -> Result<Report, String> {
    let message = format!("checks {} operations", history.operations().0);
    let (done, result) = channel();
    std::thread::spawn(move || done.send(history.check()));
    match with_spinner(&message, |_| result.recv_timeout(time)) {
        Ok(report) => Ok(report),
        Err(RecvTimeoutError::Timeout) => {
            out!(
                "UNDECIDED after {} s; give it more time with --for, or record unique values",
                time.as_secs()
            );
            std::process::exit(FailureKind::Undecided.exit_code().into());
        }
        Err(RecvTimeoutError::Disconnected) => {
            Err("the checker panicked: please report this history".to_owned())
        }
    }
}
