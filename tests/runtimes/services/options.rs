//! What the options of a TCP socket do on simulated nodes.

use std::io::ErrorKind;

use serf_io::net::{TcpSocket, TcpStream, set_keepalive};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use super::sockets::{kind, observed};
use super::{SECOND, lasting, results, scenario, seconds};

/// Returns how and when a read ends on an idle connection, which is probed after 5, 7 and 9 seconds of silence.
fn idle_read(fault: &str, writes: bool) -> Option<(Result<(), ErrorKind>, u64)> {
    observed(&lasting("40s", 2, fault), async move |node| {
        let mut stream = TcpStream::connect("node-1:9").await?;
        set_keepalive(&stream, 5 * SECOND, 2 * SECOND, 3)?;
        sleep(2 * SECOND).await;
        if writes {
            stream.write_u8(1).await?;
        }
        let read = timeout(30 * SECOND, stream.read_u8()).await;
        Ok(read.ok().map(|read| (kind(read), seconds(node))))
    })
}

#[test]
fn keepalive_ends_a_connection_whose_peer_is_gone() {
    let timed_out = Some((Err(ErrorKind::TimedOut), 11));
    assert_eq!(
        idle_read("{ at = '1s', power_off.nodes = 1 }", false),
        timed_out
    );
    assert_eq!(
        idle_read("{ at = '1s', partition.side = 1 }", false),
        timed_out
    );
    assert_eq!(
        idle_read("{ at = '1s', for = '5s', power_off.nodes = 1 }", false),
        Some((Err(ErrorKind::ConnectionReset), 7))
    );
}

#[test]
fn keepalive_spares_a_peer_whose_host_answers() {
    assert_eq!(idle_read("", false), None);
    assert_eq!(
        idle_read("{ at = '1s', for = '35s', pause.nodes = 1 }", false),
        None
    );
    assert_eq!(
        idle_read("{ at = '1s', for = '7s', partition.side = 1 }", false),
        None
    );
}

#[test]
fn keepalive_does_not_apply_while_bytes_are_unacknowledged() {
    assert_eq!(idle_read("{ at = '1s', power_off.nodes = 1 }", true), None);
}

#[test]
fn a_listener_has_the_backlog_of_its_socket() {
    let connected = results(&scenario(1, ""), 0, async |_| {
        let socket = TcpSocket::new_v4()?;
        socket.bind("127.0.0.1:80".parse()?)?;
        let _listener = socket.listen(2)?;
        let mut streams = Vec::new();
        while let Ok(stream) = timeout(SECOND, TcpStream::connect("127.0.0.1:80")).await {
            streams.push(stream?);
        }
        Ok(streams.len())
    });
    // Linux admits one more.
    assert_eq!(connected, [3]);
}
