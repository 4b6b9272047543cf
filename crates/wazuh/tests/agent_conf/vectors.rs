//! Files with the results of Wazuh 4.14.7: `vectors/vectors.json` has one entry for each `vectors/NAME.conf`.

use std::fs;
use std::path::Path;

use muster_wazuh::agent_conf::{AgentConf, Severity, from_upload};
use serde_json::Value;

fn read(name: &str) -> Vec<u8> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/agent_conf").join(name);
    fs::read(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn read_json(name: &str) -> Value {
    serde_json::from_slice(&read(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// Returns the result in the words of the vectors.
fn verify(bytes: &[u8]) -> &'static str {
    match AgentConf::parse(bytes).map(|conf| conf.check().worst()) {
        Err(_) | Ok(Some(Severity::Rejected)) => "refused",
        Ok(Some(Severity::Crash)) => "crash",
        Ok(_) => "ok",
    }
}

fn to_json(bytes: &[u8]) -> Value {
    AgentConf::parse(bytes).expect("a file that agents can parse").to_json().expect("a small file").into()
}

/// Returns the error number of a Wazuh manager for an upload, and `None` if muster accepts it.
fn upload_error(body: &str) -> Option<u16> {
    let upload = from_upload(body).expect("no mixed quotes");
    match verify(upload.text.as_bytes()) {
        "ok" => None,
        "crash" => Some(1115),
        _ if upload.is_xml => Some(1114),
        _ => Some(1113),
    }
}

fn check(vector: &Value, bytes: &[u8]) -> Result<(), String> {
    let parsed = AgentConf::parse(bytes);
    if parsed.is_ok() != (vector["reader"] == "taken") {
        return Err(format!("the parser returns {:?}", parsed.err()));
    }
    let found = verify(bytes);
    let expected = if vector["verify"] == "hangs" { "crash" } else { vector["verify"].as_str().expect("a text") };
    if found != expected {
        return Err(format!("the check returns {found}: {:?}", parsed.map(|conf| conf.check())));
    }
    // The manager has no JSON form for some files before it has written them in its own layout.
    let expected = vector.get("json").or(vector.get("json_after_upload"));
    if let Some(expected) = expected.filter(|expected| to_json(bytes) != **expected) {
        return Err(format!("the JSON form is {}, not {expected}", to_json(bytes)));
    }
    check_upload(vector, expected, std::str::from_utf8(bytes).expect("UTF-8"))
}

fn check_upload(vector: &Value, json: Option<&Value>, body: &str) -> Result<(), String> {
    let (found, text) = (upload_error(body), from_upload(body).expect("no mixed quotes").text);
    if let Some(stored) = vector["upload"]["stored"].as_str() {
        if verify(stored.as_bytes()) != "ok" {
            return Err("the check refuses the text that a manager stores".to_owned());
        }
        let expected = json.cloned().unwrap_or_else(|| to_json(stored.as_bytes()));
        let same = vector.get("json_left_out").is_some() || to_json(text.as_bytes()) == expected;
        return if found.is_none() && same {
            Ok(())
        } else {
            Err(format!("the upload returns {found:?} and stores {text}"))
        };
    }
    // muster accepts uploads that agents can read. The manager refuses some of them, because they are not XML.
    let expected = match &vector["upload"]["error"] {
        _ if vector["verify"] == "ok" => None,
        Value::Number(number) => number.as_u64().and_then(|number| u16::try_from(number).ok()),
        // The manager does not answer.
        _ => Some(1115),
    };
    if found != expected {
        return Err(format!("the upload returns {found:?}, not {expected:?}"));
    }
    if found.is_none() && text != body { Err(format!("the upload stores {text}")) } else { Ok(()) }
}

#[test]
fn all_vectors_have_the_result_of_wazuh() {
    let vectors = read_json("vectors/vectors.json");
    let vectors = vectors.as_object().expect("an object");
    assert_eq!(vectors.len(), 75);
    let failures: Vec<String> = vectors
        .iter()
        .filter_map(|(name, vector)| {
            let result = check(vector, &read(&format!("vectors/{name}.conf")));
            result.err().map(|reason| format!("{name}.conf: {reason}"))
        })
        .collect();
    assert!(failures.is_empty(), "{} vectors fail:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn typical_files_convert_to_the_json_of_wazuh() {
    for name in ["usual", "eventchannel"] {
        let body = String::from_utf8(read(&format!("cases/{name}.conf"))).expect("UTF-8");
        let upload = from_upload(&body).expect("no mixed quotes");
        assert_eq!((upload.text.as_str(), upload_error(&body)), (body.as_str(), None), "{name}");
        assert_eq!(to_json(body.as_bytes()), read_json(&format!("cases/{name}.json")), "{name}");
    }
}

#[test]
fn agents_receive_ampersands_as_they_are() {
    let body = String::from_utf8(read("cases/ampersand-upload.conf")).expect("UTF-8");
    let upload = from_upload(&body).expect("no mixed quotes");
    assert_eq!(upload.text, body.replace("2>&amp;1", "2>&1"));
    assert_eq!(verify(upload.text.as_bytes()), "ok");
    let stored = read("cases/ampersand-stored.conf");
    assert_eq!(verify(&stored), "ok");
    assert_eq!(from_upload(str::from_utf8(&stored).expect("UTF-8")).expect("no mixed quotes").text.as_bytes(), stored);
}

#[test]
fn encodings_and_line_ends_do_not_change_the_result() {
    let text = "<agent_config>\n  <labels>\n    <label key=\"ort\">Köln</label>\n  </labels>\n</agent_config>\n";
    let latin_1: Vec<u8> = text.chars().map(|character| u8::try_from(character).expect("Latin-1")).collect();
    for bytes in [format!("\u{feff}{text}").into_bytes(), text.replace('\n', "\r\n").into_bytes(), latin_1] {
        assert_eq!(to_json(&bytes), to_json(text.as_bytes()));
        assert_eq!(verify(&bytes), "ok");
    }
}
