//! A feed on tonic. Each instance streams a number once a second, and follows the stream of one other member.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use futures_lite::stream;
use hyper::http::uri::PathAndQuery;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use serf_io::net::TcpStream;
use serf_tokio::Handle;
use tokio::time::sleep;
use tonic::body::Body;
use tonic::codegen::BoxFuture;
use tonic::transport::{Endpoint, Server};
use tonic_prost::ProstCodec;
use tower::{Service, service_fn};

use crate::{Result, SECOND, address_of, listen_and_join};

#[derive(Clone, PartialEq, prost::Message)]
pub struct Update {
    #[prost(string, tag = "1")]
    pub source: String,
    #[prost(uint64, tag = "2")]
    pub number: u64,
}

/// What tonic would generate from `service Feed { rpc Follow(Empty) returns (stream Update); }`.
#[derive(Clone)]
struct Feed {
    source: String,
}

impl Service<Request<Body>> for Feed {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<std::result::Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let source = self.source.clone();
        let follow = service_fn(move |_: tonic::Request<()>| {
            let first = Update {
                source: source.clone(),
                number: 0,
            };
            let updates = stream::unfold(first, |mut update| async move {
                sleep(SECOND).await;
                update.number += 1;
                Some((Ok::<_, tonic::Status>(update.clone()), update))
            });
            std::future::ready(Ok::<_, tonic::Status>(tonic::Response::new(updates)))
        });
        Box::pin(async move {
            let mut grpc = tonic::server::Grpc::new(ProstCodec::<Update, ()>::default());
            Ok(grpc.server_streaming(follow, request).await)
        })
    }
}

/// Passes on the updates of the instance at this address, until the stream fails.
async fn follow(addr: SocketAddr, pings: bool, on_update: &impl Fn(Update)) -> Result {
    let mut endpoint = Endpoint::from_shared(format!("http://{addr}"))?.connect_timeout(SECOND);
    if pings {
        endpoint = endpoint
            .http2_keep_alive_interval(3 * SECOND)
            .keep_alive_timeout(3 * SECOND);
    }
    let connector =
        service_fn(move |_| async move { TcpStream::connect(addr).await.map(TokioIo::new) });
    let mut client = tonic::client::Grpc::new(endpoint.connect_with_connector(connector).await?);
    client.ready().await?;
    let path = PathAndQuery::from_static("/Feed/Follow");
    let codec = ProstCodec::<(), Update>::default();
    let response = client
        .server_streaming(tonic::Request::new(()), path, codec)
        .await?;
    let mut updates = response.into_inner();
    while let Some(update) = updates.message().await? {
        on_update(update);
    }
    Ok(())
}

/// Serves and follows until the node is asked to stop. Without `pings`, it has a planted bug.
pub async fn run(
    node: &Handle,
    seeds: &[String],
    pings: bool,
    on_update: impl Fn(Update),
) -> Result {
    let listener = listen_and_join(node, seeds).await?;
    let incoming = stream::poll_fn(|cx| {
        listener
            .poll_accept(cx)
            .map_ok(|(stream, _)| stream)
            .map(Some)
    });
    let source = node.name().to_string();
    let server = Server::builder().serve_with_incoming(Feed { source }, incoming);

    let view = node.view().await?;
    let following = async {
        loop {
            let ranked = view.owners(node.random().to_le_bytes(), 2);
            let other = ranked.iter().find(|member| member.name() != node.name());
            if let Some(addr) = other.and_then(address_of) {
                // Whatever has ended the stream, another member may do better.
                let _ = follow(addr, pings, &on_update).await;
            }
            sleep(SECOND).await;
        }
    };
    tokio::select! {
        served = server => served?,
        requested = node.stop_requested() => requested?,
        () = following => {}
    }
    node.leave().await?;
    Ok(())
}
