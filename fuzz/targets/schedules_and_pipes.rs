//! Runs the `schedules_and_pipes` harness under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    levada_fuzz_harness::schedules_and_pipes(data);
});
