#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| fuzz_harness::shared_log::run(input));
