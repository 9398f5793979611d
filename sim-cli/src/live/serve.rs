//! The page over HTTP, on a loopback address alone.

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

use super::{Stage, Wish};
use crate::BadInput;

/// Bytes that a wish may have: the numbers of all nodes that there may be.
const MAX_BODY: usize = 65_536;

const PAGE: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = include_str!("page.js");

/// Serves the page until the program is ended.
pub(super) fn serve(port: u16, stage: Stage) -> Result<(), BadInput> {
    let runtime = Builder::new_current_thread().enable_io().build();
    let runtime = runtime.map_err(|error| wrong(port, &error))?;
    LocalSet::new().block_on(&runtime, listen(port, stage))
}

fn wrong(port: u16, error: &std::io::Error) -> BadInput {
    BadInput(format!(
        "cannot listen on port {port} of 127.0.0.1: {error}; --port 0 picks a free port"
    ))
}

async fn listen(port: u16, stage: Stage) -> Result<(), BadInput> {
    let wrong = |error| wrong(port, &error);
    let stage = Rc::new(RefCell::new(stage));
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
    let listener = listener.map_err(wrong)?;
    let addr = listener.local_addr().map_err(wrong)?;
    sayln!("http://{addr}/ is ready; press Ctrl-C to stop");
    loop {
        let (stream, _) = listener.accept().await.map_err(wrong)?;
        let stage = Rc::clone(&stage);
        spawn_local(async move {
            let service = service_fn(move |request| {
                let stage = Rc::clone(&stage);
                async move { Ok::<_, Infallible>(answer(request, addr, &stage).await) }
            });
            let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
            // How a browser goes is its own affair.
            let _gone = connection.await;
        });
    }
}

async fn answer(
    request: Request<Incoming>,
    addr: SocketAddr,
    stage: &RefCell<Stage>,
) -> Response<Full<Bytes>> {
    // A page from elsewhere whose name leads here is not ours.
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
    // Browsers let pages from elsewhere send anything but this without asking.
    let asked = kind.is_some_and(|kind| kind == "application/json");
    match (request.method(), request.uri().path()) {
        (&Method::GET, "/") => respond(StatusCode::OK, "text/html; charset=utf-8", page()),
        (&Method::POST, "/wish") if asked => {
            let body = Limited::new(request.into_body(), MAX_BODY).collect().await;
            let body = body.map(|body| body.to_bytes()).unwrap_or_default();
            match serde_json::from_slice::<Wish>(&body) {
                Ok(wish) => {
                    let reply = stage.borrow_mut().fulfil(wish);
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

fn page() -> String {
    PAGE.replace("/* style */", &format!("{}{STYLE}", crate::page::STYLE))
        .replace("/* script */", SCRIPT)
}

fn respond(status: StatusCode, kind: &'static str, body: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    let kind = hyper::header::HeaderValue::from_static(kind);
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}
