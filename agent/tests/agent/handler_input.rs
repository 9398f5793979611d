//! The input of event handlers, which equals that of HashiCorp's agent except for one variable.

use crate::support::{Agent, Scratch, Which, concurrently, eventually};

/// Returns a handler's variables and input for each kind of event.
fn handled(which: Which, scratch: &Scratch) -> Vec<(String, String)> {
    let file = |kind: &str| scratch.path(&format!("{which:?}-{kind}"));
    // Renamed when complete.
    let handler = format!(
        "*=f=\"{}\"; (env | grep ^SERF_ | LC_ALL=C sort; cat) > \"$f.part\"; mv \"$f.part\" \"$f\"",
        file("$SERF_EVENT-$SERF_USER_EVENT$SERF_QUERY_NAME")
    );
    let args = ["-profile=local", "-tag=role=we\tb", "-tag=d-c.1é=a,b=c"];
    let args = [&args[..], &["-event-handler", &handler]].concat();
    let agent = Agent::start(which, "alpha", &args);
    let read = |kind: &str| {
        let path = file(kind);
        let text = eventually(&path, || {
            std::fs::read_to_string(&path).map_err(|error| error.to_string())
        });
        (kind.to_owned(), text)
    };
    // Its own join: tags come in any order.
    let (kind, text) = read("member-join-");
    let text = text.replace("d-c.1é=a,b=c,role=we\\tb", "role=we\\tb,d-c.1é=a,b=c");
    let mut all = vec![(kind, text)];
    std::fs::remove_file(file("member-join-")).unwrap();

    let join = agent.ip.to_string();
    let odd = ["-profile=local", "-tag=role=r\t1\n2,3|4", "-join", &join];
    let mut other = Agent::start(which, "be\tta\nx,y", &odd);
    all.push(read("member-join-"));
    other.run(Which::Ours, "tags", &["-set=role=new\n"]);
    all.push(read("member-update-"));
    for (name, payload) in [
        ("plain", ""),
        ("pay", "load"),
        ("line", "x\n"),
        ("odd name", "ä\ty\n\nz"),
    ] {
        agent.run(Which::Ours, "event", &["-coalesce=false", name, payload]);
        all.push(read(&format!("user-{name}")));
        agent.run(Which::Ours, "query", &["-timeout=10ms", name, payload]);
        all.push(read(&format!("query-{name}")));
    }
    other.process.signal("INT");
    other.process.exit_code();
    all.push(read("member-leave-"));
    let ips = [agent.ip, other.ip].map(|ip| ip.to_string());
    for (_, text) in &mut all {
        // The first address may be a prefix of the second, which is higher.
        *text = text.replace(&ips[1], "IP-2").replace(&ips[0], "IP-1");
        if which == Which::Ours {
            // Only our agent sets this variable.
            let without = text.replace("SERF_RPC_ADDR=IP-1:7373\n", "");
            assert_ne!(*text, without);
            *text = without;
        }
    }
    all
}

#[serf_test_macros::needs(reference)]
#[test]
fn handlers_of_both_agents_receive_the_same_bytes() {
    let scratch = Scratch::new("handler-input");
    let [ours, reference] = concurrently(Which::BOTH, |which| handled(which, &scratch));
    assert_eq!(ours, reference);
    let (_, text) = &ours[1];
    let line = "be\\tta\\nx,y\tIP-2\tr\\t1\\n2,3|4\trole=r\\t1\\n2,3|4\n";
    assert!(text.ends_with(line), "{text:?}");
}
