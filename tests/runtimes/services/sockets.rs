//! What the simulator's faults do to a service's own sockets.

use std::collections::BTreeSet;
use std::future::pending;
use std::io::{self, ErrorKind};
use std::time::Duration;

use serf_io::net::{TcpListener, TcpStream, UdpSocket, lookup_host};
use serf_sim_runtime::{Handle, Result, Sweep, Trial};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout};

use super::{MILLISECOND, SECOND, assert_mentions, lasting, results, scenario, seconds, service};

/// Runs `client` on node 0. The other nodes echo on port 7, and accept without reading on port 9.
pub(super) async fn beside_servers<T>(
    node: &Handle,
    client: impl Future<Output = Result<T>>,
) -> Result<T> {
    if node.name() == "node-0" {
        sleep(10 * MILLISECOND).await;
        return client.await;
    }
    let _deaf = TcpListener::bind("0.0.0.0:9").await?;
    let listener = TcpListener::bind("0.0.0.0:7").await?;
    loop {
        let (mut read, mut write) = listener.accept().await?.0.into_split();
        tokio::spawn(async move { tokio::io::copy(&mut read, &mut write).await });
    }
}

pub(super) fn observed<T: 'static>(
    scenario: &Trial,
    client: impl AsyncFn(&Handle) -> Result<T> + 'static,
) -> T {
    let main = async move |node: &Handle| beside_servers(node, client(node)).await;
    results(scenario, 0, main)
        .pop()
        .expect("the client has ended")
}

pub(super) fn kind<T>(result: io::Result<T>) -> Result<(), ErrorKind> {
    result.map(drop).map_err(|error| error.kind())
}

#[test]
fn a_crash_closes_a_connection_and_a_power_loss_leaves_it_half_open() {
    let after = |fault| {
        let fault = format!("{{ at = '1s', for = '2s', {fault}.nodes = 1 }}");
        observed(&scenario(2, &fault), async |_| {
            let mut stream = TcpStream::connect("node-1:7").await?;
            let idle = timeout(5 * SECOND, stream.read_u8()).await.map(kind).ok();
            stream.write_u8(1).await?;
            sleep(SECOND).await;
            Ok((idle, kind(stream.write_u8(1).await)))
        })
    };
    assert_eq!(
        after("crash"),
        (
            Some(Err(ErrorKind::UnexpectedEof)),
            Err(ErrorKind::BrokenPipe)
        )
    );
    assert_eq!(after("power_off"), (None, Err(ErrorKind::ConnectionReset)));
    assert_eq!(after("pause"), (None, Ok(())));
}

#[test]
fn a_dial_is_refused_waits_or_times_out_as_its_target_does() {
    let dial = |fault| {
        observed(&lasting("140s", 2, fault), async |node| {
            sleep(SECOND).await;
            Ok((kind(TcpStream::connect("node-1:7").await), seconds(node)))
        })
    };
    assert_eq!(
        dial("{ at = '1ms', crash.nodes = 1 }"),
        (Err(ErrorKind::ConnectionRefused), 1)
    );
    assert_eq!(
        dial("{ at = '1ms', power_off.nodes = 1 }"),
        (Err(ErrorKind::TimedOut), 128)
    );
    assert_eq!(
        dial("{ at = '1ms', for = '5s', pause.nodes = 1 }"),
        (Ok(()), 1)
    );
    assert_eq!(
        dial("{ at = '1ms', for = '5s', partition.side = 1 }"),
        (Ok(()), 8)
    );
}

#[test]
fn a_dial_to_a_dead_host_of_the_subnet_is_unreachable() {
    let main = async |node: &Handle| {
        beside_servers(node, async {
            sleep(SECOND).await;
            Ok((kind(TcpStream::connect("node-1:7").await), seconds(node)))
        })
        .await
    };
    let dial = |fault| results(&scenario(2, fault), 1, main);
    assert_eq!(
        dial("{ at = '1ms', power_off.nodes = 1 }"),
        [(Err(ErrorKind::HostUnreachable), 4)]
    );
    assert_eq!(
        dial("{ at = '1ms', for = '3s', power_off.nodes = 1 }"),
        [(Ok(()), 4)]
    );
}

