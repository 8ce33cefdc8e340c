//! Disks of a limited size, in a mount namespace of the test's own. The kernel unmounts them when the last process of the test has ended.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, thread};

use tempfile::TempDir;

/// The process in the namespace has its folder in this variable.
const FOLDER: &str = "RAFT_TEST_MOUNTS";
/// The size of a disk that is not meant to fill. A tmpfs takes memory only for what it holds.
const LARGE_BYTES: u64 = 3 << 30;
const PAGE: usize = 4_096;

/// Returns a folder for mounts if the test is to run in this process. Otherwise the test has passed in a child, or is skipped.
pub(super) fn enter_namespace() -> Option<PathBuf> {
    if let Some(folder) = env::var_os(FOLDER).map(PathBuf::from) {
        fs::write(folder.join("entered"), "").unwrap();
        return Some(folder);
    }
    let folder = TempDir::new().unwrap();
    let may_mount = |flags: &&str| {
        let mut probe = Command::new("unshare");
        probe.args([flags, "mount", "-t", "tmpfs", "tmpfs"]).arg(folder.path());
        probe.output().is_ok_and(|output| output.status.success())
    };
    let Some(flags) = ["-m", "-Urm"].into_iter().find(may_mount) else {
        // The test runner does not capture a direct write, so this shows although the test passes.
        let _ =
            writeln!(io::stderr(), "SKIPPED: recovery on full disks: this user may not mount a small disk");
        return None;
    };
    let mut command = Command::new("unshare");
    command.arg(flags).arg(env::current_exe().unwrap()).env(FOLDER, folder.path());
    command.args([thread::current().name().unwrap(), "--exact", "--include-ignored", "--nocapture"]);
    let status = if env::args().any(|argument| argument == "--nocapture") {
        command.status().unwrap()
    } else {
        let output = command.output().unwrap();
        println!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        output.status
    };
    assert!(status.success(), "the test has failed in its namespace; see above");
    assert!(folder.path().join("entered").exists(), "the child has run no test");
    None
}

pub(super) struct Disk(PathBuf);

impl Disk {
    pub(super) fn mount(path: &Path) -> Disk {
        fs::create_dir(path).unwrap();
        run(Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={LARGE_BYTES}"), "tmpfs"])
            .arg(path));
        Disk(path.into())
    }

    pub(super) fn free_bytes(&self) -> u64 {
        self.space().1
    }

    pub(super) fn used_bytes(&self) -> u64 {
        let (size, free) = self.space();
        size - free
    }

    /// Leaves at most this much free space. The disk shrinks first, so that the ballast takes little memory.
    pub(super) fn fill(&self, left: u64) {
        self.resize(self.used_bytes() + left + (32 << 20));
        self.add_ballast(left);
    }

    pub(super) fn add_ballast(&self, left: u64) {
        let mut ballast = File::options().create(true).append(true).open(self.0.join("ballast")).unwrap();
        for _ in 0..self.free_bytes().saturating_sub(left).div_ceil(PAGE as u64) {
            match ballast.write_all(&[1; PAGE]) {
                // The node has taken the rest meanwhile.
                Err(error) if error.kind() == ErrorKind::StorageFull => return,
                result => result.unwrap(),
            }
        }
    }

    pub(super) fn delete_ballast(&self) {
        fs::remove_file(self.0.join("ballast")).unwrap();
    }

    pub(super) fn enlarge(&self) {
        self.resize(LARGE_BYTES);
    }

    fn resize(&self, bytes: u64) {
        // In a user namespace, the kernel refuses the owner that `mount` would copy from the present options.
        let options = ["--options-mode", "ignore", "-o", &format!("remount,size={bytes}")];
        run(Command::new("mount").args(options).arg(&self.0));
    }

    /// Returns the size and the free space, in bytes.
    fn space(&self) -> (u64, u64) {
        let text = run(Command::new("stat").args(["-f", "-c", "%S %b %a"]).arg(&self.0));
        let numbers: Vec<u64> = text.split_whitespace().map(|number| number.parse().unwrap()).collect();
        (numbers[0] * numbers[1], numbers[0] * numbers[2])
    }
}

fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}
