//! Runs the `patterns` harness under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    levada_fuzz_harness::patterns(data);
});
