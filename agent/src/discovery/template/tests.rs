//! What templates render to. Tables have one case per line: `SOURCE => EXPECTED`, with `¶` for a
//! line break in the output.

use std::sync::Arc;

use serf_core::Status::{Alive, Failed};
use serf_core::{LamportTime, Name, NodeState};

use super::context::variables;
use super::render::{evaluate, render};
use super::verify;
use crate::cluster::catalogue::fixture::{host, snapshot};
use crate::cluster::catalogue::{Instance, LastEvent, Snapshot};

fn cluster() -> Arc<Snapshot> {
    let mut lb = host(
        "lb",
        "10.0.0.1",
        Alive,
        &[("role", "lb"), ("backup", "False")],
    );
    lb.instances.push(Arc::new(Instance {
        id: "api-1".to_owned(),
        address: Some([10, 1, 0, 1].into()),
        tags: vec!["blue".to_owned(), "a\nb".to_owned()],
        meta: [("v".to_owned(), "2\n".to_owned())].into(),
        weight: 3,
        ..Instance::new("api", 90)
    }));
    let hosts = vec![
        lb,
        host(
            "w1",
            "10.0.0.2",
            Alive,
            &[("svc:web", "80"), ("dc", "x\n;")],
        ),
        host("w2", "fd00::3", Alive, &[("svc:web", "81")]),
        host(
            "w3",
            "10.0.0.4",
            Alive,
            &[("svc:web", "80 down"), ("svc:db", "1 out")],
        ),
        host("w4", "10.0.0.5", Failed, &[("svc:web", "80")]),
    ];
    let state = |name, values: &[(&str, &str, u64)]| {
        let values = values
            .iter()
            .map(|&(key, value, at)| (key.to_owned(), value.to_owned(), LamportTime::new(at)));
        (
            Name::new(name).unwrap(),
            Arc::new(values.collect::<NodeState>()),
        )
    };
    let states = [
        state(
            "w1",
            &[
                ("max", "10", 7),
                ("text", "a\nb", 3),
                ("json", "{\n\"k\\n\": [\"v\\n\"]}", 1),
            ],
        ),
        state(
            "lb",
            &[("_serf/bans", "{}", 1), ("serf/service/api-1", "{}", 2)],
        ),
        state("w2", &[("max", "20", 5), ("k\r\n", "\u{2028}\\n", 1)]),
    ];
    let event = LastEvent {
        time: 7,
        payload: Arc::from(*b"v1\n"),
    };
    Arc::new(Snapshot {
        states: Arc::new(states.into_iter().collect()),
        events: Arc::new(
            ["deploy", "x\n"]
                .map(|it| (it.to_owned(), event.clone()))
                .into(),
        ),
        ..snapshot("lb", hosts)
    })
}

/// Fails with all cases for which `judge` returns an error.
fn check(table: &str, judge: impl Fn(&str, &str) -> Result<(), String>) {
    let failures = table.trim().lines().filter_map(|line| {
        let (source, expected) = line.trim().split_once(" => ").unwrap();
        Some(format!(
            "{line}\n  but: {}\n",
            judge(source, expected).err()?
        ))
    });
    let failures: String = failures.collect();
    assert!(failures.is_empty(), "{failures}");
}

/// Each case renders as expected, and passes `-check-config`.
fn renders(table: &str) {
    check(table, |source, expected| {
        verify("t.j2", source).map_err(|error| format!("rejected: {error}"))?;
        let text = render("t.j2", source, &cluster()).map_err(|error| error.to_string())?;
        (text.replace('\n', "¶") == expected)
            .then_some(())
            .ok_or(text)
    });
}

