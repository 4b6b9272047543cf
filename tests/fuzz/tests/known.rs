//! Runs all fuzz targets with known inputs.

use std::fs;
use std::path::Path;

use muster_cli::import::{try_global_db, try_rbac_db};
use muster_fuzz::{TARGETS, Tally, count_changes, kinds_without_template};
use muster_wazuh::agent_conf::AgentConf;

#[test]
fn known_inputs_violate_no_invariant() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    for (name, target) in TARGETS {
        let mut tried = 0;
        for directory in ["corpus", "regressions"] {
            let Ok(inputs) = fs::read_dir(root.join(directory).join(name)) else { continue };
            for input in inputs {
                let path = input.unwrap().path();
                println!("{}", path.display());
                target(&fs::read(&path).unwrap());
                tried += 1;
            }
        }
        assert!(tried > 0, "no inputs for {name}");
    }
}

#[test]
fn valid_seeds_are_parsed_completely() {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus");
    assert!(try_global_db(&corpus.join("global_db/small")).unwrap() > 0);
    assert_eq!(try_rbac_db(&corpus.join("rbac_db/small")).unwrap(), 1);
    let conf = AgentConf::parse(&fs::read(corpus.join("agent_conf/blocks")).unwrap()).unwrap();
    assert!(conf.check().accepted(), "{:?}", conf.check());
}

#[test]
#[ignore = "slow"]
fn every_kind_of_change_is_generated_and_accepted() {
    assert_eq!(kinds_without_template(), [0_u64; 0], "these variants of Change need a golden line");
    let mut tally = Tally::default();
    for history in 0..500_u32 {
        let input: Vec<u8> = (history * 200..).take(200).flat_map(u32::to_le_bytes).collect();
        count_changes(&input, &mut tally);
        if tally.never_accepted().is_empty() {
            break;
        }
    }
    assert_eq!(tally.never_accepted(), [""; 0], "point these changes to the state in src/changes/references.rs");
    println!("{} % were accepted: {tally:?}", tally.accepted_percent());
    assert!(tally.accepted_percent() > 60, "most changes must reach the transitions");
}
