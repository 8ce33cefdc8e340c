//! What a serving process tells the system: its state for systemd, and that its memory must not be dumped.

use std::env;
use std::ffi::OsStr;
use std::io;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use rustix::process::{Resource, Rlimit, setrlimit};

use crate::print::complain;

/// Tells systemd a state of sd_notify(3), if it started this process.
pub(crate) fn tell(state: &str) {
    let Some(socket) = env::var_os("NOTIFY_SOCKET") else { return };
    let send = || {
        let own = UnixDatagram::unbound()?;
        own.set_nonblocking(true)?;
        own.send_to_addr(format!("{state}\n").as_bytes(), &address(&socket)?)
    };
    if let Err(error) = send() {
        tracing::warn!(%error, "systemd can't be told");
    }
}

fn address(socket: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = socket.as_encoded_bytes().strip_prefix(b"@") {
        use std::os::linux::net::SocketAddrExt as _;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(socket)
}

/// A dump of the memory would hold the keys.
pub(crate) fn keep_no_dumps() {
    let kept = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) });
    // That limit does not hold for a dump that is piped to a program.
    #[cfg(target_os = "linux")]
    let kept =
        kept.and(rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable));
    if let Err(error) = kept {
        complain(format!("raft-kv: a crash may leave the keys in a core dump: {error}"));
    }
}
