//! The HTTP server of the live page, which binds only to loopback.

use std::cell::RefCell;
use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;

use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONTENT_TYPE, HOST};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::runtime::Builder;
use tokio::task::{LocalSet, spawn_local};

use super::session::{Command, Session};
use crate::BadInput;

/// The maximum request body, enough to list every node.
const MAX_BODY: usize = 65_536;

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// Serves the page until the process exits.
pub(super) fn serve(port: u16, session: Session) -> Result<(), BadInput> {
    let runtime = Builder::new_current_thread().enable_io().build();
    let runtime = runtime.map_err(|error| wrong(port, &error))?;
    LocalSet::new().block_on(&runtime, listen(port, session))
}

fn wrong(port: u16, error: &std::io::Error) -> BadInput {
    BadInput(format!(
        "cannot listen on port {port} of 127.0.0.1: {error}; --port 0 picks a free port"
    ))
}

async fn listen(port: u16, session: Session) -> Result<(), BadInput> {
    let wrong = |error| wrong(port, &error);
    let session = Rc::new(RefCell::new(session));
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
    let listener = listener.map_err(wrong)?;
    let addr = listener.local_addr().map_err(wrong)?;
    outln!("http://{addr}/ is ready; press Ctrl-C to stop");
    loop {
        let (stream, _) = listener.accept().await.map_err(wrong)?;
        let session = Rc::clone(&session);
        spawn_local(async move {
            let service = service_fn(move |request| {
                let session = Rc::clone(&session);
                async move { Ok::<_, Infallible>(answer(request, addr, &session).await) }
            });
            let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
            // A client's disconnect is not an error.
            let _gone = connection.await;
        });
    }
}

async fn answer(
    request: Request<Incoming>,
    addr: SocketAddr,
    session: &RefCell<Session>,
) -> Response<Full<Bytes>> {
    // Check the `Host` header to prevent DNS rebinding.
    let host = request
        .headers()
        .get(HOST)
        .and_then(|host| host.to_str().ok());
    let ours = [addr.to_string(), format!("localhost:{}", addr.port())];
    if !host.is_some_and(|host| ours.iter().any(|it| it == host)) {
        let accepted = format!("the page is at http://{addr}/\n");
        return respond(StatusCode::FORBIDDEN, "text/plain; charset=utf-8", accepted);
    }
    let kind = request.headers().get(CONTENT_TYPE);
    // A cross-origin request with this content type needs a preflight, which prevents CSRF.
    let asked = kind.is_some_and(|kind| kind == "application/json");
    if request.method() == Method::GET
        && let Some((kind, text)) = file(request.uri().path())
    {
        return respond(StatusCode::OK, kind, text.to_owned());
    }
    match (request.method(), request.uri().path()) {
        (&Method::POST, "/wish") if asked => {
            let body = Limited::new(request.into_body(), MAX_BODY).collect().await;
            let body = body.map(|body| body.to_bytes()).unwrap_or_default();
            match serde_json::from_slice::<Command>(&body) {
                Ok(command) => {
                    let reply = session.borrow_mut().execute(command);
                    let reply = serde_json::to_string(&reply).expect("maps have text as keys");
                    respond(StatusCode::OK, "application/json", reply)
                }
                Err(error) => {
                    let error = format!("{error}\n");
                    respond(StatusCode::BAD_REQUEST, "text/plain; charset=utf-8", error)
                }
            }
        }
        _ => {
            let paths = "expected GET / and POST /wish with application/json\n".to_owned();
            respond(StatusCode::NOT_FOUND, "text/plain; charset=utf-8", paths)
        }
    }
}

/// Returns the media type and the text of a file of the page.
fn file(path: &str) -> Option<(&'static str, &'static str)> {
    Some(match path {
        "/" => (HTML, include_str!("page/index.html")),
        "/style.css" => (CSS, serf_sim_report::html::STYLE),
        "/page.css" => (CSS, include_str!("page/page.css")),
        "/backend.js" => (SCRIPT, include_str!("page/backend.js")),
        "/charts.js" => (SCRIPT, include_str!("page/charts.js")),
        "/field.js" => (SCRIPT, include_str!("page/field.js")),
        "/main.js" => (SCRIPT, include_str!("page/main.js")),
        "/panel.js" => (SCRIPT, include_str!("page/panel.js")),
        "/timeline.js" => (SCRIPT, include_str!("page/timeline.js")),
        _ => return None,
    })
}

fn respond(status: StatusCode, kind: &'static str, body: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    let kind = hyper::header::HeaderValue::from_static(kind);
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}
