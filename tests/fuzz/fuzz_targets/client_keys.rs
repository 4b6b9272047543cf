//! See [`muster_fuzz::client_keys`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| muster_fuzz::client_keys(data));
