//! The files in this folder, for the tests of the library and of the service.

use std::path::{Path, PathBuf};
use std::process::Command;

pub(crate) fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(name)
}

pub(crate) fn unpack(archive: &str, into: &Path) {
    let status = Command::new("tar").arg("-xzf").arg(path(archive)).arg("-C").arg(into).status().unwrap();
    assert!(status.success(), "{archive} can't be unpacked");
}

pub(crate) fn expected(name: &str) -> serde_json::Value {
    serde_json::from_slice(&std::fs::read(path(name)).unwrap()).unwrap()
}
