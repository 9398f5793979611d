//! From a template and the view to text.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use minijinja::Value;
use minijinja::syntax::SyntaxConfig;
use minijinja::value::Serde;
use minijinja::{AutoEscape, Environment, Error, UndefinedBehavior};
use serde::Serialize;
use serf_core::Tags;

use super::state::{Newest, Nodes, Of};
use crate::catalogue::{AllStates, Endpoint, Host, Snapshot};

/// What templates know.
#[derive(Serialize)]
struct Known<'a> {
    /// This node, and any other one by its name.
    node: Value,
    /// Those that are there.
    members: Vec<Value>,
    /// Those that failed or left.
    gone: Vec<Value>,
    /// By key, the newest value of all that members say beyond their tags.
    state: Value,
    /// By name, those that can be used.
    services: BTreeMap<&'a str, Vec<Instance<'a>>>,
    /// The last of each name.
    events: BTreeMap<&'a str, Event<'a>>,
}

#[derive(Serialize)]
struct Member<'a> {
    name: String,
    ip: String,
    status: &'a str,
    tags: Tags,
    /// What it says beyond them, by key.
    state: Value,
}

#[derive(Serialize)]
struct Instance<'a> {
    name: &'a str,
    /// The name of its member.
    node: String,
    /// IP address and port, in the form that everything takes.
    address: String,
    ip: String,
    port: u16,
    /// Of its member.
    tags: Tags,
}

#[derive(Serialize)]
struct Event<'a> {
    payload: std::borrow::Cow<'a, str>,
    time: u64,
}

/// Others choose their names and tags: no end of a line comes with them.
pub(super) fn line(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    for c in text.chars() {
        match c.is_control() {
            true => line.extend(c.escape_default()),
            false => line.push(c),
        }
    }
    line
}

fn lines(tags: &Tags) -> Tags {
    let pairs = tags.iter().map(|(key, value)| (line(key), line(value)));
    pairs.collect()
}

impl<'a> Member<'a> {
    fn new(node: &'a Host, states: &AllStates) -> Self {
        let state = states.get(node.name.as_str()).cloned();
        Self {
            name: line(&node.name),
            ip: node.addr.ip().to_string(),
            status: match node.present {
                // Also if only this node misses it.
                true => "alive",
                false => node.status.as_str(),
            },
            tags: lines(&node.tags),
            state: Value::from_object(Of(state.unwrap_or_default())),
        }
    }
}

impl<'a> From<&'a Endpoint> for Instance<'a> {
    fn from(it: &'a Endpoint) -> Self {
        let (node, offer, ip) = (&it.host, &it.instance, it.ip());
        Self {
            name: &offer.service,
            node: line(&node.name),
            address: SocketAddr::new(ip, offer.port).to_string(),
            ip: ip.to_string(),
            port: offer.port,
            tags: lines(&node.tags),
        }
    }
}

impl<'a> Known<'a> {
    fn new(view: &'a Snapshot) -> Self {
        let shown =
            |node: &std::sync::Arc<Host>| Value::from(Serde(Member::new(node, &view.states)));
        let all: Vec<Value> = view.directory.hosts.iter().map(shown).collect();
        let those = |there: bool| {
            let members = view.directory.hosts.iter().zip(&all);
            let those = members.filter(move |(node, _)| node.present == there);
            those.map(|(_, shown)| shown.clone()).collect()
        };
        let local = view
            .directory
            .hosts
            .iter()
            .position(|it| it.name == view.local);
        let local = local.map(|index| all[index].clone());
        let services = view.directory.services.iter();
        let events = view.events.iter();
        Self {
            members: those(true),
            gone: those(false),
            node: Value::from_object(Nodes {
                local: local.unwrap_or_default(),
                all,
            }),
            state: Value::from_object(Newest(AllStates::clone(&view.states))),
            services: services
                .map(|(name, it)| {
                    (
                        name.as_str(),
                        it.usable.iter().map(Instance::from).collect(),
                    )
                })
                .collect(),
            events: events
                .map(|(name, last)| {
                    let payload = String::from_utf8_lossy(&last.payload);
                    let time = last.time;
                    (name.as_str(), Event { payload, time })
                })
                .collect(),
        }
    }
}

/// A text as a word that no configuration takes for more than that.
fn word(text: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    text.chars()
        .map(|c| if plain(c) { c } else { '_' })
        .collect()
}

fn environment() -> Environment<'static> {
    let mut environment = Environment::new();
    // What is not there is a mistake, or not known yet. Either way the file had better stay.
    environment.set_undefined_behavior(UndefinedBehavior::SemiStrict);
    // In releases, too: only so do errors name what is undefined.
    environment.set_debug(true);
    environment.set_auto_escape_callback(|_| AutoEscape::None);
    // A line with nothing but a block leaves no trace, as with Ansible.
    let syntax = SyntaxConfig::builder()
        .trim_blocks(true)
        .lstrip_blocks(true)
        .keep_trailing_newline(true)
        .build()
        .expect("the usual delimiters are valid");
    environment.set_syntax(syntax);
    environment.add_filter("word", |text: String| word(&text));
    environment
}

