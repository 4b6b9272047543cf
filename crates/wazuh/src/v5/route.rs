//! Routes of the listener (`docs/internals/agent-protocol-5.md`, section 1.3).

/// Port that agents use if their address has none. Agents that were upgraded from 4.x always use it.
pub const DEFAULT_PORT: u16 = 1517;

/// Prefix of all routes. Agents that were upgraded from 4.x always use it.
pub const DEFAULT_PREFIX: &str = "/wazuh-manager";

/// Route of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// Tells agents that a node answers. An agent is upgraded to 5.x only if it does.
    Probe,
    /// Returns the certificate authority.
    Authority,
    /// Gives an agent its identity.
    Enroll,
    /// Startup, notify and shutdown messages.
    Control,
    /// Group files and upgrade packages.
    Download,
    /// Events.
    Events,
    /// Tables of the inventory and other modules.
    State,
    /// Effective configuration of an agent.
    ConfigReport,
    /// Statistics of an agent.
    StatisticsReport,
    /// Request for a vulnerability scan.
    Scan,
}

impl Route {
    /// Returns the route of a request below `prefix`, which starts with `/` or is empty.
    ///
    /// The path counts as it was sent: in its case, and without decoding. One `/` at its end, a query and a fragment
    /// are ignored.
    pub fn find(method: &str, target: &str, prefix: &str) -> Option<Self> {
        let path = target.split(['?', '#']).next().unwrap_or_default();
        let path = path.strip_prefix(prefix)?;
        let path = path.strip_suffix('/').unwrap_or(path);
        match (method, path) {
            ("GET", "") => Some(Self::Probe),
            ("GET", "/cacerts") => Some(Self::Authority),
            ("POST", "/enroll") => Some(Self::Enroll),
            ("POST", "/control") => Some(Self::Control),
            ("POST", "/download") => Some(Self::Download),
            ("POST", "/stateless") => Some(Self::Events),
            ("POST", "/stateful") => Some(Self::State),
            ("POST", "/config") => Some(Self::ConfigReport),
            ("POST", "/stats") => Some(Self::StatisticsReport),
            ("POST", "/scan/vd") => Some(Self::Scan),
            _ => None,
        }
    }

    /// Returns the stable label value for metrics.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Probe => "probe",
            Self::Authority => "cacerts",
            Self::Enroll => "enroll",
            Self::Control => "control",
            Self::Download => "download",
            Self::Events => "stateless",
            Self::State => "stateful",
            Self::ConfigReport => "config",
            Self::StatisticsReport => "stats",
            Self::Scan => "scan",
        }
    }

    /// Returns the largest size of a decoded body, in bytes.
    pub const fn body_limit(self) -> usize {
        match self {
            Self::Probe | Self::Authority => 0,
            Self::Enroll => 16 << 10,
            Self::Control => 64 << 10,
            Self::Download | Self::Scan => 4 << 10,
            Self::Events | Self::ConfigReport | Self::StatisticsReport => 32 << 20,
            Self::State => 128 << 20,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(method: &str, target: &str) -> Option<Route> {
        Route::find(method, target, DEFAULT_PREFIX)
    }

    #[test]
    fn trap_1_routes_exist_only_below_the_prefix() {
        for target in ["/wazuh-manager", "/wazuh-manager/", "/wazuh-manager/?a=/b", "/wazuh-manager#c"] {
            assert_eq!(find("GET", target), Some(Route::Probe), "{target}");
        }
        assert_eq!(find("POST", "/wazuh-manager/scan/vd/"), Some(Route::Scan));
        for target in [
            "/",
            "/stateless",
            "/wazuh-managers",
            "/Wazuh-Manager/stateless",
            "/wazuh-manager//stateless",
            "/wazuh-manager/stateless//",
            "/wazuh-manager/%73tateless",
        ] {
            assert_eq!((find("GET", target), find("POST", target)), (None, None), "{target}");
        }
        assert_eq!(find("GET", "/wazuh-manager/control"), None);
    }

    #[test]
    fn the_prefix_may_be_empty() {
        assert_eq!(Route::find("GET", "/", ""), Some(Route::Probe));
        assert_eq!(Route::find("POST", "/control", ""), Some(Route::Control));
    }
}
