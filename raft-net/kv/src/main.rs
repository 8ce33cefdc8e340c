//! `raft-kv`: a key-value store on `raft-net`, to run, kill and measure.
//! Its manual is raft-net/kv/README.md.
//!
//! raft-kv uses the system allocator. mimalloc is about 6 % faster, but it lengthens the first build, and an idle node keeps more than
//! twice the memory after a burst.

mod accept;
mod args;
mod auth;
mod backup;
mod bench;
mod client;
mod command;
mod commands;
mod config;
mod demo;
mod exit;
mod failure;
mod feature_level;
mod files;
mod http;
mod init;
mod level;
mod line;
mod local_user;
mod lock;
mod log;
mod long;
mod membership;
mod memory;
mod monitoring;
mod newcomer;
mod nodes;
mod print;
mod program;
mod recover;
mod replay;
mod report;
mod runtime;
mod serve;
mod service;
mod snapshot;
mod status;
mod store;
mod supervisor;
mod verify;
mod watch;

use std::process::ExitCode;

use clap::Parser;

use args::{Action, Arguments, JournalAction, Output};
use exit::{Exit, Fatal};
use print::{check_said, complain, formatted};

fn main() -> ExitCode {
    let words = args::translated(std::env::args_os().collect());
    let arguments = match Arguments::try_parse_from(&words) {
        Ok(arguments) => arguments,
        Err(error) if error.use_stderr() && args::asks_for_json(&words) => {
            print::choose_json(true);
            return failed(Fatal::new(Exit::Usage, error.to_string().trim_end()));
        }
        Err(error) => error.exit(),
    };
    print::choose_json(arguments.output == Output::Json);
    let runtime = match runtime::for_action(&arguments.action) {
        Ok(runtime) => runtime,
        Err(error) => {
            complain(format!("raft-kv: the runtime can't start: {error}"));
            return Exit::Other.number().into();
        }
    };
    let result = runtime.block_on(run(arguments.action));
    // A read of standard input can't be interrupted, and must not delay the end of the process.
    runtime.shutdown_background();
    log::finish();
    result.and_then(|()| check_said()).map_or_else(failed, |()| ExitCode::SUCCESS)
}

fn failed(Fatal { exit, what }: Fatal) -> ExitCode {
    let json = serde_json::json!({"error": what, "exit_code": exit.number()});
    complain(formatted(&json, format!("raft-kv: {what}")).trim_end());
    exit.number().into()
}

async fn run(action: Action) -> Result<(), Fatal> {
    match action {
        Action::Demo(arguments) => demo::run(arguments).await,
        Action::Serve(arguments) => serve::run(*arguments).await,
        Action::Init(action) => init::run(action),
        Action::Status { links, client } => status::run(client, links).await,
        Action::Recover { directory, yes } => recover::run(&directory, yes),
        Action::Backup(arguments) => backup::taking::run(arguments).await,
        Action::Restore(arguments) => backup::restore(arguments).await,
        Action::Snapshot(client) => snapshot::run(client).await,
        Action::List(arguments) => commands::list(arguments).await,
        Action::Watch(arguments) => watch::run(arguments).await,
        Action::Members(client) => membership::members(client).await,
        Action::Add { url, client } => membership::add(url, false, client).await,
        Action::Replace { url, client } => membership::add(url, true, client).await,
        Action::Remove { id, shut_out, client } => membership::remove(id, shut_out, client).await,
        Action::Transfer { to, client } => membership::transfer(to, client).await,
        Action::Connect { url, client } => membership::connect(url, client).await,
        Action::FeatureLevel { level, client } => feature_level::run(level, client).await,
        Action::Get(arguments) => commands::get(arguments).await,
        Action::Put(arguments) => commands::put(arguments).await,
        Action::Del(arguments) => commands::del(arguments).await,
        Action::Incr(arguments) => commands::incr(arguments).await,
        Action::Journal(JournalAction::Verify { directory }) => verify::run(&directory),
        Action::Replay(arguments) => replay::run(&arguments),
        Action::Bench(arguments) => bench::run(arguments).await,
    }
}
