//! A program for the limits and the first moments that random programs do not reach.

use std::io;
use std::path::Path;

use serf_io::fs::{self, File};
use serf_io::net::UdpSocket;
use tokio::io::AsyncReadExt;
use tokio::time::timeout;

use super::{difference, on_tokio, shown};
use crate::{MILLISECOND, results, scenario};

async fn program(root: &Path) -> io::Result<Vec<String>> {
    let mut seen = Vec::new();
    for len in [255, 256] {
        seen.push(shown(fs::write(root.join("n".repeat(len)), "").await));
    }
    let (large, mut buffer) = (root.join("large"), vec![0; 3 << 20]);
    fs::write(&large, &buffer).await?;
    seen.push(shown(File::open(&large).await?.read(&mut buffer).await));

    let peer = UdpSocket::bind("127.0.0.1:0").await?;
    let socket = UdpSocket::bind("127.0.0.1:0").await?;
    seen.push(shown(socket.try_send_to(b"early", peer.local_addr()?)));
    // A socket that is connected elsewhere keeps its port, and refuses all others.
    peer.connect(peer.local_addr()?).await?;
    socket.connect(peer.local_addr()?).await?;
    seen.push(shown(socket.send(b"refused").await));
    let readable = timeout(50 * MILLISECOND, socket.readable()).await;
    seen.push(format!("{:?}", readable.map(shown)));
    seen.push(shown(socket.try_recv(&mut buffer)));
    seen.push(shown(socket.recv(&mut buffer).await));
    Ok(seen)
}

#[test]
fn a_program_observes_the_same_at_the_edges() {
    let root = tempfile::tempdir().unwrap();
    let real = on_tokio(program(root.path())).unwrap();
    let main = async |_: &_| Ok(program(Path::new("/tmp")).await?);
    let simulated = results(&scenario(1, ""), 0, main);
    assert_eq!(difference(&real, &simulated[0]), None);
}
