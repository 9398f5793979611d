//! Responses and their formats.

use std::borrow::Cow;
use std::convert::Infallible;
use std::pin::Pin;
use std::time::Duration;

use http_body_util::channel::Sender;
use http_body_util::{Channel, Either, Full};
use hyper::body::Bytes;
use hyper::header::{
    ALLOW, CACHE_CONTROL, CONNECTION, CONTENT_TYPE, HeaderValue, WWW_AUTHENTICATE,
    X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Response, StatusCode};
use serde::Serialize;

use crate::system::secrets;

/// A response whose body is complete or streamed.
pub(super) type Reply = Response<Body>;
type Body = Either<Full<Bytes>, Channel<Bytes, Infallible>>;

/// The task that produces a streamed body.
pub(super) type Long = Pin<Box<dyn Future<Output = ()> + Send>>;

/// How long a client may take to read the next part before it is disconnected.
pub(super) const STALLED: Duration = Duration::from_secs(30);

/// How many parts are buffered for a client.
pub(super) const WAITING: usize = 16;

pub(super) struct Answer {
    pub(super) reply: Reply,
    pub(super) work: Option<Long>,
}

impl From<Reply> for Answer {
    fn from(reply: Reply) -> Self {
        Self { reply, work: None }
    }
}

/// Why a request fails. Plain text becomes status 400.
pub(super) struct Refusal(pub(super) StatusCode, pub(super) String);

impl Refusal {
    pub(super) fn unavailable(why: impl ToString) -> Self {
        Self(StatusCode::SERVICE_UNAVAILABLE, why.to_string())
    }
}

impl From<String> for Refusal {
    fn from(text: String) -> Self {
        Self(StatusCode::BAD_REQUEST, text)
    }
}

/// Sends a part of a streamed answer. Returns `false` if the client has gone or stalls.
pub(super) async fn deliver(client: &mut Sender<Bytes>, part: impl Into<Bytes>) -> bool {
    let sent = tokio::time::timeout(STALLED, client.send_data(redacted(part.into()))).await;
    matches!(sent, Ok(Ok(())))
}

/// Returns an error response with a message for the operator.
pub(super) fn failed(status: StatusCode, error: impl Into<String>) -> Reply {
    let error = error.into();
    json(status, &serde_json::json!({ "error": error }))
}

pub(super) fn text(status: StatusCode, body: String) -> Reply {
    respond(status, "text/plain; charset=utf-8", body)
}

pub(super) fn json(status: StatusCode, value: &impl Serialize) -> Reply {
    respond(status, "application/json", written(value) + "\n")
}

/// Encodes JSON on one line. Control characters in remote input are escaped, so it is safe on a terminal.
pub(super) fn written(value: &impl Serialize) -> String {
    let text = serde_json::to_string(value).expect("plain data has a JSON form");
    crate::text::json(&text).into_owned()
}

pub(super) fn not_allowed(accepted: &'static str) -> Reply {
    let mut reply = failed(
        StatusCode::METHOD_NOT_ALLOWED,
        format!("method not allowed: use {accepted}"),
    );
    let methods = if accepted == "GET" {
        "GET, HEAD"
    } else {
        accepted
    };
    let headers = reply.headers_mut();
    headers.insert(ALLOW, HeaderValue::from_static(methods));
    reply
}

pub(super) fn respond(status: StatusCode, kind: &'static str, body: String) -> Reply {
    of(status, kind, Either::Left(Full::new(redacted(body.into()))))
}

/// Hides the secrets in a body, or in a part of one. Every response passes through here.
fn redacted(body: Bytes) -> Bytes {
    match secrets::redact_data(&body) {
        Cow::Borrowed(_) => body,
        Cow::Owned(hidden) => hidden.into(),
    }
}

/// Returns the response that makes a browser ask for the token, as the password of any user.
pub(super) fn unauthorized(why: String) -> Reply {
    let mut reply = failed(StatusCode::UNAUTHORIZED, why);
    let challenge = HeaderValue::from_static("Basic realm=\"Serf\", charset=\"UTF-8\"");
    reply.headers_mut().insert(WWW_AUTHENTICATE, challenge);
    reply
}

/// Returns a streamed response. Dropping the sender ends it and closes the connection.
pub(super) fn stream(kind: &'static str, waiting: usize) -> (Reply, Sender<Bytes>) {
    let (sender, body) = Channel::new(waiting);
    let mut reply = of(StatusCode::OK, kind, Either::Right(body));
    let headers = reply.headers_mut();
    headers.insert(CONNECTION, HeaderValue::from_static("close"));
    (reply, sender)
}

fn of(status: StatusCode, kind: &'static str, body: Body) -> Reply {
    let mut reply = Response::new(body);
    *reply.status_mut() = status;
    let headers = reply.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    reply
}
