//! See [`muster_fuzz::rbac_db`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| muster_fuzz::rbac_db(data));
