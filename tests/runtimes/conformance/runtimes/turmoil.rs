//! turmoil, with a host for each address. The test itself is a client of the simulation.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::time::Duration;

use async_channel::{Receiver, Sender, bounded, unbounded};
use serf_runtime::{BindError, Events, Handle, Options};

use crate::Runtime;

/// The host on which the test runs.
pub(crate) const TEST_HOST: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);

/// A simulation on the thread of the test.
#[derive(Debug)]
pub enum Turmoil {}

type Job = Pin<Box<dyn Future<Output = ()>>>;

/// The hosts of a simulation. A client cannot add one, so the loop that steps the simulation does.
#[derive(Default)]
struct Hosts {
    assigned: u32,
    jobs: BTreeMap<IpAddr, Sender<Job>>,
    to_add: Vec<(IpAddr, Receiver<Job>)>,
}

thread_local! {
    static HOSTS: RefCell<Hosts> = RefCell::default();
}

/// Returns an address that no host has yet.
pub(crate) fn fresh_ip() -> Ipv4Addr {
    HOSTS.with_borrow_mut(|hosts| {
        hosts.assigned += 1;
        Ipv4Addr::from_bits(TEST_HOST.to_bits() + hosts.assigned)
    })
}

/// Runs a future on the host with this address, which is added if necessary.
pub(crate) async fn on_host<T: 'static>(ip: IpAddr, job: impl Future<Output = T> + 'static) -> T {
    let (reply, output) = bounded(1);
    HOSTS.with_borrow_mut(|hosts| {
        let jobs = hosts.jobs.entry(ip).or_insert_with(|| {
            let (jobs, queue) = unbounded();
            hosts.to_add.push((ip, queue));
            jobs
        });
        let job = async move { drop(reply.try_send(job.await)) };
        jobs.try_send(Box::pin(job)).expect("the host runs");
    });
    output.recv().await.expect("the job does not panic")
}

/// Returns the address at which other nodes are to reach this one.
fn host_of(options: &Options) -> IpAddr {
    match options.bind.parse::<SocketAddr>() {
        Ok(addr) if !addr.ip().is_unspecified() => addr.ip(),
        _ => {
            let advertised = options.advertise.as_ref().and_then(|ip| ip.parse().ok());
            advertised.unwrap_or_else(|| fresh_ip().into())
        }
    }
}

impl Runtime for Turmoil {
    fn run(test: impl Future<Output = ()> + 'static) {
        // The suite's nodes wait only 40 ms for an ack.
        let mut sim = serf_turmoil::builder(1)
            .tick_duration(Duration::from_millis(1))
            .max_message_latency(Duration::from_millis(5))
            .build();
        sim.client(TEST_HOST, async {
            test.await;
            Ok(())
        });
        while !sim.step().expect("the test passes") {
            for (ip, jobs) in HOSTS.with_borrow_mut(|hosts| std::mem::take(&mut hosts.to_add)) {
                sim.host(ip, move || {
                    let jobs = jobs.clone();
                    async move {
                        while let Ok(job) = jobs.recv().await {
                            tokio::task::spawn_local(job);
                        }
                        Ok(())
                    }
                });
            }
        }
        HOSTS.take();
    }

    async fn bind_with_events(options: Options) -> Result<(Handle, Events), BindError> {
        on_host(host_of(&options), serf_turmoil::bind_with_events(options)).await
    }

    async fn bind(options: Options) -> Result<Handle, BindError> {
        on_host(host_of(&options), serf_turmoil::bind(options)).await
    }

    async fn sleep(duration: Duration) {
        tokio::time::sleep(duration).await;
    }
}
