//! Runs the `s3` harness under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    levada_fuzz_harness::s3(data);
});
