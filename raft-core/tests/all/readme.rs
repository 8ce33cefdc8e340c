//! The manual's code is code that runs.

#[test]
fn the_manual_shows_the_heart_of_the_example() {
    let page = include_str!("../../../docs/how-to/embedding.md");
    let example = include_str!("../../examples/replica.rs");
    let start =
        example.find("    /// Does everything that the replica asks for").expect("the example has its heart");
    let end = start + example[start..].find("\n    }\n").expect("and it ends") + "\n    }".len();
    let heart: Vec<&str> =
        example[start..end].lines().map(|line| line.strip_prefix("    ").unwrap_or(line)).collect();
    assert!(
        page.contains(&heart.join("\n")),
        "copy drain() of raft-core/examples/replica.rs into docs/how-to/embedding.md"
    );
}
