//! One enrollment connection.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use muster_net::{CertificateFault, ConnectionPermit, is_for_address};
use muster_wazuh::v4::enrollment::{MAX_REQUEST, Rejection};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use super::refusal_log::RefusalLog;
use super::registrar::{Registrar, RegistrationResult};
use crate::v4::config::EnrollmentConfig;

/// A client that closes its side this soon after its request has only finished writing. Agents wait for at least 1 s.
const HALF_CLOSE_WITHIN: Duration = Duration::from_millis(500);

/// Result of an enrollment connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EnrollmentResult {
    /// The agent received its identity.
    Enrolled,
    /// The agent received an error.
    Rejected,
    /// The password is wrong. The agent may not have received the error.
    WrongPassword,
    /// The agent's address has enrolled too many agents. The agent may not have received the error.
    RateLimited,
    /// The client network has sent too many wrong passwords.
    Blocked,
    /// Too many requests are open.
    TooMany,
    /// The TLS handshake failed or took too long.
    NoHandshake,
    /// The TLS handshake failed because of the certificate of the agent.
    Certificate(CertificateFault),
    /// The request line did not end in time.
    NoRequest,
    /// The response could not be written. A new registration is undone.
    Unanswered,
    /// This node is stopping and has not received a request.
    Stopping,
}

impl EnrollmentResult {
    /// Returns the stable label value for metrics.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Enrolled => "enrolled",
            Self::Rejected => "rejected",
            Self::WrongPassword => "wrong_password",
            Self::RateLimited => "rate_limited",
            Self::Blocked => "blocked",
            Self::TooMany => "too_many",
            Self::NoHandshake | Self::Certificate(_) => "no_handshake",
            Self::NoRequest => "no_request",
            Self::Unanswered => "unanswered",
            Self::Stopping => "stopping",
        }
    }
}

/// Handles one connection until it closes. `handshake_by` is the deadline of the TLS handshake.
///
/// The order is: commit, respond, close. An agent that receives a key is registered on a quorum. If the response is
/// lost, the agent is removed, because its name would otherwise be blocked for one hour.
pub(crate) async fn run(
    (stream, slot): (TcpStream, &ConnectionPermit),
    peer: IpAddr,
    handshake_by: Instant,
    acceptor: &TlsAcceptor,
    (registrar, refusal_log): (&Registrar, &RefusalLog),
    config: &EnrollmentConfig,
    stop: &CancellationToken,
) -> EnrollmentResult {
    let within = config.request_within;
    // Before a complete request has arrived, the connection can be closed without loss. After that, the agent gets a
    // response.
    let request = async {
        let accepted = timeout_at(handshake_by, acceptor.accept(stream)).await;
        let mut stream = accepted.map_err(|_| EnrollmentResult::NoHandshake)?.map_err(|error| {
            CertificateFault::of_handshake(&error).map_or(EnrollmentResult::NoHandshake, EnrollmentResult::Certificate)
        })?;
        match timeout(within, read_line(&mut stream)).await {
            Ok(Ok(line)) => Ok((stream, Ok(line))),
            Ok(Err(LineError::TooLong)) => Ok((stream, Err(Rejection::InvalidRequest))),
            Ok(Err(LineError::Broken)) | Err(_) => Err(EnrollmentResult::NoRequest),
        }
    };
    let (mut stream, line) = tokio::select! {
        request = request => match request {
            Ok(request) => request,
            Err(result) => return result,
        },
        () = stop.cancelled() => return EnrollmentResult::Stopping,
        () = slot.displaced() => return EnrollmentResult::TooMany,
    };
    if !slot.authenticate() {
        return EnrollmentResult::TooMany;
    }
    let gave_up = CancellationToken::new();
    let decision = match &line {
        Ok(_) if config.verify_host && !is_certified(&stream, peer) => {
            RegistrationResult::Rejected(Rejection::ForeignCertificate)
        }
        Ok(line) => tokio::select! {
            biased;
            never = watch_agent(&mut stream, &gave_up) => match never {},
            decision = registrar.register(line, peer, gave_up.clone()) => decision,
        },
        Err(rejection) => RegistrationResult::Rejected(rejection.clone()),
    };
    if gave_up.is_cancelled() {
        refusal_log.gave_up(peer, line.as_deref().unwrap_or_default());
    } else if let RegistrationResult::Rejected(rejection) = &decision {
        refusal_log.rejected(peer, line.as_deref().unwrap_or_default(), rejection);
    }
    let response = decision.response();
    let write = async {
        // One write makes one TLS record. Agents parse each record separately.
        stream.write_all(&response).await?;
        stream.flush().await
    };
    let written = !gave_up.is_cancelled() && timeout(within, write).await.is_ok_and(|result| result.is_ok());
    let result = match &decision {
        RegistrationResult::Enrolled { .. } if written => EnrollmentResult::Enrolled,
        // The agent enrolls again with its previous key, or with the approval of an operator.
        RegistrationResult::Enrolled { is_new: false, .. } => EnrollmentResult::Unanswered,
        RegistrationResult::Enrolled { agent, .. } => {
            registrar.undo(*agent);
            EnrollmentResult::Unanswered
        }
        RegistrationResult::Rejected(Rejection::InvalidPassword) => EnrollmentResult::WrongPassword,
        RegistrationResult::Rejected(Rejection::AddressLimit) => EnrollmentResult::RateLimited,
        RegistrationResult::Rejected(_) if written => EnrollmentResult::Rejected,
        RegistrationResult::Rejected(_) => EnrollmentResult::Unanswered,
    };
    // An agent that received a key closes the connection first. After an error it reads until the server closes.
    _ = timeout(within, stream.shutdown()).await;
    result
}

