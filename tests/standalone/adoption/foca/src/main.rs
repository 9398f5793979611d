//! Joins the seeds given as arguments, prints membership changes, and leaves on Ctrl-C.
//!
//! Arguments: `ADDRESS [SEED]...`. foca performs no I/O, so this program has the socket and the timers.

use std::net::SocketAddr;
use std::num::NonZeroU32;

use foca::{AccumulatingRuntime, Config, Foca, PostcardCodec};
use rand::rngs::StdRng;
use tokio::net::UdpSocket;
use tokio::sync::mpsc::unbounded_channel;

const CLUSTER_SIZE: NonZeroU32 = NonZeroU32::new(10).unwrap();

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let bind: SocketAddr = args.next().ok_or("expected an address")?.parse()?;
    let socket = UdpSocket::bind(bind).await?;
    let rng: StdRng = rand::make_rng();
    let mut node = Foca::new(bind, Config::new_lan(CLUSTER_SIZE), rng, PostcardCodec);
    let mut output = AccumulatingRuntime::new();
    for seed in args {
        node.announce(seed.parse()?, &mut output)?;
    }

    let (fire, mut fired) = unbounded_channel();
    let mut datagram = [0; 1500];
    let mut has_left = false;
    loop {
        while let Some((to, bytes)) = output.to_send() {
            socket.send_to(&bytes, to).await?;
        }
        while let Some((delay, timer)) = output.to_schedule() {
            let fire = fire.clone();
            tokio::spawn(async move {
                tokio::time::sleep(delay).await;
                let _ = fire.send(timer);
            });
        }
        while let Some(change) = output.to_notify() {
            println!("{change:?}");
        }
        if has_left {
            return Ok(());
        }
        let handled = tokio::select! {
            len = socket.recv(&mut datagram) => node.handle_data(&datagram[..len?], &mut output),
            Some(timer) = fired.recv() => node.handle_timer(timer, &mut output),
            _ = tokio::signal::ctrl_c() => {
                has_left = true;
                node.leave_cluster(&mut output)
            }
        };
        if let Err(error) = handled {
            eprintln!("{error}");
        }
    }
}
