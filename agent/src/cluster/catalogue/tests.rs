//! Self-preservation and flap damping, fed by the real failure detector in simulated clusters.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use serf_core::{Instant, Status};
use serf_sim::{Cut, World};

use super::damping::{Flaps, damp};
use super::doubt::{Dialled, Doubt, Missing};
use super::*;

const SEEDS: Range<u64> = 0..10;
const POLICY: Policy = Policy {
    below: 0.5,
    timeout: Duration::from_secs(200),
    limit: Duration::from_secs(500),
    expects_peers: true,
    restored_peers: true,
    verifies_backends: false,
};

/// Node 0 is a load balancer. Node `n` offers `web` on port `n`.
struct Cluster {
    world: World,
    doubt: Doubt,
    flaps: Flaps,
    events_read: usize,
    /// How each node's service answers the balancer. Gossip ports are silent.
    services: Vec<Dialled>,
    /// The number of listed backends, after each change.
    history: Vec<usize>,
    trust: Trust,
}

impl Cluster {
    fn new(seed: u64, backends: usize) -> Self {
        println!("seed {seed}, {backends} backends");
        let mut world = World::builder(seed)
            .nodes(backends + 1)
            .joined()
            .unchecked()
            .build();
        world.log_events();
        let mut cluster = Self {
            doubt: Doubt::new(POLICY, world.name(0), Vec::new(), Duration::ZERO),
            world,
            flaps: Flaps::default(),
            events_read: 0,
            services: vec![Dialled::Accepted; backends + 1],
            history: Vec::new(),
            trust: Trust::Alone,
        };
        assert_eq!(cluster.run(2), backends);
        cluster
    }

    fn now(&self) -> Duration {
        self.world.now().since(Instant::ZERO)
    }

    fn isolate(&mut self, node: usize) {
        let others = (0..self.world.len()).filter(|other| *other != node);
        self.world.cut(Cut::between([node], others));
    }

    fn stop(&mut self, nodes: Range<usize>, service: Dialled) {
        for node in nodes {
            self.world.crash(node);
            self.services[node] = service;
        }
    }

    /// Returns the number of backends that are listed after `seconds`.
    fn run(&mut self, seconds: u32) -> usize {
        (0..seconds).for_each(|_| self.step());
        self.history.dedup();
        *self.history.last().unwrap()
    }

    fn step(&mut self) {
        self.world.run_for(Duration::from_secs(1)).unwrap();
        let (now, events) = (self.now(), &self.world.events()[self.events_read..]);
        self.events_read += events.len();
        for logged in events.iter().filter(|it| it.node == 0) {
            self.flaps.record(&logged.event, now);
        }
        let node = self.world.node(0).unwrap();
        let host = |member| {
            let mut host = Host::new(&member, None);
            let port = self.world.index_of(member.name()).unwrap() as u16;
            host.instances
                .extend((port > 0).then(|| Arc::new(Instance::new("web", port))));
            Arc::new(host)
        };
        let mut hosts: Vec<_> = node.members().map(host).collect();
        hosts.sort_by(|a, b| a.name.cmp(&b.name));
        (hosts, self.trust) = self.doubt.observe(&hosts, node.health_score(), now);
        damp(&mut hosts, &self.flaps.flapping(now));
        let web = Directory::new(hosts).services.remove("web");
        self.history.push(web.unwrap_or_default().usable.len());
        let round = self.doubt.targets().into_iter().map(|addr| {
            let service = self.services.get(usize::from(addr.port()));
            (addr, service.copied().unwrap_or(Dialled::Silent))
        });
        self.doubt.record(&round.collect(), now);
    }
}

#[test]
fn scaling_down_never_lists_a_dropped_backend_again() {
    for seed in SEEDS {
        for answer in [Dialled::Refused, Dialled::Silent] {
            let mut cluster = Cluster::new(seed, 10);
            for node in 4..11 {
                cluster.stop(node..node + 1, answer);
                cluster.run(2 * seed as u32);
            }
            assert_eq!((cluster.run(120), cluster.trust), (3, Trust::Sure));
            assert!(
                cluster.history.iter().rev().is_sorted(),
                "{:?}",
                cluster.history
            );
        }
    }
}