fn fails<T: std::fmt::Debug>(table: &str, run: impl Fn(&str) -> Result<T, super::Error>) {
    check(table, |source, expected| {
        match run(source).map_err(|error| error.to_string()) {
            Err(error) if error.contains(expected) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
}

#[test]
fn variables_describe_the_cluster() {
    renders(
        r#"
        {% for s in services.web %}{{ s.address }}@{{ s.node }};{% endfor %} => 10.0.0.2:80@w1;[fd00::3]:81@w2;
        {{ services.db | length }} {{ services.cache | default([]) | length }} => 0 0
        {% set s = services.api[0] %}{{ s.id }} {{ s.address }} {{ s.weight }} {{ s.tags.role }} => api-1 10.1.0.1:90 3 lb
        {{ services.api | selectattr("service_tags", "contains", "blue") | sum(attribute="weight") }} => 3
        {{ node.name }}: {{ members | map(attribute="name") | join(" ") }} => lb: lb w1 w2 w3
        {% for m in gone %}{{ m.name }}:{{ m.status }}{% endfor %} => w4:failed
        {{ events.deploy.time }}{% if events.none or node("none") %}x{% endif %} => 7
        {{ state.max }} {{ node("w2").state["max"] }} {{ node.state | length }} => 10 20 0
        {{ members | map(attribute="tags.role") | select | join }} => lb
        {{ port | default(80) }}{% if x is defined %}{{ x.y }}{% endif %}{{ node.z | default }} => 80
        {{ ["a", "b" if false] | join }}{{ "," if false }} => a
    "#,
    );
}

#[test]
fn the_records_of_agents_are_not_among_the_keys() {
    renders(r#"{{ state | select("search", "serf") | list }} {{ node.state | list }} => [] []"#);
}

#[test]
fn a_line_with_only_a_block_tag_leaves_no_trace() {
    let source = "a\n  {% for s in services.web %}\n  {{ s.node }}\n  {% endfor %}\n";
    assert_eq!(
        render("t.j2", source, &cluster()).unwrap(),
        "a\n  w1\n  w2\n"
    );
}

#[test]
fn ansible_idioms_work() {
    renders(
        r#"
        {% for k, v in node.tags.items() %}{{ k }}={{ v }};{% endfor %} => backup=False;role=lb;
        {{ node.ip.split(".")[3] }} {{ node.tags.get("weight", 1) }} {{ state.get("max") }} => 1 1 10
        {{ node.tags.backup | bool | ternary("backup", "active") }} => active
        {{ node.tags | to_json }} => {"backup": "False", "role": "lb"}
        {{ [1] | to_nice_json(indent=1) }} => [¶ 1¶]
        {{ (node.tags | dict2items)[1].value | mandatory | b64encode }} => bGI=
        {{ "web-12" | regex_replace("^(\\w+)-(?P<n>\\d+)$", "\\g<n>$1\\1x") }} => 12$1webx
        {{ "web-12" | regex_replace('(\d)', '<\1>', count=1) | regex_replace("W", ignorecase=true) }} => eb-<1>2
        {{ node.ip | regex_search("[0-9]+$") }} => 1
        {{ members | selectattr("name", "match", "w[12]|b") | join(",", attribute="name") }} => w1,w2
        {% for m in members %}{{ loop.cycle("a", "b") }}{% break %}{% endfor %} => a
    "#,
    );
}

#[test]
fn remote_text_stays_on_its_line() {
    renders(
        r#"
        {{ members[1].tags.dc }} {{ members[1].tags.dc | word }} => x\n; x_n_
        {% for k, v in node("w2").state.items() %}{{ k }}={{ v }};{% endfor %} => k\r\n=\u{2028}\n;max=20;
        {{ state | join(",") }} {{ events | join(",") }} => json,k\r\n,max,text deploy,x\n
        {{ events.deploy.payload }} {{ services.api[0].meta.v }} => v1\n 2\n
        {{ services.api[0].service_tags | join("\n") }} => blue¶a\nb
        {% macro m() %}{{ state.text ~ "\n" }}c {% endmacro %}{{ m() | trim }} => a\nb¶c
        {% for k, v in (state.json | from_json).items() %}{{ k }}{{ v[0] }}{% endfor %} => k\nv\n
        {{ state.text | b64encode | b64decode }} {{ state.text | safe }} {{ state.text.upper() }} => a\nb a\nb A\nB
        {{ state.text | regex_replace("a", "c") }} {{ state.text | split(",") | first }} => c\nb a\nb
    "#,
    );
}

#[test]
fn filters_see_the_real_text_and_multiline_writes_it() {
    renders(
        r#"
        {{ state.text | multiline }} {{ state.text | multiline | indent(1) }} => a¶b a¶ b
        {{ state.text | tojson }} {{ state.text | length }} => "a\nb" 3
        {{ node("w2").state | to_json }} => {"k\r\n": "\u2028\\n", "max": "20"}
        {{ events.deploy.payload | trim }} {{ events.deploy.payload.strip() }} => v1 v1
        {{ state.text.split("\n")[1] }} {{ state.text | lines | last }} {{ state.text | replace("\n", "+") }} => b b a+b
    "#,
    );
}

#[test]
fn an_undefined_value_never_becomes_text() {
    let table = r#"
        {% for s in services.cache %}{% endfor %} => t.j2:1
        {% for m in members %}{{ m.adress }}{% endfor %} => `m.adress` is undefined
        {{ events.none.payload }} => undefined
        {{ {"a": [state.none]} | to_json }} => undefined
        {{ [state.none] }} => undefined
        {{ "a" ~ state.none }} => undefined
        {{ "%s" | format(state.none) }} => undefined
        {{ "{}".format(state.none) }} => undefined
        {{ "a" | replace("a", state.none) }} => undefined
        {{ "a" | regex_replace("a", state.none) }} => undefined
        {{ services.web | map(attribute="addr") | join(",") }} => undefined
        {{ members | join(",", attribute="tags.role") }} => undefined
        {{ members | sort(attribute="nmae") }} => no field `nmae`
        {{ members | selectattr("role", "eq", "lb") }} => no field `role`
        {{ node.tags.role | bool }} => not a boolean
        {{ "a" | regex_replace("a", state["k\r\n"]) }} => bad escape
    "#;
    let filters = "bool tojson word multiline upper title trim split lines indent int first length \
                   string e safe b64encode from_json dict2items ternary(1,2) regex_replace('a') truncate";
    let filters = filters
        .split(' ')
        .map(|it| format!("\n{{{{ state.none | {it} }}}} => undefined"));
    let table = table.trim().to_owned() + &filters.collect::<String>();
    fails(&table, |source| render("t.j2", source, &cluster()));
}

#[test]
fn verification_rejects_what_can_never_render() {
    let table = r#"
        {% if => syntax error
        {{ node.tags["cpus"] > 4 }} => convert it with `| int`
        {{ service.web | default([]) }} => unknown variable `service` (in t.j2:1)
        {% if gone %}{{ 1 | nope }}{% endif %} => unknown filter `nope`
        {% if gone %}{{ 1 is nope }}{% endif %} => unknown test `nope`
        {% if gone %}{{ lookup("env") }}{% endif %} => unknown function `lookup`
        {% if gone %}{{ services.iteritems() }}{% endif %} => unknown method `iteritems`
        {% for s in services["a-b"] %}{{ s.tags.dc }}{{ s.adress }}{% endfor %} => `s.adress`
        {{ services.web | map(attribute="addr") | join }} => undefined
        {{ members | map("nope") }} => unknown filter
        {{ node.name | regex_replace("(", "") }} => unclosed group
        {{ node.name | ternary }} => missing argument
    "#;
    fails(table, |source| verify("t.j2", source));
}

#[test]
fn runaway_templates_are_stopped() {
    let table = r#"
        {% for a in range(9999) %}{% for b in range(9999) %}{% endfor %}{% endfor %} => steps
        {% set n = namespace(x="x") %}{% for a in range(99) %}{% set n.x = n.x ~ n.x %}{% endfor %} => steps
        {% set x = "x" * 99999 %}{{ x | regex_replace("", x) }} => steps
        {% set x = "x" * 99999 %}{{ x | replace("x", x) }} => steps
        {% macro m() %}{{ m() }}{% endmacro %}{{ m() }} => recursion
    "#;
    fails(table, |source| {
        evaluate("t.j2", source, variables(&cluster(), None), 50_000)
    });
    let large = "{% set x = 'x' * 99999 %}{% for a in range(999) %}{{ x }}{% endfor %} => 32 MiB";
    fails(large, |source| render("t.j2", source, &cluster()));
}

#[test]
fn namespaces_hold_data() {
    renders(
        r#"
        {% set n = namespace(l=[]) %}{% for m in members %}{%- set n.l = n.l + [m] -%}{% endfor %}{{ n.l[1].name }} => w1
        {% set n = namespace(i=1) %}{% set n.i = n.i + 2 * 3 - n.i if n.i else 9 %}{{ n.i }} => 6
        {% set n = namespace() %}{% set n.a, n.b = "é", (2, 3), %}{{ n.a }}{{ n.b + (4,) }} => é(2, 3, 4)
        {% set n = namespace() %}{% set n.d = {"a": [1, 2][1:]} %}{{ n.d | to_json }} => {"a": [2]}
        {% set n = namespace() %}{% set n.s | upper %}a{% endset %}{{ n.s }} => A
        {% set n = namespace() %}{% set n.g = members | groupby("status") | first %}{{ n.g.grouper }} => alive
        {% set n = namespace() %}{% set n.s = state.text %}{{ n.s }} => a\nb
        {% macro m(n) %}{% set n.x = 1 %}{% endmacro %}{% set n = namespace() %}{{ m(n) }}{{ n.x }} => 1
        {% set n = namespace(l=[]) %}{% set i = namespace(x=1) %}{% set n.l = n.l + [i] %}{% set i.x = 2 %}{{ n.l[0].x }} => 2
        {% set n = namespace() %}{% set n.i = namespace() %}{% set n.i.x = 3 %}{{ n.i.x }} => 3
        {% raw %}{% set n.x = 1 %}{% endraw %} => {% set n.x = 1 %}
    "#,
    );
    // Copying the list for each item would take two million steps.
    let append = "{% set n = namespace(l=[]) %}{% for i in range(2000) %}{% set n.l = n.l + [i] %}{% endfor %}";
    evaluate("t.j2", append, variables(&cluster(), None), 200_000).unwrap();
}

#[test]
fn a_chain_of_namespaces_cannot_overflow_the_stack() {
    let chain = |links: usize| {
        let grow = "{% set next = namespace() %}{% set n.end.next = next %}{% set n.end = next %}";
        format!(
            "{{% set head = namespace() %}}{{% set n = namespace(end=head) %}}\
             {{% for i in range({links}) %}}{grow}{{% endfor %}}{{{{ head == head.next }}}}"
        )
    };
    let equal = render("t.j2", &chain(25_000), &cluster()).unwrap();
    assert_eq!(equal.to_lowercase(), "false");
    let error = render("t.j2", &chain(25_001), &cluster()).unwrap_err();
    assert!(error.to_string().contains("too often"), "{error}");
}

#[test]
fn a_loop_cannot_nest_values_without_bound() {
    let table = r#"
        {% set n.x = namespace(x=n.x) %} => 128 levels
        {% set n.x = {"self": [n]} %} => contain itself
        {% set n.a = namespace() %}{% set n.a.b = n.a %} => contain itself
        {% set a = namespace() %}{% set a.n = n %}{% set n.a = a %} => contain itself
        {% set n.x = cycler([n.x]) %} => only data
        {% set n.x | default(n, true) %}{% endset %} => contain itself
        {% set n.x = [n.x] %} => 128 levels
        {% set n.x = n.x + [n.x[-1:]] %} => 128 levels
        {% set y = {"x": n.x} %}{% set i, n.x = 1, y %} => 128 levels
        {% set n.x = n.x | zip([1]) %} => 128 levels
    "#;
    let repeat = |body: &str| {
        "{% set n = namespace(x=[1]) %}{% for i in range(20000) %}".to_owned()
            + body
            + "{% endfor %}"
    };
    fails(table, |body| render("t.j2", &repeat(body), &cluster()));
    fails(table, |body| verify("t.j2", &repeat(body)));
    let slices = repeat("{% set n.x = n.x[:] %}") + "{{ n.x | first }}";
    assert_eq!(render("t.j2", &slices, &cluster()).unwrap(), "1");
}

#[test]
fn long_chains_in_the_source_do_not_overflow_the_stack() {
    let render = |source: String| render("t.j2", &source, &cluster()).map_err(|it| it.to_string());
    let branches = |count| {
        format!(
            "{{% if 0 %}}{}{{% else %}}1{{% endif %}}",
            "{% elif 0 %}".repeat(count)
        )
    };
    assert_eq!(render(branches(5_000)).unwrap(), "1");
    assert!(
        render(branches(25_000))
            .unwrap_err()
            .contains("more than 100000")
    );
    verify("t.j2", &branches(5_000)).unwrap();
    assert_eq!(
        render(format!("{{{{ {}1 }}}}", "-".repeat(5_000))).unwrap(),
        "1"
    );
    assert_eq!(
        render(format!("{{{{ 1{} }}}}", "|abs".repeat(5_000))).unwrap(),
        "1"
    );
}
