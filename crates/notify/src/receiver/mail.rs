//! Mail over SMTP, as plain text.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use lettre::Address;
use lettre::address::Envelope;
use lettre::message::header::{ContentTransferEncoding, ContentType, HeaderName, HeaderValue};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use muster_control::{ShortText, Timestamp};
use tokio::time::timeout;

use super::smtp_session::{MailServer, transfer};
use super::{Accepted, SendError, chain, ehlo_name};
use crate::config::{MailConfig, MailEncryption};
use crate::message::Message;

/// A mail server, and the addresses of the mail.
pub(super) struct Mail {
    server: MailServer,
    from: Address,
    to: Vec<Address>,
    timeout: Duration,
}

impl Mail {
    /// Creates the client. It does not connect yet.
    ///
    /// # Errors
    /// If an address, a name or a certificate is invalid, or if there are no recipients.
    pub(super) fn new(config: &MailConfig, timeout: Duration) -> Result<Self, String> {
        let address = |text: &String| text.parse::<Address>().map_err(|error| format!("{text}: {error}"));
        let from = address(&config.from)?;
        let to = config.to.iter().map(address).collect::<Result<Vec<_>, _>>()?;
        if to.is_empty() {
            return Err("a mail needs at least one recipient".to_owned());
        }
        let tls = match config.encryption {
            MailEncryption::StartTls => Tls::Required(tls(config)?),
            MailEncryption::Tls => Tls::Wrapper(tls(config)?),
            MailEncryption::None => Tls::None,
        };
        let login = config.login.as_ref().map(|(user, password)| Credentials::new(user.clone(), password.clone()));
        let ehlo_name = config.ehlo_name.as_deref().map(ehlo_name::parse).transpose()?.or_else(ehlo_name::of_host);
        let server = MailServer { host: config.host.clone(), port: config.port, tls, ehlo_name, login, timeout };
        Ok(Self { server, from, to, timeout })
    }

    pub(super) async fn send(
        &self,
        message: &Message,
        now: Timestamp,
        reached: &mut BTreeSet<ShortText>,
    ) -> Result<Accepted, SendError> {
        let text = self.text_of(message, now).map_err(|error| SendError::new(chain(&error)))?;
        let sent = timeout(self.timeout, self.deliver(&text, reached)).await;
        sent.unwrap_or_else(|_| Err(SendError::new("timeout")))
    }

    /// Sends a mail to the recipients that have not accepted it yet. If the server refuses some of them, the others get
    /// it.
    async fn deliver(&self, text: &[u8], reached: &mut BTreeSet<ShortText>) -> Result<Accepted, SendError> {
        let waiting: Vec<_> = self.to.iter().filter(|to| !reached.contains(&name_of(to))).cloned().collect();
        if waiting.is_empty() {
            return Ok(Accepted::by_all("accepted before"));
        }
        let mut connection = self.server.connect().await?;
        let result = transfer(&mut connection, &self.from, &waiting, text).await;
        if let Ok(sent) = &result {
            let is_refused = |to: &Address| sent.refusals.iter().any(|refusal| refusal.recipient == *to);
            reached.extend(waiting.iter().filter(|to| !is_refused(to)).map(name_of));
        }
        // This may reach the timeout, so the result is stored before.
        connection.abort().await;
        let sent = result?;
        if sent.refusals.is_empty() {
            return Ok(Accepted::by_all(sent.response));
        }
        let reasons = sent.refusals.iter().map(|refusal| format!("{}: {}", refusal.recipient, refusal.reason));
        let reasons = reasons.collect::<Vec<_>>().join(", ");
        if reached.is_empty() {
            return Err(SendError::new(reasons));
        }
        let response = format!("{}, but a recipient was refused: {reasons}", sent.response);
        if sent.refusals.iter().any(|refusal| refusal.is_temporary) {
            return Ok(Accepted { response, refused_for_now: Some(reasons) });
        }
        tracing::warn!(refusal = reasons, "mail server refused a recipient, only the others get the notification");
        Ok(Accepted::by_all(response))
    }

