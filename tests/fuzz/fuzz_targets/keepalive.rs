//! See [`muster_fuzz::keepalive`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| muster_fuzz::keepalive(data));
