//! SMTP sessions with a mail server. Each sends one mail.
//!
//! The transport of lettre does not return which recipients the server refused. So this module sends the commands
//! itself, over a connection of lettre.

use std::net::SocketAddr;
use std::time::Duration;

use lettre::Address;
use lettre::transport::smtp;
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{AsyncSmtpConnection, Tls};
use lettre::transport::smtp::commands::{Data, Mail, Rcpt};
use lettre::transport::smtp::extension::{ClientId, MailBodyParameter, MailParameter};
use lettre::transport::smtp::response::{Category, Response, Severity};
use tokio::net::lookup_host;

use super::{SendError, chain, ehlo_name};

/// A mail server, and how to connect to it.
pub(super) struct MailServer {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) tls: Tls,
    /// Name of this node for `EHLO`. `None`: the local address of the connection.
    pub(super) ehlo_name: Option<ClientId>,
    /// User name and password. `None`: no login.
    pub(super) login: Option<Credentials>,
    /// Timeout for each step of the connection.
    pub(super) timeout: Duration,
}

impl MailServer {
    /// Connects to the server and logs in.
    pub(super) async fn connect(&self) -> Result<AsyncSmtpConnection, SendError> {
        let (mut connection, name) = self.greet_first().await?;
        if let Tls::Required(parameters) = &self.tls {
            connection.starttls(parameters.clone(), &name).await.map_err(failed)?;
        }
        if let Some(login) = &self.login {
            connection.auth(DEFAULT_MECHANISMS, login).await.map_err(failed)?;
        }
        Ok(connection)
    }

    /// Greets the server at the first of its addresses that works.
    async fn greet_first(&self) -> Result<(AsyncSmtpConnection, ClientId), SendError> {
        let addresses = lookup_host((self.host.as_str(), self.port)).await;
        let mut errors = Vec::new();
        for address in addresses.map_err(|error| SendError::new(format!("{}: {error}", self.host)))? {
            match self.greet(address).await {
                Ok(greeted) => return Ok(greeted),
                // A refusal of the server is more useful than an unreachable further address, so all are reported.
                Err(error) if !errors.contains(&error) => errors.push(error),
                Err(_) => {}
            }
        }
        Err(SendError::new(errors.join("; ")))
    }

    /// Connects and sends `EHLO`. Returns the connection and the name that it has sent.
    async fn greet(&self, address: SocketAddr) -> Result<(AsyncSmtpConnection, ClientId), String> {
        let name = match &self.ehlo_name {
            Some(name) => name.clone(),
            None => ehlo_name::literal(ehlo_name::local_address(address).await.map_err(|error| chain(&error))?),
        };
        let tls = match &self.tls {
            Tls::Wrapper(parameters) => Some(parameters.clone()),
            _ => None,
        };
        let connection = AsyncSmtpConnection::connect_tokio1(address, Some(self.timeout), &name, tls, None).await;
        Ok((connection.map_err(|error| chain(&error))?, name))
    }
}

/// Result of sending a mail.
pub(super) struct Transfer {
    /// Response to the mail. Empty if the server refused all recipients.
    pub(super) response: String,
    /// Recipients that the server refused. The others get the mail.
    pub(super) refusals: Vec<Refusal>,
}

/// A recipient that the server refused.
pub(super) struct Refusal {
    pub(super) recipient: Address,
    /// Whether the server may accept the recipient later (RFC 5321, section 4.2.1).
    pub(super) is_temporary: bool,
    pub(super) reason: String,
}

/// Sends a mail to the recipients that the server accepts.
///
/// # Errors
/// If no recipient gets the mail for another reason than a refused address.
pub(super) async fn transfer(
    connection: &mut AsyncSmtpConnection,
    from: &Address,
    to: &[Address],
    text: &[u8],
) -> Result<Transfer, SendError> {
    // Only addresses may contain characters outside of ASCII, which need these extensions (RFC 6531, section 3.4).
    let parameters = if text.is_ascii() {
        vec![]
    } else {
        vec![MailParameter::SmtpUtfEight, MailParameter::Body(MailBodyParameter::EightBitMime)]
    };
    connection.command(Mail::new(Some(from.clone()), parameters)).await.map_err(failed)?;
    let mut refusals = Vec::new();
    for recipient in to {
        match connection.command(Rcpt::new(recipient.clone(), vec![])).await {
            Ok(_) => {}
            Err(error) if is_refusal(&error) => refusals.push(Refusal {
                recipient: recipient.clone(),
                is_temporary: error.is_transient(),
                reason: chain(&error),
            }),
            Err(error) => return Err(failed(error)),
        }
    }
    if refusals.len() == to.len() {
        return Ok(Transfer { response: String::new(), refusals });
    }
    let ready = connection.command(Data).await.map_err(failed)?;
    expect(&ready, Severity::PositiveIntermediate)?;
    let stored = connection.message(text).await.map_err(failed)?;
    expect(&stored, Severity::PositiveCompletion)?;
    Ok(Transfer { response: shown(&stored), refusals })
}

/// Returns whether the server refused an address. Codes such as 421 end the session instead.
fn is_refusal(error: &smtp::Error) -> bool {
    error.status().is_some_and(|code| code.category != Category::Connections)
}

/// Checks the class of a positive response. Another class belongs to another command.
fn expect(response: &Response, severity: Severity) -> Result<(), SendError> {
    if response.code().severity == severity {
        return Ok(());
    }
    Err(SendError::new(format!("unexpected response: {}", shown(response))))
}

fn shown(response: &Response) -> String {
    format!("{} {}", response.code(), response.first_line().unwrap_or_default())
}

fn failed(error: smtp::Error) -> SendError {
    SendError::new(chain(&error))
}
