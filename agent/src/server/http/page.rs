//! The live page, served as one document that contacts only this agent.

use hyper::StatusCode;
use hyper::header::{CONTENT_SECURITY_POLICY, HeaderName, HeaderValue, REFERRER_POLICY};

use super::answer::{Reply, failed, respond};

const PAGE: &str = concat!(
    include_str!("page/index.html"),
    "<style nonce=\"{{nonce}}\">\n",
    include_str!("page/style.css"),
    "</style>\n<script nonce=\"{{nonce}}\">\n",
    include_str!("page/common.js"),
    include_str!("page/members.js"),
    include_str!("page/map.js"),
    include_str!("page/services.js"),
    include_str!("page/rollouts.js"),
    include_str!("page/activity.js"),
    include_str!("page/network.js"),
    include_str!("page/agent.js"),
    include_str!("page/main.js"),
    "</script>\n",
);

const OPENER_POLICY: HeaderName = HeaderName::from_static("cross-origin-opener-policy");

/// Returns the page. `token` authorises its buttons, and is empty except in a demo.
///
/// The content security policy allows only the page's own script and style, and forbids framing.
pub(super) fn page(token: &str) -> Reply {
    let mut random = [0; 16];
    if let Err(error) = getrandom::fill(&mut random) {
        return failed(StatusCode::INTERNAL_SERVER_ERROR, error.to_string());
    }
    let nonce = format!("{:032x}", u128::from_ne_bytes(random));
    let body = PAGE
        .replace("{{nonce}}", &nonce)
        .replace("{{token}}", token);
    let policy = format!(
        "default-src 'none'; script-src 'nonce-{nonce}'; style-src 'nonce-{nonce}'; img-src data:; \
         connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    );
    let mut reply = respond(StatusCode::OK, "text/html; charset=utf-8", body);
    let headers = reply.headers_mut();
    let policy = HeaderValue::from_str(&policy).expect("it is plain text");
    headers.insert(CONTENT_SECURITY_POLICY, policy);
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    headers.insert(OPENER_POLICY, HeaderValue::from_static("same-origin"));
    reply
}
