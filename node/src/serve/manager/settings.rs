//! Collects the settings that clients of the Wazuh API read from a manager.

use std::path::Path;

use muster_gateway::v4::GatewayConfig;
use muster_http::{EnrollmentCertificate, LogLevel, ManagerSettings, SecretText};
use muster_net::Reloadable;
use tracing_subscriber::filter::LevelFilter;

use crate::config::{Config, LogFormat};

/// Returns the settings of this node. `agents` has the enrollment password, which can come from a file.
pub(crate) fn of(
    config: &Config,
    agents: &GatewayConfig,
    certificate: Reloadable<Option<EnrollmentCertificate>>,
) -> ManagerSettings {
    let GatewayConfig { enrollment, channel, .. } = agents;
    let password = enrollment.password.as_ref().map(|password| SecretText::from(password.reveal()));
    ManagerSettings {
        channel: channel.listen,
        tcp: channel.tcp,
        udp: channel.udp,
        allow_higher_versions: agents.allow_higher_versions,
        connection_overtake_time: channel.connection_overtake_time,
        disconnection_time: agents.sessions.disconnection_time,
        enrollment: enrollment.listen,
        enrollment_password: password,
        enrollment_certificate: certificate,
        needs_agent_certificate: config.enrollment.agent_ca.is_some(),
        use_source_ip: enrollment.use_source_ip,
        verify_host: enrollment.verify_host,
        force: enrollment.force.clone(),
        has_analysis: agents.events.socket.is_some(),
        has_engine: config.https_agents.as_ref().is_some_and(|https| https.gateway.engine.socket.is_some()),
        tls_files: match &config.api_tls {
            Some(files) => [&files.certificate, &files.key].map(|path| file_name(path)),
            None => ManagerSettings::default().tls_files,
        },
        log_level: log_level(config.log.filter.default_level()),
        logs_json: config.log.format == LogFormat::Json,
    }
}

/// Returns the name of a file. Clients need not know the directories of a node.
fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// Returns the level for most messages.
fn log_level(level: Option<LevelFilter>) -> LogLevel {
    match level {
        Some(LevelFilter::WARN) => LogLevel::Warning,
        Some(LevelFilter::INFO) => LogLevel::Info,
        Some(LevelFilter::DEBUG) => LogLevel::Debug,
        Some(LevelFilter::TRACE) => LogLevel::Debug2,
        _ => LogLevel::Error,
    }
}
