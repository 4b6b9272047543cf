//! See [`muster_fuzz::agent_conf`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| muster_fuzz::agent_conf(data));
