//! Further counts, since [`Effect`](super::Effect) is frozen. They are public only for the command line, and are no part of the API.

macro_rules! tallies {
    ($($variant:ident $name:literal),* $(,)?) => {
        /// Something that happened in a run, and is no [`Effect`](super::Effect).
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        #[allow(missing_docs)] // The names in reports say it.
        pub enum Tally { $($variant),* }

        /// The tallies in order, by their names in reports.
        pub const TALLIES: &[(Tally, &str)] = &[$((Tally::$variant, $name)),*];
    };
}

// Each one has a row in `cli/floors/wider.rs`.
tallies! {
    FarLinks "runs with far nodes",
}
