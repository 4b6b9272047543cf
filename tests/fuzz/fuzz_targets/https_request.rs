//! See [`muster_fuzz::https_request`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| muster_fuzz::https_request(data));
