//! See [`muster_fuzz::global_db`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| muster_fuzz::global_db(data));
