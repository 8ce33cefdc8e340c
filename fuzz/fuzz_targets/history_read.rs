#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| fuzz::history_read::run(input));
