//! The files in `raft-net/tests/released`, for the tests of the library and of the service.

use std::path::{Path, PathBuf};

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../released").join(name)
}

pub fn unpack(archive: &str, into: &Path) {
    let file = std::fs::File::open(path(archive)).unwrap();
    tar::Archive::new(flate2::read::GzDecoder::new(file)).unpack(into).unwrap();
}

pub fn expected(name: &str) -> serde_json::Value {
    serde_json::from_slice(&std::fs::read(path(name)).unwrap()).unwrap()
}
