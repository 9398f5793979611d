//! Systems of several programs on named hosts, the faults that spare or aim at those, and events that must happen.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::Mutex;

use serf_io::net::{TcpListener, TcpStream};
use serf_sim_runtime::{
    FaultKind, Faults, Handle, JoinOptions, Program, Result, Simulation, Sweep, Trial, happened,
};

use super::{SECOND, assert_mentions, scenario, seconds, service};

async fn stateless(node: Handle) -> Result<Handle> {
    Ok(node)
}

async fn idle<S>(_: &S) -> Result {
    pending().await
}

fn system() -> Faults {
    let faults = Faults::new(20 * SECOND);
    faults.host("db").hosts("client", 2).hosts("server", 3)
}

fn calm() -> Trial {
    let members = "{ name = 'db' }, { name = 'client', count = 2 }, { name = 'server', count = 3 }";
    Trial::parse(&format!(
        "lasts = '5s'\ncluster = {{ nodes = 6, joined = true }}\nmember = [{members}]"
    ))
    .unwrap()
}

#[test]
fn each_program_runs_on_its_hosts_and_only_the_servers_are_members() {
    let join = async |node: Handle| -> Result<Handle> {
        let retrying = JoinOptions::new().retry(SECOND);
        node.join_with(&["server-1", "server-2"], retrying).await?;
        Ok(node)
    };
    let listen = async |_| TcpListener::bind("0.0.0.0:5432").await;
    let simulation = || {
        Simulation::new(join, idle)
            .program("db", Program::new(listen, idle).without_serf())
            .program("client", Program::new(stateless, idle).without_serf())
            .on_tokio()
            .after_healing(async |cluster| {
                assert_eq!(cluster.iter().count(), 3);
                for (server, _) in cluster.iter() {
                    let members = server.members().await?;
                    assert!(members.iter().all(|it| it.name().starts_with("server-")));
                }
                assert!(cluster.program::<TcpListener>("db").get("db").is_some());
                let clients = cluster.program::<Handle>("client");
                assert_eq!(clients.iter().count(), 2);
                for (client, _) in clients.iter() {
                    assert_eq!(client.members().await?.len(), 1);
                    client.spawn(TcpStream::connect("db:5432")).await.unwrap()?;
                }
                Ok(())
            })
    };
    let faults = system();
    let sweep = Sweep::new(0..8);
    sweep.run(|seed| faults.draw(seed), simulation).unwrap();
}

#[test]
fn a_program_without_hosts_or_without_a_start_fails_the_run() {
    let failure_with = |hosts: &[&str], program: fn() -> Program| {
        let add = |simulation: Simulation<_>, hosts: &&str| simulation.program(hosts, program());
        let simulation = hosts.iter().fold(service(idle), add);
        simulation.run(&calm(), 0).unwrap_err().found
    };
    let plain = || Program::new(stateless, idle);
    assert_mentions(
        &failure_with(&["clients"], plain),
        &["'clients'", "client-1"],
    );
    assert_mentions(
        &failure_with(&["client", "client-2"], plain),
        &["two programs", "client-2"],
    );
    assert_mentions(
        &failure_with(&["db", "client", "server"], plain),
        &["no host is left"],
    );
    let stuck = || Program::new(async |_| pending::<Result>().await, idle);
    assert_mentions(
        &failure_with(&["db"], stuck),
        &["`start` has not returned", "'db'"],
    );
    let joining = || {
        let join = async |node: &Handle| -> Result {
            let _ = node.join(&["server-1"]).await;
            pending().await
        };
        Program::new(stateless, join).without_serf()
    };
    assert_mentions(&failure_with(&["db"], joining), &["db has tried to join"]);
}

/// Returns the hosts that the faults of many seeds name as their subject.
fn struck(faults: &Faults) -> BTreeSet<String> {
    let mut struck = BTreeSet::new();
    for seed in 0..200 {
        let trial = faults.draw(seed);
        assert_eq!(Trial::parse(&trial.to_toml()).unwrap(), trial);
        let model = trial.model();
        assert!(model.faults.iter().all(|fault| fault.network.is_none()));
        for line in model.list_faults(seed, std::time::Duration::ZERO) {
            let subject = line.split(" and ").next().unwrap().to_owned();
            struck.extend(
                trial
                    .names()
                    .into_iter()
                    .filter(|name| subject.contains(name)),
            );
        }
    }
    struck
}

#[test]
fn drawn_faults_strike_all_targets_and_no_other_host() {
    let set = |names: &[&str]| BTreeSet::from_iter(names.iter().map(|it| (*it).to_owned()));
    assert_eq!(
        struck(&system().spare("client")),
        set(&["db", "server-1", "server-2", "server-3"])
    );
    assert_eq!(struck(&system().aim_at("db")), set(&["db"]));
    let some_servers = system().aim_at("server").spare("server-2");
    assert_eq!(struck(&some_servers), set(&["server-1", "server-3"]));
    let unnamed = Faults::new(20 * SECOND).nodes(3).spare("node-0");
    assert_eq!(struck(&unnamed), set(&["node-1", "node-2"]));
}

#[test]
fn spared_hosts_never_restart() {
    static RESTARTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let noting = || {
        let service = service(async |node| {
            if seconds(node) > 0 {
                RESTARTED.lock().unwrap().insert(node.name().to_string());
            }
            pending().await
        });
        service.without_serf()
    };
    let faults = system().spare("client").spare("server");
    Sweep::new(0..10)
        .run(|seed| faults.draw(seed), noting)
        .unwrap();
    assert_eq!(Vec::from_iter(RESTARTED.lock().unwrap().clone()), ["db"]);
}

#[test]
fn a_single_target_is_cut_off() {
    let faults = system().aim_at("db").only(&[FaultKind::Partition]);
    assert!(!faults.draw(0).model().faults.is_empty());
}

#[test]
#[should_panic = "no host is called 'clients'"]
fn a_name_of_no_host_is_refused() {
    let _ = system().spare("clients").draw(0);
}

#[test]
fn a_sweep_fails_unless_its_event_happens_in_some_seed() {
    let simulation = || {
        service(async |node| {
            happened(if seconds(node) > 0 {
                "a restart"
            } else {
                "a start"
            });
            pending().await
        })
    };
    let crash = "{ at = '1s', for = '1s', crash.nodes = 0 }";
    let faults = |seed| scenario(1, if seed == 3 { crash } else { "" });
    let sweep = |seeds| {
        Sweep::new(seeds)
            .sometimes("a restart")
            .run(faults, simulation)
    };
    sweep(0..5).unwrap();
    assert_mentions(
        &sweep(0..3).unwrap_err().to_string(),
        &["'a restart' happened in none of the 3 seeds", "'a start'"],
    );
}
