//! Rotations in simulated clusters. Each node has a roster, and the one that rotates asks only its own.
//!
//! `ROTATION_SEEDS` sets the number of runs under random faults.

use std::time::Duration;

use serf_core::keyring::{Key, Keyring};
use serf_core::{Config, Event, Instant, KeyOperation, KeyReport, Member, Node, Outcome, Params};
use serf_sim::{Cut, World};

use super::roster::{MEMORY, Roster};
use super::steps::{self, Cluster, MAX_KEPT};
use super::survey::Survey;
use crate::rpc::protocol::RotateKeyResponse;

/// More than a key operation takes in these clusters.
const QUERY_TIMEOUT_MILLIS: u64 = 7_000;

struct Simulated {
    world: World,
    rosters: Vec<Roster>,
    events_read: usize,
    keys_made: u8,
    /// The node that rotates.
    at: usize,
    /// Added to the rosters' time.
    skipped: Duration,
    /// If set, faults may begin and end before each operation.
    faults: Option<fastrand::Rng>,
}

impl Simulated {
    /// Node 0 is the only seed, and departed members are reaped after a minute, as in the shipped pods.
    fn new(seed: u64, nodes: usize) -> Self {
        println!("seed {seed}, {nodes} nodes");
        let config = Config {
            reconnect_timeout: Duration::from_secs(60),
            tombstone_timeout: Duration::from_secs(60),
            ..Config::lan()
        };
        let builder = World::builder(seed).params(Params::new(config).unwrap());
        let mut world = builder.nodes(nodes).unchecked().build();
        world.log_events();
        for node in 0..nodes {
            world.set_keyring(node, Keyring::new(Key::new(&[0; 32]).unwrap()));
            world.set_seeds(node, &[0], false);
        }
        let mut cluster = Self {
            world,
            rosters: (0..nodes).map(|_| Roster::default()).collect(),
            events_read: 0,
            keys_made: 0,
            at: 0,
            skipped: Duration::ZERO,
            faults: None,
        };
        cluster.heal();
        cluster
    }

    fn node(&self, node: usize) -> &Node {
        self.world.node(node).unwrap()
    }

    fn now(&self) -> Duration {
        self.world.now().since(Instant::ZERO) + self.skipped
    }

    fn run(&mut self, millis: u64) {
        self.world.run_for(Duration::from_millis(millis)).unwrap();
        let now = self.now();
        for logged in &self.world.events()[self.events_read..] {
            if let Event::Member(event) = &logged.event {
                self.rosters[logged.node].note(event, now);
            }
        }
        self.events_read = self.world.events().len();
    }

    fn end_faults(&mut self) {
        self.world.heal_all();
        for node in 0..self.world.len() {
            if self.world.node(node).is_none() {
                self.world.restore(node);
            }
        }
    }

    /// Ends all faults, and requires that the nodes become one cluster.
    fn heal(&mut self) {
        self.faults = None;
        self.end_faults();
        let nodes = self.world.len();
        let mut alive = Vec::new();
        // A seed that keeps refusing is dialled once a minute, each time with another key.
        for _ in 0..2 * (usize::from(self.keys_made) + 2) {
            self.run(30_000);
            alive = (0..nodes)
                .map(|node| self.node(node).alive_count())
                .collect();
            if alive.iter().all(|count| *count == nodes) {
                return;
            }
        }
        panic!("the cluster stays split: {alive:?}");
    }

    fn draw_fault(&mut self, rng: &mut fastrand::Rng) {
        let nodes = self.world.len();
        let edge = rng.usize(1..nodes);
        let node = rng.usize(..nodes);
        match rng.u8(..5) {
            0 | 1 => drop(self.world.cut(Cut::between(0..edge, edge..nodes))),
            2 => drop(self.world.cut(Cut::one_way(0..edge, edge..nodes))),
            3 if node != self.at => self.world.crash(node),
            _ => self.end_faults(),
        }
    }

    async fn rotate(&mut self, at: usize) -> Result<RotateKeyResponse, String> {
        self.at = at;
        self.keys_made += 1;
        let key = Key::new(&[self.keys_made; 32]).unwrap();
        let result = steps::rotate(self, key.clone()).await;
        println!("{:?}, node {at}: {result:?}", self.now());
        if *self.node(at).keyring().unwrap().primary() == key {
            self.rosters[at].on_rotation();
        }
        result
    }