    /// Returns the mail. Its id is the same in each attempt, so mail programs can detect duplicates.
    fn text_of(&self, message: &Message, now: Timestamp) -> Result<Vec<u8>, lettre::error::Error> {
        let lines = message.lines();
        let automatic = HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".to_owned());
        // lettre's own `To` is a single line, which many recipients would make longer than SMTP allows.
        let to = Vec::from_iter(self.to.iter().map(Address::to_string));
        let to = HeaderValue::dangerous_new_pre_encoded(
            HeaderName::new_from_ascii_str("To"),
            to.join(", "),
            to.join(",\r\n "),
        );
        let mail = lettre::Message::builder()
            .envelope(Envelope::new(Some(self.from.clone()), self.to.clone())?)
            .from(self.from.clone().into())
            .raw_header(to)
            .subject(lines[0].replace(char::is_control, " "))
            .date(UNIX_EPOCH + Duration::from_secs(now.as_secs()))
            .message_id(Some(format!("<{}@{}>", message.id, self.from.domain())))
            .raw_header(automatic)
            .header(ContentType::TEXT_PLAIN)
            .header(ContentTransferEncoding::Base64)
            .body(lines.join("\r\n"))?;
        Ok(mail.formatted())
    }
}

/// Returns an address as the log contains it.
fn name_of(address: &Address) -> ShortText {
    ShortText::truncated(address.as_ref())
}

