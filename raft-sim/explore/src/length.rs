//! A test whose name begins with `long_` has a short form, and a full form for `RAFT_TESTS=full`.

/// One of two values, by the form that runs.
pub(crate) fn short_or_full<T>(short: T, full: T) -> T {
    match std::env::var_os("RAFT_TESTS") {
        None => short,
        Some(form) if form == "full" => full,
        Some(form) => panic!("RAFT_TESTS is {form:?}: set it to `full`, or unset it for the short tests"),
    }
}
