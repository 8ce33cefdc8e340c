//! The manual's code is code that runs.

#[test]
fn the_manual_shows_the_event_loop_of_the_example() {
    let page = include_str!("../../../docs/how-to/embedding.md");
    let example = include_str!("../../examples/replica.rs");
    let unindented = |text: &str| text.lines().map(str::trim_start).collect::<Vec<_>>().join("\n");
    let listing = page.split("```rust\n").nth(1).and_then(|rest| rest.split_once("```")).unwrap().0;
    assert!(
        listing.contains("poll_action") && unindented(example).contains(&unindented(listing)),
        "copy the start of drain() in raft-core/examples/replica.rs into docs/how-to/embedding.md"
    );
}