/// Cancels `gave_up` when the agent closes the connection. Writing the response would still succeed then, and the name
/// would stay blocked by an agent without a key.
async fn watch_agent(stream: &mut (impl AsyncRead + Unpin), gave_up: &CancellationToken) -> ! {
    let (began, mut ignored) = (Instant::now(), [0; 256]);
    while stream.read(&mut ignored).await.is_ok_and(|length| length > 0) {}
    if began.elapsed() >= HALF_CLOSE_WITHIN {
        gave_up.cancel();
    }
    std::future::pending().await
}

/// Returns whether the agent's certificate matches the address of the connection. The handshake has already checked the
/// signature.
fn is_certified(stream: &TlsStream<TcpStream>, peer: IpAddr) -> bool {
    let chain = stream.get_ref().1.peer_certificates();
    chain.and_then(<[_]>::first).is_some_and(|certificate| is_for_address(certificate, peer))
}

/// Reason why there is no complete request line.
#[derive(Debug, PartialEq, Eq)]
enum LineError {
    /// The line is longer than [`MAX_REQUEST`].
    TooLong,
    /// The connection ended before the line was complete.
    Broken,
}

impl From<io::Error> for LineError {
    fn from(_: io::Error) -> Self {
        Self::Broken
    }
}

/// Reads until the first line feed.
async fn read_line(stream: &mut (impl AsyncRead + Unpin)) -> Result<Vec<u8>, LineError> {
    let mut line = Vec::with_capacity(512);
    loop {
        let begin = line.len();
        if stream.read_buf(&mut line).await? == 0 {
            return Err(LineError::Broken);
        }
        if line[begin..].contains(&b'\n') {
            return Ok(line);
        }
        if line.len() >= MAX_REQUEST {
            return Err(LineError::TooLong);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_late_close_means_that_the_agent_gave_up() {
        for (waits, has_given_up) in [(Duration::ZERO, false), (Duration::from_secs(1), true)] {
            let ((agent, mut server), gave_up) = (tokio::io::duplex(64), CancellationToken::new());
            let closing = async move {
                tokio::time::sleep(waits).await;
                drop(agent);
            };
            _ = tokio::join!(closing, timeout(Duration::from_secs(2), watch_agent(&mut server, &gave_up)));
            assert_eq!(gave_up.is_cancelled(), has_given_up);
        }
    }

    #[tokio::test]
    async fn request_line_may_arrive_in_pieces() {
        let mut stream = in_pieces(&[b"OSSEC A:'we", b"b-01'", b"\n"]);
        assert_eq!(read_line(&mut stream).await, Ok(b"OSSEC A:'web-01'\n".to_vec()));
    }

    #[tokio::test]
    async fn request_line_without_end_is_truncated() {
        let endless = vec![b'a'; 2 * MAX_REQUEST];
        assert_eq!(read_line(&mut &endless[..]).await, Err(LineError::TooLong));
        assert_eq!(read_line(&mut &b"OSSEC A:'web-01'"[..]).await, Err(LineError::Broken));
    }

    /// Returns a stream that delivers each piece in a separate read.
    fn in_pieces(pieces: &'static [&'static [u8]; 3]) -> impl AsyncRead + Unpin {
        pieces[0].chain(pieces[1]).chain(pieces[2])
    }
}
