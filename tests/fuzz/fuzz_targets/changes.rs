//! See [`muster_fuzz::changes`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| muster_fuzz::changes(data));
