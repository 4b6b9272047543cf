//! Tests of the enrollment connection: one request, one response, close (`docs/internals/agent-protocol.md`, section 1.2).

use muster_wazuh::v4::enrollment::EnrollmentResponse;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::rustls::version::{TLS12, TLS13};

use crate::support::v4::{Site, records};
use crate::support::{TIMEOUT, until};

fn ended(result: &str) -> String {
    format!("muster_enrollments_total{{result=\"{result}\"}}")
}

/// Waits until the node closes the connection without a response.
async fn expect_close(mut stream: TcpStream) {
    let mut rest = Vec::new();
    _ = timeout(TIMEOUT, stream.read_to_end(&mut rest)).await.expect("the connection is closed");
    assert_eq!(rest, b"");
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_1_response_is_one_tls_record_followed_by_a_close() {
    let site = Site::start_with(1, 1, |config| config.enrollment.force.enabled = false).await;
    let address = site.gateway(1).enrollment_address();
    for (number, version) in [&TLS12, &TLS13].into_iter().enumerate() {
        let client = site.tls.client_as(&[version], None);
        let longest = format!("{:x<127}{number}", "web-");
        let enrolled = records(address, client.clone(), &format!("OSSEC A:'{longest}'\n")).await.unwrap();
        assert_eq!(enrolled.len(), 1, "{enrolled:?}");
        assert!(
            matches!(EnrollmentResponse::parse(&enrolled[0]), Ok(Some(EnrollmentResponse::Enrolled(_)))),
            "{enrolled:?}"
        );
        // Such an agent reads until the node closes the connection, or for one minute.
        for line in [format!("OSSEC A:'{longest}'\n"), format!("OSSEC A:'{}'\n", "x".repeat(60_000)), "HELLO\n".into()]
        {
            let refused = records(address, client.clone(), &line).await.unwrap();
            assert_eq!(refused.len(), 1, "{refused:?}");
            assert!(
                matches!(EnrollmentResponse::parse(&refused[0]), Ok(Some(EnrollmentResponse::Refused(_)))),
                "{refused:?}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_above_the_limits_are_closed_at_once() {
    for (max_in_flight, max_per_peer) in [(2, 2), (100, 2)] {
        let site = Site::start_with(1, 1, |config| {
            config.enrollment.max_in_flight = max_in_flight;
            config.enrollment.max_per_peer = max_per_peer;
        })
        .await;
        let connect = || TcpStream::connect(site.gateway(1).enrollment_address());
        let held = [connect().await.unwrap(), connect().await.unwrap()];
        until("both requests are in flight", || async {
            (site.count(1, "muster_enrollments_in_flight") == 2).then_some(())
        })
        .await;
        expect_close(connect().await.unwrap()).await;
        site.until_count(&ended("too_many"), 1).await;
        drop(held);
        until("no request is in flight", || async {
            (site.count(1, "muster_enrollments_in_flight") == 0).then_some(())
        })
        .await;
        site.enroll("web-01").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_passwords_block_the_address() {
    let site = Site::start_with(1, 1, |config| {
        config.enrollment.password = Some("open sesame".parse().unwrap());
        config.enrollment.failed_passwords = 3;
        config.enrollment.password_block = std::time::Duration::from_secs(3600);
    })
    .await;
    for guess in 1..=3 {
        let response = site.request(1, &format!("OSSEC PASS: guess-{guess} OSSEC A:'web-01'\n")).await;
        assert_eq!(response, Some(EnrollmentResponse::Refused("Invalid password. Unable to add agent".into())));
        site.until_count(&ended("wrong_password"), guess).await;
    }
    // The client could not learn that the next password is correct.
    until("no request is in flight", || async { (site.count(1, "muster_enrollments_in_flight") == 0).then_some(()) })
        .await;
    expect_close(TcpStream::connect(site.gateway(1).enrollment_address()).await.unwrap()).await;
    site.until_count(&ended("blocked"), 1).await;
}