#[test]
fn a_balancer_cut_off_from_gossip_keeps_exactly_the_healthy_backends() {
    for (seed, backends) in SEEDS.zip([1, 2, 3, 10, 30].into_iter().cycle()) {
        let mut cluster = Cluster::new(seed, backends);
        cluster.isolate(0);
        cluster.run(400);
        assert!(matches!(cluster.trust, Trust::Doubt { .. }));
        cluster.services[1] = Dialled::Refused;
        cluster.run(3);
        cluster.services[1] = Dialled::Accepted;
        cluster.run(3);
        cluster.world.heal_all();
        cluster.run(90);
        assert_eq!(cluster.history, [backends, backends - 1, backends]);
        assert_eq!(cluster.trust, Trust::Sure);
    }
}

#[test]
fn doubt_survives_a_restart_and_ends_on_time() {
    // A service that never accepts a connection may use UDP.
    for (answer, end) in [
        (Dialled::Silent, 200),
        (Dialled::Refused, 200),
        (Dialled::Accepted, 500),
    ] {
        let mut cluster = Cluster::new(0, 5);
        cluster.services.fill(answer);
        cluster.isolate(0);
        cluster.run(150);
        let now = cluster.now();
        let saved = serde_json::to_string(&cluster.doubt.save()).unwrap();
        let saved = serde_json::from_str(&saved).unwrap();
        cluster.world.restart(0);
        cluster.doubt = Doubt::new(POLICY, cluster.world.name(0), saved, now);
        cluster.run(end - 150);
        assert_eq!(cluster.history, [5]);
        assert_eq!((cluster.run(100), cluster.trust), (0, Trust::Sure));
    }
}

/// Drives [`Doubt`] for the node `lb` without a failure detector.
struct Balancer(Doubt);

impl Balancer {
    fn new(saved: Vec<Missing>) -> Self {
        Self(Doubt::new(POLICY, "lb", saved, Duration::ZERO))
    }

    fn observe(&mut self, second: u64, peers: &[Host]) -> (Vec<Arc<Host>>, Trust) {
        let lb = fixture::host("lb", "10.0.0.100", Status::Alive, &[]);
        let mut hosts: Vec<_> = peers.iter().cloned().chain([lb]).map(Arc::new).collect();
        hosts.sort_by(|a, b| a.name.cmp(&b.name));
        self.0.observe(&hosts, 0, Duration::from_secs(second))
    }

    /// Returns the members whose `web` is listed, once `refused` have refused and all others accepted.
    fn listed(&mut self, second: u64, peers: &[Host], refused: &[&str]) -> (String, Trust) {
        let now = Duration::from_secs(second);
        self.observe(second, peers);
        let dial = |addr: SocketAddr| match refused.contains(&&*addr.to_string()) {
            true => (addr, Dialled::Refused),
            false => (addr, Dialled::Accepted),
        };
        self.0
            .record(&self.0.targets().into_iter().map(dial).collect(), now);
        let (hosts, trust) = self.observe(second, peers);
        let web = Directory::new(hosts)
            .services
            .remove("web")
            .unwrap_or_default();
        let names: Vec<_> = web.usable.iter().map(|it| &*it.host.name).collect();
        (names.join(" "), trust)
    }
}

fn backend(n: u8, status: Status) -> Host {
    let (name, ip) = (format!("w{n}"), format!("10.0.0.{n}"));
    let mut host = fixture::host(&name, &ip, Status::Alive, &[("svc:web", "80")]);
    host.status = status;
    host
}

/// Returns a balancer that has seen this many backends fail at once, and those backends.
fn after_mass_failure(backends: u8) -> (Balancer, Vec<Host>) {
    let mut lb = Balancer::new(Vec::new());
    let all = |status| Vec::from_iter((101..=100 + backends).map(|n| backend(n, status)));
    lb.listed(1, &all(Status::Alive), &[]);
    (lb, all(Status::Failed))
}