    async fn assert_next_rotation_reaches_all(&mut self, at: usize) {
        self.rotate(at).await.unwrap();
        let expected = Keyring::new(Key::new(&[self.keys_made; 32]).unwrap());
        for node in 0..self.world.len() {
            assert_eq!(self.node(node).keyring(), Some(&expected), "node {node}");
            assert!(self.node(node).members_without_primary_key().is_empty());
        }
    }
}

impl Cluster for Simulated {
    async fn members(&mut self) -> Result<Vec<Member>, String> {
        Ok(self.node(self.at).members().collect())
    }

    async fn keyring(&mut self) -> Result<Keyring, String> {
        Ok(self.node(self.at).keyring().unwrap().clone())
    }

    async fn operate(&mut self, operation: KeyOperation) -> Result<KeyReport, String> {
        if let Some(mut rng) = self.faults.take() {
            if rng.u8(..8) == 0 {
                self.draw_fault(&mut rng);
            }
            self.faults = Some(rng);
        }
        let command = self.world.key_operation(self.at, &operation).unwrap();
        // Command ids start again at a restart, so this may be the outcome of an earlier process.
        if self.world.outcome(self.at, command).is_some() {
            self.run(QUERY_TIMEOUT_MILLIS);
        }
        loop {
            self.run(10);
            if let Some(Outcome::Keys(report)) = self.world.outcome(self.at, command) {
                return Ok(report.clone());
            }
        }
    }

    async fn survey(&mut self) -> Result<Survey, String> {
        let members = self.members().await?;
        let now = self.now();
        let absence = self.rosters[self.at].absence(&members, now);
        let mut survey = Survey::default();
        survey.absence.merge(absence);
        Ok(survey)
    }
}

#[tokio::test]
async fn no_rotation_under_random_faults_leaves_the_cluster_split() {
    let seeds = std::env::var("ROTATION_SEEDS").map_or(20, |count| count.parse().unwrap());
    let mut with_absent_members = 0;
    for seed in 0..seeds {
        let mut rng = fastrand::Rng::with_seed(seed);
        let nodes = rng.usize(3..10);
        let mut cluster = Simulated::new(seed, nodes);
        cluster.faults = Some(rng.fork());
        for _ in 0..4 {
            cluster.draw_fault(&mut rng);
            cluster.run(rng.u64(..150_000));
            let running: Vec<_> = cluster.world.running().collect();
            let result = cluster.rotate(rng.choice(running).unwrap()).await;
            with_absent_members += u64::from(result.is_ok_and(|done| !done.absent.is_empty()));
        }
        cluster.heal();
        // Sides that have both rotated find their common key pair by pair, as they probe each other.
        cluster.run(120_000);
        cluster
            .assert_next_rotation_reaches_all(rng.usize(..nodes))
            .await;
    }
    assert!(with_absent_members >= seeds / 2, "{with_absent_members}");
}

#[tokio::test]
async fn members_of_a_large_cluster_that_miss_two_rotations_are_named_and_get_the_next() {
    for seed in 0..3 {
        let mut cluster = Simulated::new(seed, 40);
        // The seed is among them, and dials no other node when it returns.
        (0..3).for_each(|node| cluster.world.crash(node));
        cluster.run(100_000);
        for kept in [1, 2] {
            assert_eq!(cluster.rotate(9).await.unwrap().kept, kept);
        }
        cluster.heal();
        if seed == 0 {
            cluster.run(120_000);
            let mut named = cluster.node(9).members_without_primary_key();
            named.sort();
            assert_eq!(
                named,
                [0, 1, 2].map(|node| cluster.world.name(node).clone())
            );
        }
        cluster.assert_next_rotation_reaches_all(9).await;
    }
}

#[tokio::test]
async fn the_key_of_an_absent_member_is_kept_until_that_member_is_given_up() {
    let mut cluster = Simulated::new(0, 3);
    cluster.world.crash(2);
    cluster.run(100_000);
    for _ in 0..MAX_KEPT {
        assert_eq!(cluster.rotate(0).await.unwrap().removed, 0);
    }
    assert!(cluster.rotate(0).await.unwrap_err().contains("lock it out"));
    cluster.skipped = MEMORY;
    assert_eq!(cluster.rotate(0).await.unwrap().kept, 0);
}

#[tokio::test]
async fn old_keys_are_bounded_while_some_member_is_always_down() {
    let mut cluster = Simulated::new(0, 4);
    for round in 1..MAX_KEPT + 3 {
        cluster.world.crash(2 + round % 2);
        cluster.run(20_000);
        assert_eq!(
            cluster.rotate(0).await.unwrap().kept,
            round.min(MAX_KEPT) as u64
        );
        cluster.heal();
    }
    cluster.assert_next_rotation_reaches_all(0).await;
}
