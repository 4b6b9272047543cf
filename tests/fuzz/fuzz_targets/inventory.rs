//! See [`muster_fuzz::inventory`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| muster_fuzz::inventory(data));