#[test]
fn members_that_accept_no_connection_take_turns_at_any_size() {
    for (backends, answer) in [
        (20, Dialled::Silent),
        (150, Dialled::Silent),
        (150, Dialled::Refused),
    ] {
        let (mut lb, failed) = after_mass_failure(backends);
        let mut round = |second| {
            lb.observe(second, &failed);
            let targets = lb.0.targets();
            let results = targets.iter().map(|addr| (*addr, answer)).collect();
            lb.0.record(&results, Duration::from_secs(second));
            targets
        };
        let all = round(2);
        assert_eq!(all.len(), 2 * failed.len());
        let mut retried = BTreeSet::new();
        for second in 0..u64::from(backends).div_ceil(4) {
            let targets = round(3 + second);
            assert_eq!(targets.len(), 8, "four members, with two ports each");
            retried.extend(targets);
        }
        assert_eq!(retried, all);
    }
}

#[test]
fn backends_that_accept_again_together_are_listed_within_two_rounds() {
    let (mut lb, failed) = after_mass_failure(150);
    let addresses: Vec<_> = failed
        .iter()
        .map(|it| format!("{}:80", it.addr.ip()))
        .collect();
    let addresses: Vec<_> = addresses.iter().map(String::as_str).collect();
    let mut listed = |second, refused| {
        lb.listed(second, &failed, refused)
            .0
            .split_whitespace()
            .count()
    };
    assert_eq!(listed(2, &[]), 150);
    assert_eq!(listed(3, &addresses), 0);
    assert_eq!(listed(4, &addresses), 0);
    listed(5, &[]);
    assert_eq!(listed(6, &[]), 150);
    // Those that accept are still dialled in every round.
    assert_eq!(listed(7, &addresses[149..]), 149);
}

#[test]
fn a_minority_drops_silent_failed_members_whichever_live_one_it_reaches() {
    for near in [181, 250] {
        let (mut lb, mut hosts) = after_mass_failure(150);
        hosts[80..]
            .iter_mut()
            .for_each(|host| host.status = Status::Alive);
        let near = SocketAddr::from(([10, 0, 0, near], 80));
        let dial = |addr| {
            (
                addr,
                if addr == near {
                    Dialled::Accepted
                } else {
                    Dialled::Silent
                },
            )
        };
        let is_any_kept = |lb: &mut Balancer, second| {
            lb.observe(second, &hosts)
                .0
                .iter()
                .any(|host| host.is_preserved())
        };
        assert!(is_any_kept(&mut lb, 2));
        for second in 2..6 {
            let round = lb.0.targets().into_iter().map(dial).collect();
            lb.0.record(&round, Duration::from_secs(second));
        }
        assert!(!is_any_kept(&mut lb, 6));
    }
}

#[test]
fn an_address_that_another_member_takes_is_no_evidence() {
    let same = fixture::host("x", "10.0.0.1", Status::Alive, &[]);
    let mut other_port = same.clone();
    other_port.addr.set_port(1);
    let mut instance_only = fixture::host("x", "10.0.0.9", Status::Alive, &[("svc:admin", "80")]);
    Arc::make_mut(&mut instance_only.instances[0]).address = Some([10, 0, 0, 1].into());
    for newcomer in [same, other_port, instance_only] {
        let mut lb = Balancer::new(Vec::new());
        lb.listed(1, &[1, 2, 3].map(|n| backend(n, Status::Alive)), &[]);
        let failed = [1, 2, 3].map(|n| backend(n, Status::Failed));
        assert_eq!(lb.listed(2, &failed, &["10.0.0.1:80"]).0, "w2 w3");
        assert_eq!(
            lb.listed(3, &[&failed[..], &[newcomer]].concat(), &[]).0,
            "w2 w3"
        );
        assert_eq!(lb.listed(4, &failed, &[]).0, "w2 w3");
    }
}

#[test]
fn an_instance_can_opt_out_of_self_preservation() {
    let mut lb = Balancer::new(Vec::new());
    let mut hosts = [1, 2].map(|n| backend(n, Status::Alive));
    Arc::make_mut(&mut hosts[0].instances[0]).preserve = false;
    assert_eq!(lb.listed(1, &hosts, &[]).0, "w1 w2");
    hosts.iter_mut().for_each(|it| it.status = Status::Failed);
    assert_eq!(lb.listed(2, &hosts, &[]).0, "w2");
}

