//! See [`muster_fuzz::payload`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| muster_fuzz::payload(data));
