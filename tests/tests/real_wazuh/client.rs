//! Requests to the Wazuh API of a site.

use std::net::Ipv4Addr;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::layout::Layout;
use crate::manager::Manager;
use crate::site::{Server, Site};
use crate::wait::until;

/// Status and body of a response, and the layout of the body.
pub(crate) type Response = (u16, Value, Layout);

/// A client on the host of the manager, for whichever program serves its port 55000.
pub(crate) struct Client<'a> {
    manager: &'a Manager,
    credentials: String,
    token: String,
    /// The servers that get the requests in turn.
    servers: Vec<Ipv4Addr>,
}

impl<'a> Client<'a> {
    pub(crate) fn new(site: &'a Site) -> Result<Self> {
        let password = if site.server == Server::Muster { site.node().password()? } else { "wazuh".to_owned() };
        Ok(Self::of_user(site, "wazuh", &password))
    }

    /// Returns a client that sends each request to the next node of muster, as a balancer would.
    pub(crate) fn of_user(site: &'a Site, user: &str, password: &str) -> Self {
        let count = if site.server == Server::Muster { site.managers.len() } else { 1 };
        let servers = site.running().take(count).map(|manager| manager.host.address()).collect();
        Self {
            manager: &site.managers[0],
            credentials: format!("{user}:{password}"),
            token: "none".to_owned(),
            servers,
        }
    }

    /// Waits until the agent is active with a newer keepalive. Its status alone can be that of its previous connection.
    pub(crate) fn until_next_keepalive(&mut self) -> Result<()> {
        let mut first = None;
        until("a keepalive of the agent", || {
            let (_, body, _) = self.send("GET /agents?agents_list=001", "")?;
            let agent = &body["data"]["affected_items"][0];
            let is_newer = *first.get_or_insert_with(|| agent["lastKeepAlive"].clone()) != agent["lastKeepAlive"];
            ensure!(is_newer && agent["status"] == "active", "{body}");
            Ok(())
        })
    }

    /// Returns the response. It logs in again if necessary, and waits for the end of a rate limit.
    pub(crate) fn send(&mut self, line: &str, body: &str) -> Result<Response> {
        self.servers.rotate_left(1);
        let is_login = line.contains("/authenticate") && !line.starts_with("DELETE");
        let media_type = match body {
            _ if body.starts_with('{') => "Content-Type: application/json",
            _ if body.starts_with("<agent_config") => "Content-Type: application/xml",
            _ => "Content-Type: application/octet-stream",
        };
        let content = if body.is_empty() { Vec::new() } else { vec!["-H", media_type, "--data-binary", body] };
        until(&format!("a response to {line}"), || {
            let user = ["--user", self.credentials.as_str()];
            let caller = if is_login { user } else { ["--oauth2-bearer", self.token.as_str()] };
            let (status, body, layout) = self.curl(line, &[&caller[..], &content].concat())?;
            if status == 401 {
                let (_, login, _) = self.curl("POST /security/user/authenticate", &user)?;
                self.token = login["data"]["token"].as_str().with_context(|| format!("no login: {login}"))?.to_owned();
            }
            ensure!(![401, 429].contains(&status), "{status}: {body}");
            Ok((status, body, layout))
        })
    }

    fn curl(&self, line: &str, options: &[&str]) -> Result<Response> {
        let (method, target) = line.split_once(' ').context("the request has no method")?;
        let url = format!("https://{}:55000{target}", self.servers[0]);
        let arguments =
            [&["-sS", "--globoff", "--insecure", "-w", "\n%{http_code}", "-X", method, &url], options].concat();
        let output = self.manager.host.machine()?.run("curl", &arguments)?;
        let (body, status) = output.rsplit_once('\n').context("curl printed no status")?;
        self.manager.host.append("../responses.log", &format!("{line}\t{status}\t{}", body.replace('\n', " ")))?;
        let layout = Layout::of(&serde_json::from_str(body).unwrap_or_default());
        Ok((status.parse()?, serde_json::from_str(body).unwrap_or_default(), layout))
    }
}