#[test]
fn a_long_transfer_is_not_limited_by_the_first_window() {
    let distant = scenario(2, "{ at = '1ms', network.latency = '50ms' }");
    let took = observed(&distant, async |_| {
        let (mut read, mut write) = TcpStream::connect("node-1:7").await?.into_split();
        let began = Instant::now();
        tokio::spawn(async move { write.write_all(&vec![0; 16 << 20]).await });
        tokio::io::copy(&mut read, &mut tokio::io::sink()).await?;
        Ok(began.elapsed())
    });
    // At 256 KiB for each round trip, it would take 6.4 s.
    assert!(took < 3 * SECOND, "{took:?}");
}

#[test]
fn a_write_to_a_host_that_is_gone_times_out_after_a_quarter_of_an_hour() {
    let gone = lasting("17m", 2, "{ at = '1s', power_off.nodes = 1 }");
    let ended = observed(&gone, async |node| {
        let mut stream = TcpStream::connect("node-1:7").await?;
        sleep(2 * SECOND).await;
        stream.write_u8(1).await?;
        Ok((kind(stream.read_u8().await), seconds(node) / 60))
    });
    assert_eq!(ended, (Err(ErrorKind::TimedOut), 15));
}

#[test]
fn a_writer_waits_for_its_reader_until_that_host_has_rebooted() {
    let reboot = scenario(2, "{ at = '2s', for = '1s', power_off.nodes = 1 }");
    let ended = observed(&reboot, async |node| {
        let mut stream = TcpStream::connect("node-1:9").await?;
        Ok((
            kind(stream.write_all(&vec![0; 1 << 20]).await),
            seconds(node),
        ))
    });
    assert_eq!(ended, (Err(ErrorKind::ConnectionReset), 5));
}

#[test]
fn every_byte_arrives_under_loss_at_the_speed_of_its_link() {
    let faults = "{ at = '1ms', network.loss = 0.02 }, { at = '1ms', narrow = { nodes = 0, bytes_per_second = 200000, queue = 50000 } }";
    let took = observed(&scenario(2, faults), async |_| {
        let sent = Vec::from_iter((0..600_000_u32).map(|nth| (nth % 251) as u8));
        let (mut read, mut write) = TcpStream::connect("node-1:7").await?.into_split();
        let began = Instant::now();
        let copy = sent.clone();
        tokio::spawn(async move { write.write_all(&copy).await });
        let mut echoed = Vec::new();
        read.read_to_end(&mut echoed).await?;
        assert!(echoed == sent);
        Ok(began.elapsed())
    });
    assert!(took > 3 * SECOND, "{took:?}");
}

#[test]
fn a_read_can_end_after_any_packet_of_a_write() {
    let lengths = results(&scenario(2, ""), 0, async |node| {
        if node.name() == "node-1" {
            let (mut stream, _) = TcpListener::bind("0.0.0.0:7").await?.accept().await?;
            while stream.read_u8().await.is_ok() {
                stream.write_all(&[0; 4_000]).await?;
            }
            pending::<()>().await;
        }
        sleep(10 * MILLISECOND).await;
        let mut stream = TcpStream::connect("node-1:7").await?;
        let (mut buffer, mut lengths) = ([0; 4_000], BTreeSet::new());
        for _ in 0..30 {
            stream.write_u8(0).await?;
            let len = stream.read(&mut buffer).await?;
            stream.read_exact(&mut buffer[len..]).await?;
            lengths.insert(len);
        }
        Ok(lengths)
    });
    assert_eq!(lengths, [BTreeSet::from([1_448, 2_896, 4_000])]);
}

#[test]
fn a_stream_that_is_always_ready_lets_other_tasks_run() {
    let has_run = observed(&scenario(2, ""), async |_| {
        let mut stream = TcpStream::connect("node-1:7").await?;
        stream.shutdown().await?;
        stream.readable().await?;
        let during_reads = tokio::spawn(async {});
        for _ in 0..200 {
            assert_eq!(stream.read(&mut [0]).await?, 0);
        }
        let has_run = during_reads.is_finished();
        let during_writes = tokio::spawn(async {});
        for _ in 0..200 {
            assert!(stream.write(&[0]).await.is_err());
        }
        Ok((has_run, during_writes.is_finished()))
    });
    assert_eq!(has_run, (true, true));
}

#[test]
fn time_passes_in_a_loop_that_only_sends_datagrams() {
    let is_cut_short = results(&scenario(1, ""), 0, async |_| {
        let socket = UdpSocket::bind("127.0.0.1:7").await?;
        let flood = async {
            for _ in 0..10_000 {
                socket.send_to(&[], "127.0.0.1:7").await.unwrap();
            }
        };
        Ok(timeout(5 * MILLISECOND, flood).await.is_err())
    });
    assert_eq!(is_cut_short, [true]);
}