#[test]
fn a_restarted_node_keeps_the_members_that_it_has_yet_to_meet() {
    let hosts = [1, 2, 3].map(|n| backend(n, Status::Alive));
    let restarted = || {
        let mut before = Balancer::new(Vec::new());
        before.listed(1, &hosts, &[]);
        let mut lb = Balancer::new(before.0.save());
        assert_eq!(lb.listed(1000, &[], &[]), (String::new(), Trust::Alone));
        assert_eq!(lb.0.save(), before.0.save());
        lb
    };
    let mut lb = restarted();
    assert_eq!(
        lb.listed(1001, &hosts[..2], &[]),
        ("w1 w2 w3".to_owned(), Trust::Sure)
    );
    assert_eq!(lb.listed(1031, &hosts[..2], &[]).0, "w1 w2");

    let mut lb = restarted();
    assert_eq!(lb.listed(1001, &hosts[..1], &[]).0, "w1 w2 w3");
    assert_eq!(lb.listed(1190, &hosts[..1], &[]).0, "w1 w2 w3");
    assert_eq!(
        lb.listed(1202, &hosts[..1], &[]),
        ("w1".to_owned(), Trust::Sure)
    );

    let left = ["10.0.0.2:7946", "10.0.0.3:7946"];
    assert_eq!(restarted().listed(1001, &hosts[..1], &left).0, "w1");
}

#[test]
fn a_single_failure_is_believed_even_if_the_service_answers() {
    let mut cluster = Cluster::new(0, 5);
    cluster.stop(1..2, Dialled::Accepted);
    assert_eq!((cluster.run(30), cluster.trust), (4, Trust::Sure));
}

#[test]
fn a_member_with_a_flapping_link_is_left_out_until_it_is_stable() {
    for seed in SEEDS {
        let mut cluster = Cluster::new(seed, 5);
        for _ in 0..15 {
            cluster.isolate(1);
            cluster.run(20);
            cluster.world.heal_all();
            cluster.run(20);
        }
        assert_eq!(cluster.history, [5, 4, 5, 4]);
        assert_eq!(cluster.run(90), 5);
    }
}

#[test]
fn damping_spares_the_majority_of_a_service_and_the_last_instance_of_a_tag() {
    let usable = |instances: &[(bool, &str)]| {
        let mut host = fixture::host("a", "10.0.0.1", Status::Alive, &[]);
        for (damped, tag) in instances {
            let mut it = Instance::new("web", 80);
            it.tags.push((*tag).to_owned());
            host.instances
                .push(Arc::new(if *damped { it.withheld("") } else { it }));
        }
        let mut hosts = vec![Arc::new(host)];
        damp(&mut hosts, &BTreeSet::new());
        Directory::new(hosts).services["web"].usable.len()
    };
    assert_eq!(usable(&[(true, "a")]), 1);
    assert_eq!(usable(&[(true, "a"), (false, "a")]), 1);
    assert_eq!(usable(&[(true, "a"), (false, "b")]), 2);
    assert_eq!(usable(&[(true, "a"), (true, "a"), (false, "a")]), 3);
}

#[test]
fn a_lone_node_is_trusted_if_it_has_services_and_nothing_to_join() {
    let trust = |expects_peers, tags| {
        let policy = Policy {
            expects_peers,
            ..POLICY
        };
        let hosts = [Arc::new(fixture::host(
            "a",
            "10.0.0.1",
            Status::Alive,
            tags,
        ))];
        let mut doubt = Doubt::new(policy, "a", Vec::new(), Duration::ZERO);
        doubt.observe(&hosts, 0, Duration::ZERO).1
    };
    assert_eq!(trust(false, &[("svc:web", "80")]), Trust::Sure);
    assert_eq!(trust(true, &[("svc:web", "80")]), Trust::Alone);
    assert_eq!(trust(false, &[]), Trust::Alone);
}