/// Returns the certificates that the connection accepts.
fn tls(config: &MailConfig) -> Result<TlsParameters, String> {
    let mut tls = TlsParameters::builder(config.host.clone());
    if let Some(pem) = &config.certificates_pem {
        let certificates = Certificate::from_pem(pem.as_bytes()).map_err(|error| chain(&error))?;
        tls = tls.certificate_store(CertificateStore::None).add_root_certificate(certificates);
    }
    tls.build().map_err(|error| chain(&error))
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    /// Handles the session of a client. It refuses recipients with `unknown` in their address, and while it `is_busy`,
    /// those with `later`. Returns the recipients that get the mail.
    async fn serve(stream: TcpStream, is_busy: bool) -> std::io::Result<Vec<String>> {
        let (mut stream, mut accepted, mut recipients) = (BufReader::new(stream), Vec::new(), Vec::new());
        stream.write_all(b"220 test\r\n").await?;
        let mut line = String::new();
        while stream.read_line(&mut line).await? > 0 {
            let reply = match line.split([' ', '\r']).next().unwrap_or_default() {
                "EHLO" | "MAIL" => "250 fine\r\n",
                "RCPT" if line.contains("unknown") => "550 no such user\r\n",
                "RCPT" if is_busy && line.contains("later") => "451 try again\r\n",
                "RCPT" => {
                    accepted.push(line.trim_end().replace("RCPT TO:", ""));
                    "250 fine\r\n"
                }
                "DATA" => "354 go on\r\n",
                "." => {
                    recipients.append(&mut accepted);
                    "250 stored\r\n"
                }
                "QUIT" => return Ok(recipients),
                _ => "", // a line of the mail
            };
            stream.write_all(reply.as_bytes()).await?;
            line.clear();
        }
        Ok(recipients)
    }

    /// Returns a mail server on a free port, and a client that sends mail to these addresses.
    async fn server_and_mail(to: &[&str]) -> (TcpListener, Mail) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let config = MailConfig {
            host: "127.0.0.1".to_owned(),
            port: listener.local_addr().unwrap().port(),
            encryption: MailEncryption::None,
            certificates_pem: None,
            login: None,
            ehlo_name: None,
            from: "muster@example.com".to_owned(),
            to: to.iter().map(|to| (*to).to_owned()).collect(),
        };
        (listener, Mail::new(&config, Duration::from_secs(20)).unwrap())
    }

    /// Sends a message in one session. Returns the result and the recipients that get the mail.
    async fn attempt(
        (listener, mail): &(TcpListener, Mail),
        is_busy: bool,
        reached: &mut BTreeSet<ShortText>,
    ) -> (Result<Accepted, SendError>, Vec<String>) {
        let message = Message::test("prod", Timestamp::from_secs(1));
        let served = async { serve(listener.accept().await.unwrap().0, is_busy).await.unwrap() };
        tokio::join!(mail.send(&message, Timestamp::from_secs(2), reached), served)
    }

    #[tokio::test]
    async fn refused_recipient_does_not_block_the_others() {
        let mail = server_and_mail(&["a@example.com", "unknown@example.com", "b@example.com"]).await;
        let (accepted, recipients) = attempt(&mail, false, &mut BTreeSet::new()).await;
        let Accepted { response, refused_for_now } = accepted.unwrap();
        assert_eq!(recipients, ["<a@example.com>", "<b@example.com>"]);
        assert!(response.starts_with("250 stored, but") && response.contains("no such user"), "{response}");
        assert_eq!(refused_for_now, None);
        let mail = server_and_mail(&["unknown@example.com"]).await;
        let (accepted, recipients) = attempt(&mail, false, &mut BTreeSet::new()).await;
        assert!(recipients.is_empty() && accepted.unwrap_err().to_string().contains("no such user"));
    }

    #[tokio::test]
    async fn only_temporarily_refused_recipients_are_retried() {
        let mail = server_and_mail(&["a@example.com", "later@example.com", "unknown@example.com"]).await;
        let mut reached = BTreeSet::new();
        for expected in [&["<a@example.com>"][..], &[]] {
            let (accepted, recipients) = attempt(&mail, true, &mut reached).await;
            assert_eq!(recipients, expected);
            let refusal = accepted.unwrap().refused_for_now.unwrap();
            assert!(refusal.contains("later@example.com") && refusal.contains("try again"), "{refusal}");
        }
        let (accepted, recipients) = attempt(&mail, false, &mut reached).await;
        assert_eq!(recipients, ["<later@example.com>"]);
        assert_eq!(accepted.unwrap().refused_for_now, None);

        let (mail, mut reached) = (server_and_mail(&["later@example.com"]).await, BTreeSet::new());
        assert!(attempt(&mail, true, &mut reached).await.0.is_err(), "no recipient has the mail");
        assert_eq!(attempt(&mail, false, &mut reached).await.1, ["<later@example.com>"]);
    }

    #[tokio::test]
    async fn ehlo_has_the_name_or_else_the_local_address() {
        let (listener, mut mail) = server_and_mail(&["a@example.com"]).await;
        assert_eq!(mail.server.ehlo_name, ehlo_name::of_host());
        for name in [Some("node-1.example.com"), None] {
            mail.server.ehlo_name = name.map(|name| ehlo_name::parse(name).unwrap());
            let greeting = async {
                let (stream, client) = listener.accept().await.unwrap();
                let (mut stream, mut line) = (BufReader::new(stream), String::new());
                stream.write_all(b"220 test\r\n").await.unwrap();
                stream.read_line(&mut line).await.unwrap();
                stream.write_all(b"250 fine\r\n").await.unwrap();
                (line, format!("[{}]", client.ip()))
            };
            let (connection, (line, literal)) = tokio::join!(mail.server.connect(), greeting);
            assert!(connection.is_ok());
            assert_eq!(line, format!("EHLO {}\r\n", name.unwrap_or(&literal)));
        }
    }

    #[test]
    fn a_mail_has_the_text_and_a_stable_id() {
        let config = MailConfig {
            host: "mail.example.com".to_owned(),
            port: 587,
            encryption: MailEncryption::None,
            certificates_pem: None,
            login: None,
            ehlo_name: None,
            from: "muster@example.com".to_owned(),
            to: vec!["a@example.com".to_owned(), "b@example.com".to_owned()],
        };
        let mail = Mail::new(&config, Duration::from_secs(1)).unwrap();
        let message = Message::test("prod", Timestamp::from_millis(1_709_994_123_045));
        let text_of = |message| String::from_utf8(mail.text_of(message, Timestamp::from_secs(1_709_994_125)).unwrap());
        let text = text_of(&message).unwrap();
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        for line in [
            "From: muster@example.com",
            "To: a@example.com,",
            " b@example.com",
            "Auto-Submitted: auto-generated",
            "MIME-Version: 1.0",
            "Content-Type: text/plain; charset=utf-8",
            "Subject: [prod] Test notification",
            "Date: Sat, 09 Mar 2024 14:22:05 +0000",
            "Message-ID: <prod-test-1709994123045@example.com>",
        ] {
            assert!(head.split("\r\n").any(|found| found == line), "{line}: {head}");
        }
        assert!(body.lines().all(|line| line.len() <= 76), "{body}");
        let body = STANDARD.decode(body.replace("\r\n", "")).unwrap();
        assert_eq!(String::from_utf8(body).unwrap(), message.lines().join("\r\n"));
        let hostile = Message::test("K\u{f6}ln\r\nBcc: x@example.com", Timestamp::from_secs(1));
        let text = text_of(&hostile).unwrap();
        assert!(text.is_ascii() && !text.contains("\nBcc"), "no text adds a header: {text}");
        let injected = MailConfig { to: vec!["\"a\r\nBcc: b\"@example.com".to_owned()], ..config.clone() };
        for wrong in
            [injected, MailConfig { to: vec![], ..config.clone() }, MailConfig { from: "x".to_owned(), ..config }]
        {
            assert!(Mail::new(&wrong, Duration::from_secs(1)).is_err(), "{wrong:?}");
        }
    }
}
