//! Vectors of enrollment: request lines and their responses.

use serde_json::Value;

use super::{optional, section, text, vectors};
use crate::v4::enrollment::{EnrollmentRequest, EnrollmentResponse, RequestLine, Rules};

fn parse(vector: &Value) -> Result<EnrollmentRequest, String> {
    let rules = Rules {
        password: optional(vector, "configured_password"),
        manager_version: text(vector, "manager_version").parse().unwrap(),
        manager_name: "the-manager",
        use_source_ip: vector["use_source_ip"].as_bool().unwrap(),
        allow_higher_versions: vector["allow_higher_versions"].as_bool().unwrap(),
    };
    let peer = text(vector, "peer_ip").parse().unwrap();
    EnrollmentRequest::parse(text(vector, "request_line").as_bytes(), peer, &rules)
        .map_err(|rejection| String::from_utf8(rejection.response()).unwrap())
}

#[test]
fn request_lines_are_accepted_or_refused_as_in_wazuh() {
    for vector in section("enrollment") {
        let name = text(&vector, "id");
        let request = parse(&vector);
        assert_eq!(request.is_ok(), vector["accepted"].as_bool().unwrap(), "{name}: {request:?}");
        match request {
            Err(response) => assert_eq!(response, text(&vector, "error_response"), "{name}"),
            Ok(request) => {
                let expected = &vector["parsed"];
                let groups =
                    request.groups.map(|groups| groups.iter().map(ToString::to_string).collect::<Vec<_>>().join(","));
                assert_eq!(request.name.as_str(), text(expected, "name"), "{name}");
                assert_eq!(groups.as_deref(), optional(expected, "groups"), "{name}");
                assert_eq!(request.address.to_string(), text(expected, "ip"), "{name}");
                assert_eq!(request.key_hash.as_deref(), optional(expected, "key_hash"), "{name}");
            }
        }
    }
}

#[test]
fn documented_enrollment_matches_byte_for_byte() {
    let session = vectors()["session"].clone();
    let line = RequestLine { name: "web-01", version: Some("v4.14.9"), ..RequestLine::default() };
    assert_eq!(line.to_string(), text(&session["steps"][0], "text"));
    let response = text(&session["steps"][1], "text");
    match EnrollmentResponse::parse(response.as_bytes()) {
        Ok(Some(EnrollmentResponse::Enrolled(identity))) => {
            assert_eq!(EnrollmentResponse::enrolled(&identity), response.as_bytes())
        }
        other => panic!("{other:?}"),
    }
}
