//! The README's code is code that runs, and the files that documents name are there.

use std::path::{Path, PathBuf};

#[test]
fn the_readme_shows_the_test_of_your_own_state_machine() {
    let readme = include_str!("../../../README.md");
    let test = include_str!("your_state_machine.rs");
    // Without the file's own first lines, which speak of the README.
    let shown = test.split_once("\n\n").map(|(_, code)| code).expect("a header, then the code");
    assert!(readme.contains(shown.trim()), "copy raft-sim/tests/all/your_state_machine.rs into the README");
}

/// The files that the documents name are there: the targets of links, and what the code map names.
#[test]
fn the_documents_name_files_that_exist() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let documents = [
        ("README.md", include_str!("../../../README.md")),
        ("ARCHITECTURE.md", include_str!("../../../ARCHITECTURE.md")),
        ("docs/formats.md", include_str!("../../../docs/formats.md")),
        ("docs/replication.md", include_str!("../../../docs/replication.md")),
        ("docs/decisions.md", include_str!("../../../docs/decisions.md")),
        ("docs/shrinking.md", include_str!("../../../docs/shrinking.md")),
        ("docs/bug-finding.md", include_str!("../../../docs/bug-finding.md")),
        ("docs/fleet.md", include_str!("../../../docs/fleet.md")),
        ("raft-net/README.md", include_str!("../../../raft-net/README.md")),
        ("fuzz/README.md", include_str!("../../../fuzz/README.md")),
    ];
    let mut named = Vec::new();
    for (document, text) in documents {
        let folder = Path::new(document).parent().expect("a file is in a folder");
        let links = text.split("](").skip(1).filter_map(|rest| rest.split_once(')')).map(|(link, _)| link);
        let files = links.filter(|link| !link.contains("://"));
        named.extend(files.map(|link| folder.join(link.split('#').next().unwrap_or(link))));
    }
    let links = named.len();
    let map = include_str!("../../../ARCHITECTURE.md").split_once("## Code map").expect("a code map").1;
    for row in map.lines().filter(|line| line.starts_with("| `")) {
        let cells: Vec<&str> = row.split('|').collect();
        let quoted =
            |cell: &str| -> Vec<String> { cell.split('`').skip(1).step_by(2).map(str::to_owned).collect() };
        let paths = quoted(cells[1]);
        // What is named beside a folder is in it, or in one of the folders of its row.
        for name in quoted(cells[2]).iter().filter(|name| name.ends_with(".rs") || name.ends_with('/')) {
            let place = paths.iter().map(|path| Path::new(path).join(name));
            let found = place.clone().find(|path| root.join(path).exists());
            named.push(found.or_else(|| place.into_iter().next_back()).expect("a row names a path"));
        }
        named.extend(paths.iter().map(PathBuf::from));
    }
    assert!(links > 10 && named.len() - links > 40, "links and the code map name {named:?}");
    for path in &named {
        assert!(root.join(path).exists(), "{} is named and is not there", path.display());
    }
}
