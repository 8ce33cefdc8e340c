//! The listings of `docs/learn/tutorial.md`, and its four nodes. `docs/tutorial/tickets/` is the reader's crate at
//! the end of the page, and `docs/tutorial/first/src/hall.rs` is its `src/hall.rs` before the fix. raft-sim's
//! tests run its simulated test, and `.ci/tutorial` follows the page with cargo.

const PAGE: &str = include_str!("../../../docs/learn/tutorial.md");
const FIRST_HALL: &str = include_str!("../../../docs/tutorial/first/src/hall.rs");

/// The reader's program, with the `println!` of this module.
#[allow(dead_code, reason = "`main` has fixed ports, so the test calls `run`")]
mod program {
    use std::cell::RefCell;

    thread_local! {
        static PRINTED: RefCell<String> = const { RefCell::new(String::new()) };
    }

    macro_rules! println {
        ($($arguments:tt)*) => {{
            let line = format!($($arguments)*) + "\n";
            PRINTED.with_borrow_mut(|printed| printed.push_str(&line));
        }};
    }

    include!("../../../docs/tutorial/tickets/src/main.rs");

    #[tokio::test(flavor = "multi_thread")]
    async fn four_nodes_print_what_the_page_shows() {
        let root = tempfile::tempdir().unwrap();
        run(root.path(), raft_net_support::nodes::free_addresses(4).try_into().unwrap()).await.unwrap();
        assert_eq!(PRINTED.take(), super::listing("**Output of `cargo run`**"));
    }
}

#[test]
fn the_listings_are_the_code_that_is_tested() {
    let files = [
        ("src/lib.rs", include_str!("../../../docs/tutorial/tickets/src/lib.rs")),
        ("src/hall.rs", FIRST_HALL),
        ("tests/simulated.rs", include_str!("../../../docs/tutorial/tickets/tests/simulated.rs")),
        ("src/main.rs", include_str!("../../../docs/tutorial/tickets/src/main.rs")),
    ];
    for (file, code) in files {
        assert_eq!(listing(&format!("**`{file}`**")), code, "the listing of {file}");
    }
    assert_eq!(PAGE.matches("```rust").count(), files.len(), "the page has Rust that is not tested");
}

#[test]
fn the_fix_makes_the_fixed_hall_of_the_first_one() {
    let side = |left_out: char| -> String {
        let lines = listing("**The fix, in `src/hall.rs`**").split_inclusive('\n');
        lines.filter(|line| !line.starts_with(left_out)).map(|line| &line[1..]).collect()
    };
    assert_eq!(
        FIRST_HALL.replace(&side('+'), &side('-')),
        include_str!("../../../docs/tutorial/tickets/src/hall.rs")
    );
}

/// The code block that follows a line of the page.
fn listing(label: &str) -> &'static str {
    let rest =
        PAGE.split_once(&format!("\n{label}\n\n```")).unwrap_or_else(|| panic!("no listing {label}")).1;
    rest.split_once('\n').unwrap().1.split_once("```").unwrap().0
}
