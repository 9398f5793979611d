//! Probes through the `curl` program, for servers whose ciphers or certificates rustls does not support.

use std::io;
use std::net::SocketAddr;
use std::process::Stdio;
use std::time::Duration;

use hyper::Method;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, join, sink};
use tokio::process::Command;
use tokio::time::timeout;

use super::{BODY_TIMEOUT, Head, HttpProbe, Url, exchange};
use crate::discovery::service::failure::{self, Failure};
use crate::system::process::{Limits, Process};
use crate::system::tasks;

const FLAGS: &str = "silent\nshow-error\ninclude\nno-buffer\nhttp1.1\ngloboff\npath-as-is\n";

/// Repeats a request to `peer`, whose handshake with rustls has failed with `error`.
pub(super) async fn send(
    probe: &HttpProbe,
    peer: SocketAddr,
    error: io::Error,
) -> Result<Head, Failure> {
    // The options hold credentials, and a command line is visible to all users.
    let mut command = Command::new("curl");
    command
        .args(["--disable", "--config", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    // The probe's timeout drops this future, which ends the process.
    let limits = Limits {
        time: None,
        grace: Duration::ZERO,
    };
    let Ok(mut curl) = Process::start(command, limits).await else {
        return Err(error.into());
    };
    let mut stdin = curl.stdin.take().expect("it is piped");
    let stdout = curl.stdout.take().expect("it is piped");
    let mut stderr = curl.stderr.take().expect("it is piped");
    stdin.write_all(options(probe, peer).as_bytes()).await?;
    drop(stdin);
    let head = exchange(join(stdout, sink()), String::new()).await;
    let ended = timeout(BODY_TIMEOUT, async move {
        let mut message = Vec::new();
        stderr.read_to_end(&mut message).await?;
        Ok::<_, io::Error>((curl.wait().await?, message))
    });
    if head.is_ok() {
        tasks::spawn(ended);
        return head;
    }
    let (ended, message) = ended.await.map_err(io::Error::from)??;
    let message = String::from_utf8_lossy(&message);
    let message = message.lines().next().unwrap_or_default();
    // The exit codes are in curl(1).
    Err(match ended.code() {
        Some(60) if message.contains("subject name") => failure::WRONG_NAME,
        Some(60) if message.contains("expired") || message.contains("not yet") => failure::EXPIRED,
        Some(60) if message.contains("weak") || message.contains("purpose") => failure::WEAK,
        Some(60) => failure::UNTRUSTED,
        Some(35 | 56) if error.kind() == io::ErrorKind::InvalidData => failure::REFUSED,
        Some(0 | 52) => return head,
        _ => error.into(),
    })
}

/// Returns the request as a configuration file for curl.
fn options(probe: &HttpProbe, peer: SocketAddr) -> String {
    let Url { path, query, .. } = &probe.url;
    let tls = &probe.tls;
    let name = tls.server_name.as_ref().map(|name| name.to_str());
    let url = match name.as_deref().unwrap_or(&probe.url.host) {
        ipv6 if ipv6.contains(':') => format!("https://[{ipv6}]{path}{query}"),
        host => format!("https://{host}{path}{query}"),
    };
    let mut text = FLAGS.to_owned();
    text.extend(tls.skip_verify.then_some("insecure\n"));
    text.extend((probe.method == Method::HEAD).then_some("head\n"));
    let mut set = |option: &str, value: &str| {
        let value = value.replace('\\', r"\\").replace('"', r#"\""#);
        let value = value.replace('\n', r"\n").replace('\r', r"\r");
        text += &format!("{option} \"{value}\"\n");
    };
    set("url", &url);
    set("connect-to", &format!("::{peer}"));
    set("noproxy", "*");
    set("request", probe.method.as_str());
    if let Some(file) = &tls.ca_file {
        set("cacert", &file.to_string_lossy());
        // Otherwise curl also trusts the system's directory.
        set("capath", "/dev/null");
    }
    set("header", "Content-Type:");
    probe.header_lines().iter().for_each(|it| set("header", it));
    // The body comes last, because curl ends a line at a NUL, which only a body can contain.
    if !probe.body.is_empty() {
        set("data-raw", &probe.body);
    }
    text
}
