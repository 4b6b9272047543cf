//! Collects the settings that clients of the Wazuh API read from a manager.

use std::path::Path;

use muster_gateway::v4::EnrollmentConfig;
use muster_http::{EnrollmentCertificate, LogLevel, ManagerSettings};
use muster_net::Reloadable;
use tracing_subscriber::filter::LevelFilter;

use crate::config::{Config, LogFormat};

/// Returns the settings of this node. `enrollment` has the password, which can come from a file.
pub(crate) fn of(
    config: &Config,
    enrollment: &EnrollmentConfig,
    certificate: Reloadable<Option<EnrollmentCertificate>>,
) -> ManagerSettings {
    let Config { agents, channel, .. } = config;
    let password = enrollment.password.as_ref().map(|password| password.reveal().into());
    ManagerSettings {
        channel: channel.listen,
        floating_addresses: config.floating.addresses.clone(),
        tcp: channel.has_tcp(),
        udp: channel.has_udp(),
        allow_higher_versions: agents.allow_higher_versions,
        connection_overtake_time: channel.connection_overtake_time,
        disconnection_time: agents.disconnection_time,
        enrollment: enrollment.listen,
        enrollment_password: password,
        uses_cluster_password: enrollment.uses_cluster_password,
        enrollment_certificate: certificate,
        needs_agent_certificate: config.enrollment.agent_ca.is_some(),
        use_source_ip: enrollment.use_source_ip,
        verify_host: enrollment.verify_host,
        force: enrollment.force.clone(),
        has_analysis: config.events.socket.is_some(),
        has_engine: config.has_engine(),
        tls_files: match &config.api_tls() {
            Some(files) => [&files.certificate, &files.key].map(|path| file_name(path)),
            None => ManagerSettings::default().tls_files,
        },
        enrollment_files: match &config.enrollment_tls() {
            Some(files) => [&files.certificate, &files.key].map(|path| file_name(path)),
            None => ManagerSettings::default().enrollment_files,
        },
        agent_ca_file: config.enrollment.agent_ca.as_deref().map(file_name),
        log_level: log_level(config.log.targets().default_level()),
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
