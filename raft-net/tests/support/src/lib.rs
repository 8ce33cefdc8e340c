//! What the tests of the library and the tests of the service share.

pub(crate) mod form;
pub(crate) mod ports;
