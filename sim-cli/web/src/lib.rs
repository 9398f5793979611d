//! The session of `serf-sim live` as a WebAssembly module.
//!
//! The module imports nothing. A caller writes JSON into the [`buffer`] and calls a function, which
//! leaves its reply there and returns the length. `page/simulator.js` does that.

#![allow(
    unsafe_code,
    reason = "exported names are an unsafe attribute; there is no unsafe block"
)]

#[path = "../../src/live/session/mod.rs"]
mod session;

use std::cell::RefCell;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serf_sim::scenario::Trial;

use self::session::{Command, Link, Reply, Session};

thread_local! {
    static BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    static SESSION: RefCell<Option<Session>> = const { RefCell::new(None) };
}

/// Sets the length of the buffer, keeping its contents, and returns its address.
#[unsafe(no_mangle)]
pub extern "C" fn buffer(len: usize) -> *mut u8 {
    BUFFER.with_borrow_mut(|buffer| {
        buffer.resize(len, 0);
        buffer.as_mut_ptr()
    })
}

/// Executes a command of the page. The first one must open a link.
#[unsafe(no_mangle)]
pub extern "C" fn execute() -> usize {
    answer(|command| {
        SESSION.with_borrow_mut(|session| match (session, command) {
            (Some(session), command) => Ok(session.execute(command)),
            (none, Command::Open(link)) => {
                let session = none.insert(Session::open(Link::parse(&link)?, None)?);
                Ok(session.execute(Command::About(())))
            }
            (None, _) => Err("no cluster is running".to_owned()),
        })
    })
}

/// Runs the random scenario of a seed as `serf-sim run --seed` does, and replies with its trace hash.
#[unsafe(no_mangle)]
pub extern "C" fn trace() -> usize {
    answer(|seed| Ok(Trial::draw(seed, None).run(seed).trace))
}

fn answer<Q: DeserializeOwned, A: Serialize>(handle: impl FnOnce(Q) -> Result<A, String>) -> usize {
    let request = serde_json::from_slice(&BUFFER.take()).map_err(|error| error.to_string());
    let reply = match request.and_then(handle) {
        Ok(reply) => serde_json::to_vec(&reply),
        Err(cause) => serde_json::to_vec(&Reply::Wrong(cause)),
    };
    BUFFER.set(reply.expect("maps have text as keys"));
    BUFFER.with_borrow(Vec::len)
}
