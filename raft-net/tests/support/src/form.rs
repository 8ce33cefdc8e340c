//! A test with `long_` in its name has a short form, and a full form that `RAFT_TESTS=full` selects.

/// Whether long tests run in their full form.
pub fn is_full() -> bool {
    match std::env::var_os("RAFT_TESTS") {
        None => false,
        Some(form) if form.is_empty() => false,
        Some(form) if form == "full" => true,
        Some(form) => panic!("RAFT_TESTS is {form:?}: set it to \"full\", or unset it for the short forms"),
    }
}

/// The first value in the short form, the second in the full form.
pub fn short_or_full<T>(short: T, full: T) -> T {
    if is_full() { full } else { short }
}
