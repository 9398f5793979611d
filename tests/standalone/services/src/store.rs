//! A sharded store on axum. Each instance writes a key once a second, to the member that owns it.
//!
//! A key that a member has confirmed stays there for as long as that member keeps its disk.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use axum::Router;
use axum::extract::{self, State};
use axum::routing::put;
use hyper::{Method, StatusCode};
use serf_io::net::TcpStream;
use serf_tokio::{Handle, Name};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use crate::log::Log;
use crate::{Result, SECOND, address_of, http, listen_and_join};

/// The keys of one instance.
struct Shard {
    /// Its first line is the name of the disk, and each further one a key.
    log: Log,
    disk: String,
    keys: BTreeSet<String>,
    syncs: bool,
}

type Shared = Arc<Mutex<Shard>>;

impl Shard {
    async fn add(&mut self, key: String) -> std::io::Result<()> {
        if self.log.is_empty() {
            self.log.append(&self.disk, true).await?;
        }
        self.log.append(&key, self.syncs).await?;
        self.keys.insert(key);
        Ok(())
    }
}

async fn put_key(
    State(shard): State<Shared>,
    extract::Path(key): extract::Path<String>,
) -> (StatusCode, String) {
    if key.contains('\n') {
        return (StatusCode::BAD_REQUEST, "a key is one line".to_owned());
    }
    let mut shard = shard.lock().await;
    match shard.add(key).await {
        Ok(()) => (StatusCode::OK, shard.disk.clone()),
        Err(error) => (StatusCode::INSUFFICIENT_STORAGE, error.to_string()),
    }
}

async fn get_key(
    State(shard): State<Shared>,
    extract::Path(key): extract::Path<String>,
) -> (StatusCode, String) {
    let shard = shard.lock().await;
    let status = if shard.keys.contains(&key) {
        StatusCode::OK
    } else {
        StatusCode::NOT_FOUND
    };
    (status, shard.disk.clone())
}

/// Asks the instance at this address about a key. A success or a miss has the name of its disk.
pub async fn call(addr: SocketAddr, method: Method, key: &str) -> Result<(StatusCode, String)> {
    let exchange = async {
        let stream = TcpStream::connect(addr).await?;
        http::request(stream, method, &format!("/keys/{key}"), String::new()).await
    };
    timeout(SECOND, exchange).await?
}

/// A key that a member has confirmed.
#[derive(Debug, Clone)]
pub struct Receipt {
    pub key: String,
    pub holder: Name,
    pub disk: String,
}

/// Serves and writes until the node is asked to stop. Without `syncs`, it has a planted bug.
pub async fn run(
    node: &Handle,
    seeds: &[String],
    file: &Path,
    syncs: bool,
    on_receipt: impl Fn(Receipt),
) -> Result {
    let (log, lines) = Log::open(file).await?;
    let mut lines = lines.into_iter();
    let shard = Shard {
        log,
        disk: lines
            .next()
            .unwrap_or_else(|| format!("{:016x}", node.random())),
        keys: lines.collect(),
        syncs,
    };
    let routes = Router::new().route("/keys/{key}", put(put_key).get(get_key));
    let routes = routes.with_state(Arc::new(Mutex::new(shard)));
    let stopping = node.clone();
    let server = axum::serve(listen_and_join(node, seeds).await?, routes);
    let server =
        server.with_graceful_shutdown(async move { stopping.stop_requested().await.unwrap_or(()) });
    let server = tokio::spawn(server.into_future());

    let view = node.view().await?;
    while !node.is_stop_requested() {
        let key = format!("{:016x}", node.random());
        if let Some(owner) = view.owners(&key, 1).pop()
            && let Some(addr) = address_of(&owner)
            && let Ok((StatusCode::OK, disk)) = call(addr, Method::PUT, &key).await
        {
            let holder = owner.name().clone();
            on_receipt(Receipt { key, holder, disk });
        }
        sleep(SECOND).await;
    }
    node.leave().await?;
    // A client whose host has lost its power never closes its connection.
    if let Ok(served) = timeout(5 * SECOND, server).await {
        served??;
    }
    Ok(())
}
