//! Fuzz targets for data that agents, or unauthenticated clients, send to a node.

use std::net::{IpAddr, Ipv4Addr};

use bytes::BytesMut;
use muster_wazuh::v4::enrollment::{EnrollmentRequest, RequestLine, Rules};
use muster_wazuh::v4::envelope::Envelope;
use muster_wazuh::v4::frame;
use muster_wazuh::v4::frame::{LENGTH_BYTES, MAX_FRAME};
use muster_wazuh::v4::{AgentVersion, FromAgent, Keepalive, MAX_PAYLOAD, SecureChannel};

use crate::sealing;
use crate::sealing::CLIENT_KEY;

/// Limit for enrollment responses. Agents do not read longer ones (`docs/internals/agent-protocol.md`, section 1.8).
const MAX_RESPONSE: usize = 2_048;

/// Parses a stream of frames that arrives in pieces. The parser must return the bytes of the stream in order, and use
/// bounded memory.
///
/// The first input byte sets the size of the pieces.
pub fn frame(data: &[u8]) {
    let Some((size, stream)) = data.split_first() else { return };
    let (mut buffer, mut taken) = (BytesMut::new(), 0);
    for piece in stream.chunks(usize::from(*size) + 1) {
        buffer.extend_from_slice(piece);
        loop {
            match frame::take(&mut buffer) {
                Ok(Some(envelope)) => {
                    let begin = taken + LENGTH_BYTES;
                    assert_eq!(
                        stream[begin..begin + envelope.len()],
                        envelope[..],
                        "the frame differs from the stream"
                    );
                    taken = begin + envelope.len();
                }
                Ok(None) => break,
                Err(_) => return,
            }
        }
        assert!(buffer.len() <= LENGTH_BYTES + MAX_FRAME, "buffer too large: {} bytes", buffer.len());
    }
}

/// Decodes a sealed message. The first input byte selects which layers are valid: none, the encryption, also the
/// compression, or everything except the payload.
pub fn payload(data: &[u8]) {
    let Some((depth, rest)) = data.split_first() else { return };
    let envelope = match depth % 4 {
        0 => rest.to_vec(),
        1 => sealing::around_stream(rest),
        2 => sealing::around_inner(rest),
        _ => sealing::around_payload(rest),
    };
    let Ok(Envelope::Sealed(sealed)) = Envelope::parse(&envelope) else { return };
    let opened = SecureChannel::for_key("001", "web-01", CLIENT_KEY).open(&sealed);
    if depth % 4 == 3 && rest.len() <= MAX_PAYLOAD {
        assert_eq!(opened.as_ref().map(|opened| &opened.payload[..]), Ok(rest), "a sealed message can be opened");
    }
    let Ok(opened) = opened else { return };
    assert!(opened.payload.len() <= MAX_PAYLOAD, "payload too long: {} bytes", opened.payload.len());
    match FromAgent::decode(&opened.payload) {
        FromAgent::Event(event) => drop(format!("{event:?}")),
        FromAgent::Keepalive(body) => keepalive(body),
        _ => {}
    }
}

/// Parses the body of a keepalive. Each field must be a part of the body, except for invalid UTF-8.
pub fn keepalive(body: &[u8]) {
    let Ok(keepalive) = Keepalive::parse(body) else {
        assert!(!body.contains(&b'\n'), "only a body without an end of line is rejected");
        return;
    };
    let text = String::from_utf8_lossy(body);
    for field in [&keepalive.version, &keepalive.config_sum, &keepalive.merged_sum, &keepalive.agent_ip] {
        let Some(field) = field else { continue };
        assert!(text.contains(&**field) && !field.contains('\n'), "field {field:?} is not part of one line");
    }
}

/// Parses an enrollment request. The result is an error that agents can read, or a request that stays the same when it
/// is written and parsed again. Invalid UTF-8 is skipped, because its replacement characters may make the line too
/// long.
pub fn enrollment(line: &[u8]) {
    let peer = IpAddr::V4(Ipv4Addr::new(10, 1, 2, 3));
    for password in [None, Some("secret")] {
        let rules = Rules {
            password,
            manager_version: AgentVersion::new(4, 14, 9),
            manager_name: "manager",
            use_source_ip: false,
            allow_higher_versions: false,
        };
        let request = match EnrollmentRequest::parse(line, peer, &rules) {
            Ok(request) => request,
            Err(rejection) => {
                let answer = rejection.response();
                assert!(
                    answer.starts_with(b"ERROR: ") && answer.len() < MAX_RESPONSE,
                    "invalid error response of {} bytes",
                    answer.len()
                );
                assert!(!answer.contains(&b'\n'), "the response has more than one line");
                continue;
            }
        };
        if str::from_utf8(line).is_err() {
            continue;
        }
        let groups = request
            .groups
            .as_ref()
            .map(|groups| groups.iter().map(|group| group.as_str()).collect::<Vec<_>>().join(","));
        let again = RequestLine {
            password,
            name: request.name.as_str(),
            version: request.version.as_deref(),
            groups: groups.as_deref(),
            address: Some(&request.address.to_string()),
            key_hash: request.key_hash.as_deref(),
        };
        let again = again.to_string();
        assert_eq!(EnrollmentRequest::parse(again.as_bytes(), peer, &rules).as_ref(), Ok(&request), "{again}");
    }
}
