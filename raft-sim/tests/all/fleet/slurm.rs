//! A real Slurm with one node: daemons of its own, in a folder and on ports of its own. They end with it.

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::{Ended, SIMULATOR};

/// How often to look whether something is done, with a pause after each look. Together that is five minutes.
const LOOKS_MAX: u32 = 1_500;
/// The same for jobs that are cancelled at the end: ten seconds.
const LOOKS_AT_END_MAX: u32 = 50;
const PAUSE: Duration = Duration::from_millis(200);

pub(crate) struct Slurm {
    folder: PathBuf,
    daemons: Vec<Child>,
}

impl Slurm {
    /// None if a part of it is not installed.
    pub(crate) fn start(folder: &Path) -> Option<Slurm> {
        let is_installed = |program: &&str| Command::new(program).arg("-V").output().is_ok();
        if !["munged", "slurmctld", "slurmd", "sbatch"].iter().all(is_installed) {
            return None;
        }
        let mut slurm = Slurm { folder: folder.to_owned(), daemons: Vec::new() };
        let place = folder.display();
        fs::write(folder.join("slurm.conf"), configuration(folder)).expect("the folder can be written");
        fs::write(folder.join("cgroup.conf"), "").expect("the folder can be written");
        fs::write(folder.join("munge.key"), [7; 64]).expect("the folder can be written");
        // Other users must not read the key.
        slurm.command("chmod", &["600", "munge.key"]);
        let files = ["key-file", "socket", "pid-file", "log-file", "seed-file"];
        let files = files.map(|name| format!("--{name}={place}/munge.{}", name.trim_end_matches("-file")));
        slurm.daemon("munged", &[&["--foreground".to_owned()], files.as_slice()].concat());
        slurm.wait_until("munged listens", || folder.join("munge.socket").exists());
        slurm.daemon("slurmctld", &["-D".to_owned()]);
        slurm.wait_until("slurmctld answers", || slurm.try_command("sinfo", &[]).code == Some(0));
        slurm.daemon("slurmd", &["-D".to_owned(), "-N".to_owned(), "here".to_owned()]);
        Some(slurm)
    }

    /// Runs a command of Slurm's to its end, and returns what it prints.
    pub(crate) fn command(&self, program: &str, arguments: &[&str]) -> String {
        let ended = self.try_command(program, arguments);
        assert_eq!(ended.code, Some(0), "{program} {arguments:?}: {}{}", ended.out, ended.err);
        ended.out.trim().to_owned()
    }

    /// Returns when no job is left.
    pub(crate) fn wait(&self) {
        self.wait_until("all jobs have ended", || self.command("squeue", &["--noheader"]).is_empty());
    }

    fn try_command(&self, program: &str, arguments: &[&str]) -> Ended {
        Ended::of(self.environment(program).args(arguments))
    }

    fn environment(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.folder);
        command.env("SLURM_CONF", self.folder.join("slurm.conf")).env("RAFT_SIM", SIMULATOR);
        command
    }

    fn daemon(&mut self, program: &str, arguments: &[String]) {
        let mut command = self.environment(program);
        command.args(arguments).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        self.daemons.push(command.spawn().unwrap_or_else(|error| panic!("{program}: {error}")));
    }

    fn wait_until(&self, what: &str, is_done: impl Fn() -> bool) {
        for _ in 0..LOOKS_MAX {
            if is_done() {
                return;
            }
            std::thread::sleep(PAUSE);
        }
        let log = |name: &str| fs::read_to_string(self.folder.join(name)).unwrap_or_default();
        panic!("not within five minutes: {what}\n{}\n{}", log("slurmctld.log"), log("slurmd.log"));
    }
}

impl Drop for Slurm {
    fn drop(&mut self) {
        // Jobs outlive the daemons, and a test that failed may have left some.
        for _ in 0..LOOKS_AT_END_MAX {
            if self.try_command("squeue", &["--noheader"]).out.is_empty() {
                break;
            }
            self.try_command("scancel", &["--partition=all"]);
            std::thread::sleep(PAUSE);
        }
        for daemon in self.daemons.iter_mut().rev() {
            let _ = daemon.kill();
            let _ = daemon.wait();
        }
    }
}

/// No cgroups and no accounting, so that it runs in a container too, and as any user.
fn configuration(folder: &Path) -> String {
    let ports = [0, 1].map(|_| TcpListener::bind("127.0.0.1:0").expect("there is a free port"));
    let ports = ports.each_ref().map(|port| port.local_addr().expect("a listener has an address").port());
    let user = Ended::of(Command::new("id").arg("-un")).out;
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    format!(
        "ClusterName=test\n\
         SlurmctldHost=localhost\n\
         SlurmctldPort={}\n\
         SlurmdPort={}\n\
         SlurmUser={user}\n\
         SlurmdUser={user}\n\
         AuthType=auth/munge\n\
         AuthInfo=socket={folder}/munge.socket\n\
         StateSaveLocation={folder}/state\n\
         SlurmdSpoolDir={folder}/spool\n\
         SlurmctldPidFile={folder}/slurmctld.pid\n\
         SlurmdPidFile={folder}/slurmd.pid\n\
         SlurmctldLogFile={folder}/slurmctld.log\n\
         SlurmdLogFile={folder}/slurmd.log\n\
         ProctrackType=proctrack/linuxproc\n\
         TaskPlugin=task/none\n\
         JobAcctGatherType=jobacct_gather/none\n\
         MpiDefault=none\n\
         SelectType=select/cons_tres\n\
         SelectTypeParameters=CR_Core\n\
         NodeName=here NodeHostname=localhost NodeAddr=127.0.0.1 CPUs={cores} RealMemory=1024\n\
         PartitionName=all Nodes=here Default=YES\n",
        ports[0],
        ports[1],
        user = user.trim(),
        folder = folder.display()
    )
}
