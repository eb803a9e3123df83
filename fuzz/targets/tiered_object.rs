//! Runs the `tiered_object` harness under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    levada_fuzz_harness::tiered_object(data);
});
