//! Fuzz target for requests of agents over HTTPS.

use muster_control::AgentId;
use muster_wazuh::v5::{
    AgentToken, ControlMessage, Download, Encoding, EnrollmentBearer, EnrollmentRequest, EnrollmentToken, parse_events,
    split_events,
};

/// Limit for decompressed bodies in this target, in bytes.
const LIMIT: usize = 64 << 10;

/// Reads a part of a request. The first input byte selects it: a token, a compressed body, a message, or events.
///
/// A compressed body must not become larger than the limit. Events must not become larger than the body.
pub fn https_request(data: &[u8]) {
    let Some((part, rest)) = data.split_first() else { return };
    match part % 4 {
        0 => {
            let Ok(token) = str::from_utf8(rest) else { return };
            let _ = AgentToken::parse(token).map(|token| token.agent());
            let _ = EnrollmentBearer::parse(token).map(|token| token.credential());
            if let Ok(parsed) = token.parse::<EnrollmentToken>() {
                assert_eq!(parsed.to_string().parse(), Ok(parsed), "a token reads as it was written");
            }
        }
        1 => {
            let decoded = Encoding::Zstd.decode(rest.to_vec(), LIMIT).unwrap_or_default();
            assert!(decoded.len() <= LIMIT, "body too large: {} bytes", decoded.len());
        }
        2 => {
            let _ = ControlMessage::parse(rest);
            let _ = Download::parse(rest);
            let _ = EnrollmentRequest::parse(rest, [10, 1, 2, 3].into());
        }
        _ => {
            let events = parse_events(rest, AgentId::new(1)).unwrap_or_default();
            let bytes: usize = events.iter().map(|event| event.location.len() + event.message.len()).sum();
            assert!(bytes <= rest.len(), "{bytes} bytes of events in {} bytes", rest.len());
            let _ = events.iter().map(|event| (event.process_started_at(), event.upgrade_result())).collect::<Vec<_>>();
            let halves = split_events(rest);
            assert!(halves.iter().flatten().all(|half| half.len() <= rest.len()), "a half is larger than the batch");
        }
    }
}
