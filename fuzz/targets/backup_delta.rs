//! Runs the `backup_delta` harness under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    levada_fuzz_harness::backup_delta(data);
});
