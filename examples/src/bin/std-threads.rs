//! A minimal adapter: `serf-core` on the standard library's sockets and threads.
//!
//! One thread reads datagrams, one accepts connections, and one reads each stream. All of them send
//! their input to the main thread, which owns the node. It prints events, and leaves when standard
//! input ends. A real adapter would also write to streams without blocking the node, and back off when
//! it runs out of file descriptors.

use std::collections::HashMap;
use std::io::{self, Read as _, Write as _};
use std::net::Shutdown::{Both, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::mpsc::{Sender, channel};
use std::thread::spawn;
use std::time::{Instant as SystemInstant, SystemTime};

use serf_core::StreamInput::{Data, Failed, Finished, Opened};
use serf_core::{Action, Config, Event, Identity, Instant, Name, Node, Params, StreamId};
use serf_examples::{Args, Result, say};

enum Input {
    Datagram(SocketAddr, Vec<u8>),
    Accepted(SocketAddr, TcpStream),
    Dialled(StreamId, io::Result<TcpStream>),
    Read(StreamId, io::Result<Vec<u8>>),
    Leave,
}

fn receive(socket: UdpSocket, inputs: Sender<Input>) {
    let mut buf = [0; 65_536];
    loop {
        // An error is about an earlier datagram.
        if let Ok((len, from)) = socket.recv_from(&mut buf) {
            let _ = inputs.send(Input::Datagram(from, buf[..len].to_vec()));
        }
    }
}

fn accept(listener: TcpListener, inputs: Sender<Input>) {
    loop {
        if let Ok((stream, from)) = listener.accept() {
            let _ = inputs.send(Input::Accepted(from, stream));
        }
    }
}

/// Reads on a thread of its own, and gives the stream back for writing.
fn read(id: StreamId, stream: TcpStream, inputs: &Sender<Input>) -> io::Result<TcpStream> {
    let mut reader = stream.try_clone()?;
    let inputs = inputs.clone();
    spawn(move || {
        let mut buf = [0; 16 * 1024];
        loop {
            let read = reader.read(&mut buf);
            let has_ended = matches!(read, Ok(0) | Err(_));
            let _ = inputs.send(Input::Read(id, read.map(|len| buf[..len].to_vec())));
            if has_ended {
                break;
            }
        }
    });
    Ok(stream)
}

fn main() -> Result {
    let args = Args::parse()?;
    let addr: SocketAddr = args.bind.parse()?;
    let seeds = args.seeds.iter().map(|seed| seed.parse::<SocketAddr>());
    let seeds = seeds.collect::<std::result::Result<Vec<_>, _>>()?;
    let udp = UdpSocket::bind(addr)?;
    let tcp = TcpListener::bind(addr)?;
    let socket = udp.try_clone()?;
    let (sender, inputs) = channel();
    let [datagrams, accepted, typed] = [&sender; 3].map(Sender::clone);
    spawn(|| receive(socket, datagrams));
    spawn(|| accept(tcp, accepted));
    spawn(move || io::copy(&mut io::stdin(), &mut io::sink()).map(|_| typed.send(Input::Leave)));

    let start = SystemInstant::now();
    let clock = || Instant::ZERO + start.elapsed();
    let wall_time = || SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(|error| error.to_string())?;
    let identity = Identity::new(Name::new(&args.name)?, addr);
    let params = Params::new(Config::local())?;
    let mut node = Node::start(identity, params, seed, wall_time(), clock())?;
    if !seeds.is_empty() {
        node.join(&seeds, clock())?;
    }
    let mut streams: HashMap<StreamId, TcpStream> = HashMap::new();
    let mut buf = Vec::new();
    loop {
        // Drain: do all that the node asks for, until it says how long to wait.
        let deadline = loop {
            buf.clear();
            match node.poll_action(&mut buf) {
                Action::SendDatagram { to } => drop(udp.send_to(&buf, to)),
                Action::OpenStream { id, to } => {
                    let sender = sender.clone();
                    let timeout = node.params().stream_timeout;
                    let dial = move || TcpStream::connect_timeout(&to, timeout);
                    spawn(move || sender.send(Input::Dialled(id, dial())));
                }
                Action::WriteStream { id } => {
                    // A stream that broke is reported by its reader.
                    let _ = streams.get(&id).map(|mut stream| stream.write_all(&buf));
                }
                Action::CloseStream { id, abort } => {
                    let how = if abort { Both } else { Write };
                    let _ = streams.remove(&id).map(|stream| stream.shutdown(how));
                }
                Action::Event(Event::Member(change)) => {
                    say(format_args!("{} {}", change.kind, change.member.name()));
                }
                Action::Event(Event::User(event)) => {
                    let from = event.from.as_deref().unwrap_or("?");
                    say(format_args!(
                        "{from}: {}",
                        String::from_utf8_lossy(&event.payload)
                    ));
                }
                // This program handles no requests, and the requester need not wait to learn that.
                Action::Event(Event::Request(request)) => drop(node.reply(&request, None, clock())),
                Action::Event(_) | Action::Answer { .. } | Action::QueryEnded { .. } => {}
                Action::Done { outcome, .. } => say(format_args!("{outcome:?}")),
                Action::Wait(Some(deadline)) => break deadline,
                Action::Wait(None) => return Ok(()),
            }
        };
        // Wait, take what has come, and only then let timers fire.
        let first = inputs.recv_timeout(deadline.since(clock())).ok();
        let now = clock();
        node.set_wall_time(wall_time(), now);
        for input in first.into_iter().chain(inputs.try_iter()) {
            match input {
                Input::Datagram(from, bytes) => node.handle_datagram(from, &bytes, now),
                Input::Accepted(from, stream) => {
                    if let Some(id) = node.accept_stream(from, now) {
                        streams.insert(id, read(id, stream, &sender)?);
                    }
                }
                Input::Dialled(id, Ok(stream)) => {
                    streams.insert(id, read(id, stream, &sender)?);
                    node.handle_stream(id, Opened, now);
                }
                Input::Read(id, Ok(b)) if b.is_empty() => node.handle_stream(id, Finished, now),
                Input::Read(id, Ok(bytes)) => node.handle_stream(id, Data(&bytes), now),
                Input::Dialled(id, Err(error)) | Input::Read(id, Err(error)) => {
                    node.handle_stream(id, Failed((&error).into()), now);
                }
                Input::Leave => drop(node.leave(now)),
            }
        }
        node.handle_tick(now);
    }
}