/// Renders a template of this name.
///
/// # Errors
/// In words for the operator: where and what.
pub(crate) fn render(name: &str, source: &str, view: &Snapshot) -> Result<String, String> {
    let known = Serde(Known::new(view));
    let rendered = environment().render_named_str(name, source, known);
    rendered.map_err(|error| describe(&error))
}

/// Whether this is a template.
///
/// # Errors
/// As for [`render`].
pub(crate) fn verify(name: &str, source: &str) -> Result<(), String> {
    let parsed = environment()
        .template_from_named_str(name, source)
        .map(drop);
    parsed.map_err(|error| describe(&error))
}

fn describe(error: &Error) -> String {
    error.to_string()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serf_core::Status;

    use super::*;
    use crate::catalogue::LastEvent;
    use crate::catalogue::fixture::{host as node, snapshot};

    fn view() -> Snapshot {
        let (alive, failed) = (Status::Alive, Status::Failed);
        let deployed = LastEvent {
            time: 7,
            payload: Arc::from(*b"v1\n"),
        };
        Snapshot {
            events: Arc::new([("deploy".to_owned(), deployed)].into()),
            ..snapshot(
                "lb",
                vec![
                    node("lb", "10.0.0.1", alive, &[("role", "lb")]),
                    node(
                        "w1",
                        "10.0.0.2",
                        alive,
                        &[("svc:web", "80"), ("dc", "x\n;")],
                    ),
                    node("w2", "fd00::3", alive, &[("svc:web", "81")]),
                    node(
                        "w3",
                        "10.0.0.4",
                        alive,
                        &[("svc:web", "80 down"), ("svc:db", "1 out")],
                    ),
                    node("w4", "10.0.0.5", failed, &[("svc:web", "80")]),
                ],
            )
        }
    }

    fn rendered(source: &str) -> Result<String, String> {
        render("t.j2", source, &view())
    }

    #[test]
    fn only_what_can_be_used_is_a_service() {
        let source = "upstream web {\n  {% for s in services.web %}\n  server {{ s.address }}; # \
                      {{ s.node }}\n  {% endfor %}\n}\n";
        let text = "upstream web {\n  server 10.0.0.2:80; # w1\n  server [fd00::3]:81; # w2\n}\n";
        assert_eq!(rendered(source).unwrap(), text);
        assert_eq!(rendered("{{ services.db | length }}").unwrap(), "0");
    }

    #[test]
    fn members_events_and_the_node_itself_are_known() {
        let source = "{{ node.name }} {{ members | map(attribute='name') | join(' ') }}\
                      {% for m in gone %} {{ m.name }}:{{ m.status }}{% endfor %} \
                      {{ events.deploy.payload | trim }} {{ events.deploy.time }}";
        assert_eq!(rendered(source).unwrap(), "lb lb w1 w2 w3 w4:failed v1 7");
    }

    #[test]
    fn what_members_say_is_known_by_member_and_by_key() {
        let mut view = view();
        let state = |values: &[(&str, &str, u64)]| {
            let values = values.iter().map(|(key, value, version)| {
                let version = serf_core::LamportTime::new(*version);
                ((*key).to_owned(), (*value).to_owned(), version)
            });
            Arc::new(values.collect::<serf_core::NodeState>())
        };
        let name = |text| serf_core::Name::new(text).unwrap();
        view.states = Arc::new(
            [
                (name("w1"), state(&[("max", "10", 7), ("min", "1\n;", 3)])),
                (name("w2"), state(&[("max", "20", 5)])),
            ]
            .into(),
        );
        let rendered = |source| render("t.j2", source, &view);
        let source = "{{ state.max }} {{ node('w2').state['max'] }} {{ members[1].state.min }} \
                      {% for key in state %}{{ key }}={{ state[key] }} {% endfor %}\
                      {{ node.name }} {{ node.state | length }}";
        let text = "10 20 1\\n; max=10 min=1\\n; lb 0";
        assert_eq!(rendered(source).unwrap(), text);
        for unknown in ["{{ state.none }}", "{{ node('none').state.max }}"] {
            assert!(rendered(unknown).is_err(), "{unknown}");
        }
        let source = "{{ state.none | default('5') }}{% if node('none') %}x{% endif %}";
        assert_eq!(rendered(source).unwrap(), "5");
    }

    #[test]
    fn what_is_not_known_is_a_mistake_unless_the_template_says_what_to_do() {
        let error = rendered("\n{% for s in services.cache %}{% endfor %}").unwrap_err();
        assert!(
            error.contains("undefined") && error.contains("t.j2:2"),
            "{error}"
        );
        let error = rendered("{% for m in members %}{{ m.adress }}{% endfor %}").unwrap_err();
        assert!(error.contains("`m.adress` is undefined"), "{error}");
        assert!(rendered("{{ events.none.payload }}").is_err());
        assert!(rendered("{% if").is_err());
        let source = "{{ services.cache | default([]) | length }}{% if events.none %}x{% endif %}";
        assert_eq!(rendered(source).unwrap(), "0");
    }

    #[test]
    fn what_others_say_of_themselves_stays_on_its_line_and_can_be_made_a_word() {
        let source = "{{ members[1].tags.dc }} {{ members[1].tags.dc | word }}";
        assert_eq!(rendered(source).unwrap(), "x\\n; x_n_");
    }
}
