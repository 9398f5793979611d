//! Joins that must not look like a success, or be retried.

use std::time::Duration;

use serf_tokio::{Member, Options, bind};

fn options(name: &str) -> Options {
    Options::new(name).bind("127.0.0.1:0")
}

#[tokio::test]
async fn a_malformed_seed_is_not_retried() {
    let node = bind(options("a")).await.unwrap();
    for seed in ["", "web:port", "http://web:7946", "web1,web2"] {
        let error = node.join_retrying(&[seed], Duration::ZERO).await;
        assert!(!error.unwrap_err().is_transient(), "{seed}");
    }
}

#[tokio::test]
async fn a_join_that_admits_no_member_is_an_error() {
    let rule = |member: &Member| match member.name().as_str() {
        "staging" => Err("not production".to_owned()),
        _ => Ok(()),
    };
    let node = bind(options("a").admit(rule)).await.unwrap();
    let peer = bind(options("b")).await.unwrap();
    let staging = bind(options("staging")).await.unwrap();
    // First alone, then with a peer.
    for _ in 0..2 {
        let error = node.join_addrs(&[staging.bind_addr()]).await.unwrap_err();
        assert!(error.to_string().contains("not production"), "{error}");
        node.join_addrs(&[node.bind_addr()]).await.unwrap();
        node.join_addrs(&[peer.bind_addr()]).await.unwrap();
    }
}
