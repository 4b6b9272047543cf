//! Any input has a result in a time that is linear in its size.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use muster_wazuh::agent_conf::{
    AgentConf, Cause, MAX_ELEMENTS, MAX_FINDINGS, MAX_LEVELS, MAX_SIZE, Severity, from_upload,
};
use proptest::prelude::*;

/// Parts of files, so that random inputs reach the checks behind the parser.
const PARTS: [&str; 40] = [
    "<agent_config>",
    "</agent_config>",
    "<localfile>",
    "</localfile>",
    "<label key=\"_a\">",
    "</label>",
    "<wodle",
    " name=\"command\"",
    ">",
    "/>",
    "</wodle>",
    "<",
    "</",
    "\\",
    "\\<",
    "\\>",
    "&",
    "&amp;",
    "&#60;",
    "&quot;",
    "\"",
    "'",
    " ",
    "\n",
    "<!--",
    "-->",
    "<!",
    "!>",
    "<![CDATA[",
    "]]>",
    "<query>",
    "</query>",
    "<syscheck>",
    "</syscheck>",
    "<directories a='b'>/a,/b",
    "</directories>",
    "var",
    "\0",
    "é",
    "=",
];

/// Calls every function of the crate. None of them may panic.
fn run(bytes: &[u8]) {
    if let Ok(conf) = AgentConf::parse(bytes) {
        let findings = conf.check();
        assert!(findings.list().len() <= MAX_FINDINGS * Severity::ALL.len());
        findings.list().iter().for_each(|finding| assert!(finding.to_string().len() < 2_000, "{finding}"));
        let _ = conf.to_json();
    }
    if let Ok(body) = std::str::from_utf8(bytes)
        && let Ok(upload) = from_upload(body)
    {
        assert_eq!(upload.text.matches('\n').count(), body.matches('\n').count());
        let _ = AgentConf::parse(upload.text.as_bytes());
    }
}

fn vectors() -> Vec<Vec<u8>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/agent_conf/vectors");
    let files = fs::read_dir(folder).expect("the vectors").map(|file| file.expect("a file").path());
    files
        .filter(|path| path.extension().is_some_and(|kind| kind == "conf"))
        .map(|path| fs::read(path).expect("a file"))
        .collect()
}

#[test]
#[ignore = "slow"]
fn no_part_of_a_vector_causes_a_panic() {
    for vector in vectors().into_iter().filter(|vector| vector.len() < 1_000) {
        for at in 0..vector.len() {
            run(&vector[..at]);
            run(&vector[at..]);
            run(&[&vector[..at], &vector[at + 1..]].concat());
            for byte in [b'<', b'"', b'\\', 0xff] {
                let mut changed = vector.clone();
                changed[at] = byte;
                run(&changed);
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn random_parts_cause_no_panic(parts in proptest::collection::vec(proptest::sample::select(&PARTS[..]), 0..40)) {
        run(parts.concat().as_bytes());
    }

    #[test]
    fn random_bytes_cause_no_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        run(&bytes);
    }
}

/// Returns `text` as often as it fits into `size` bytes, between a start and an end.
fn repeated(size: usize, start: &str, text: &str, end: &str) -> Vec<u8> {
    [start, &text.repeat(size / text.len()), end].concat().into_bytes()
}

#[test]
fn the_time_is_linear_in_the_size() {
    // A quadratic step would need minutes for these sizes.
    const SIZE: usize = 500_000;
    const MOST: Duration = Duration::from_secs(10);
    let option = |option: &str| format!("<agent_config><localfile>{option}</localfile></agent_config>");
    let ignore = |pattern: &str| option(&format!("<ignore>{}</ignore>", pattern.repeat(20_000 / pattern.len())));
    let attributes: String = (0..49).map(|number| format!(" a{number}=\"{}\"", "x".repeat(400))).collect();
    let paths = format!("<syscheck><directories{attributes}>{}</directories></syscheck>", ",".repeat(20_000));
    let cases = [
        ("", "<a>", ""),
        ("", "</a>", ""),
        ("", "<", ""),
        ("", "<!", ""),
        ("", "<!-->", ""),
        ("", "<![CDATA[-->", ""),
        ("", "\\", ""),
        ("", "&", ""),
        ("", "&#x20", ""),
        ("<a ", "b", ""),
        ("<a ", "b='' ", ">"),
        ("<a b='", "&quot;", "'/>"),
        ("", "<agent_config name='a'/>", ""),
        ("<agent_config>", "<syscheck><aaaaaaaa>1</aaaaaaaa></syscheck>", "</agent_config>"),
        ("<agent_config><syscheck>", "<frequenzy>1</frequenzy>", "</syscheck></agent_config>"),
        ("<agent_config><syscheck>", "<whodata><audit_key>a,,,,,,</audit_key></whodata>", "</syscheck></agent_config>"),
        ("<agent_config>", &paths, "</agent_config>"),
        ("", &ignore("("), ""),
        ("", &ignore("[a"), ""),
        ("", &ignore("[[:a"), ""),
        ("", &ignore("\\Q"), ""),
        ("", &ignore("a{1,"), ""),
        ("", &ignore("(?'a'b)"), ""),
        ("", &option(&format!("<query>{}</query>", "\\<a".repeat(6_000))), ""),
    ];
    for (start, text, end) in cases {
        let start_time = Instant::now();
        run(&repeated(SIZE, start, text, end));
        let taken = start_time.elapsed();
        assert!(taken < MOST, "{start}{text:.60}{end}: {taken:?}");
    }
}

#[test]
fn files_above_a_limit_are_refused() {
    let cause = |bytes: &[u8]| AgentConf::parse(bytes).map(drop).map_err(|error| error.cause);
    assert_eq!(cause(&vec![b' '; MAX_SIZE]), Ok(()));
    assert_eq!(cause(&vec![b' '; MAX_SIZE + 1]), Err(Cause::FileTooLarge));
    assert_eq!(cause("<a/>".repeat(MAX_ELEMENTS).as_bytes()), Ok(()));
    assert_eq!(cause("<a/>".repeat(MAX_ELEMENTS + 1).as_bytes()), Err(Cause::TooManyElements));
    let nested = |levels: usize| ["<a>".repeat(levels), "</a>".repeat(levels)].concat();
    assert_eq!(cause(nested(MAX_LEVELS).as_bytes()), Ok(()));
    assert_eq!(cause(nested(MAX_LEVELS + 1).as_bytes()), Err(Cause::TooManyLevels("a".to_owned())));
}

#[test]
fn deeply_nested_elements_convert_to_json() {
    let levels = MAX_LEVELS - 2;
    let option = ["<a>".repeat(levels), "1".to_owned(), "</a>".repeat(levels)].concat();
    let conf = format!("<agent_config><syscheck>{option}</syscheck></agent_config>");
    let conf = AgentConf::parse(conf.as_bytes()).expect("1,024 levels");
    let json = conf.to_json().expect("a small file");
    assert_eq!(serde_json::Value::from(json).to_string().matches("\"a\"").count(), levels);
}