#[test]
fn a_name_follows_its_node_to_a_new_address() {
    let moved = scenario(2, "{ at = '1s', for = '1s', move.nodes = 1 }");
    observed(&moved, async |_| {
        let old = lookup_host("node-1:7").await?.next().ok_or("no address")?;
        sleep(3 * SECOND).await;
        assert!(timeout(SECOND, TcpStream::connect(old)).await.is_err());
        assert_ne!(TcpStream::connect("node-1:7").await?.peer_addr()?, old);
        assert!(lookup_host("nod-1:7").await.is_err());
        Ok(())
    });
}

/// Returns how long a direct message of node 0 takes, after it has flooded node 1 with datagrams or has not.
fn message_time(floods: bool) -> Duration {
    let narrow = "{ at = '1ms', narrow = { nodes = 0, bytes_per_second = 100000, queue = 50000 } }";
    let main = async move |node: &Handle| {
        let _messages = node.events();
        beside_servers(node, async {
            let socket = UdpSocket::bind("0.0.0.0:0").await?;
            for _ in 0..if floods { 20 } else { 0 } {
                socket.send_to(&[0; 1_000], "node-1:5").await?;
            }
            let began = Instant::now();
            node.send("node-1", b"").await?;
            Ok(began.elapsed())
        })
        .await
    };
    results(&scenario(2, narrow), 0, main)[0]
}

#[test]
fn sockets_and_gossip_share_a_link() {
    assert!(message_time(false) < 20 * MILLISECOND);
    assert!(message_time(true) > 150 * MILLISECOND);
}

#[test]
fn traffic_shows_in_the_report_and_behind_a_failure() {
    let calling = || {
        service(async |node| {
            beside_servers(node, async {
                let mut stream = TcpStream::connect("node-1:7").await?;
                for _ in 0..5 {
                    stream.write_all(b"ping").await?;
                    timeout(SECOND, stream.read_u32()).await??;
                    sleep(SECOND).await;
                }
                pending().await
            })
            .await
        })
    };
    let report = calling().run(&scenario(2, ""), 0).unwrap();
    assert_eq!(report.tally("connections of services"), Some(1));
    assert_eq!(report.tally("bytes of services"), Some(40));

    let faults =
        "{ at = '1s', drift = { nodes = 1, ppm = 100 } }, { at = '2500ms', partition.side = 1 }";
    let error = Sweep::new(0..1).run(|_| scenario(2, faults), calling);
    let parts = [
        "Shrunk to 1 of 2",
        "Last traffic of node-0",
        "node-0 wrote 4 bytes to node-1: \"ping\", but a partition is in the way",
    ];
    assert_mentions(&error.unwrap_err().to_string(), &parts);
}

#[test]
fn a_failure_follows_the_traffic_to_an_obstacle_between_other_nodes() {
    let proxied = || {
        service(async |node| {
            if node.name() == "node-1" {
                let listener = TcpListener::bind("0.0.0.0:80").await?;
                let (mut client, _) = listener.accept().await?;
                let mut backend = TcpStream::connect("node-2:7").await?;
                tokio::io::copy_bidirectional(&mut client, &mut backend).await?;
            }
            beside_servers(node, async {
                let mut stream = TcpStream::connect("node-1:80").await?;
                loop {
                    stream.write_all(b"ping").await?;
                    timeout(SECOND, stream.read_u32()).await??;
                    sleep(SECOND).await;
                }
            })
            .await
        })
    };
    let fault = "{ at = '2500ms', power_off.nodes = 2 }";
    let error = Sweep::new(0..1).run(|_| scenario(3, fault), proxied);
    let error = error.unwrap_err().to_string();
    let (_, chain) = error
        .split_once("From node-0 to the nearest obstacle:\n")
        .expect(&error);
    let steps = chain
        .lines()
        .take(2)
        .map(|it| it.split_once("s ").unwrap().1);
    let expected = [
        "node-0 wrote 4 bytes to node-1: \"ping\"",
        "node-1 wrote 4 bytes to node-2: \"ping\", but that host has no power",
    ];
    assert_eq!(Vec::from_iter(steps), expected);
}
