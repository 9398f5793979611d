//! Puts into words what is wrong with members themselves: their keys, their links and their processes.

use std::collections::BTreeSet;

use super::culprits::{Cause, Culprit};
use super::evidence::Evidence;
use super::grouping::Grouping;
use super::sentences::describe;
use crate::text;

pub(super) fn keys(evidence: &Evidence) -> Option<String> {
    let members = &evidence.with_other_keys;
    let others = match evidence.is_minority() {
        true => "this agent",
        false => "the other members",
    };
    (!members.is_empty()).then(|| {
        format!(
            "The gossip key of {} differs from that of {others}; compare them with `serf keys -list`.",
            subject(evidence, members)
        )
    })
}

pub(super) fn large_packets(evidence: &Evidence) -> Option<String> {
    let paths = &evidence.without_large_packets;
    let end = |side: usize| {
        let members = BTreeSet::from_iter(paths.iter().map(|ends| ends[side]));
        subject(evidence, &Vec::from_iter(members))
    };
    (!paths.is_empty()).then(|| {
        format!(
            "Large packets from {} do not reach {}, although small ones do; check the path's MTU, or lower packet_size on all members.",
            end(0),
            end(1)
        )
    })
}

pub(super) fn culprits(evidence: &Evidence) -> Vec<String> {
    let culprits = &evidence.local.culprits;
    let mut sentences = Vec::new();
    for (cause, singular, plural) in [
        (Cause::Stalling, "stalls", "stall"),
        (Cause::Slow, "is slow", "are slow"),
        (Cause::Lossy, "loses packets", "lose packets"),
    ] {
        let named = Vec::from_iter(culprits.named.iter().filter(|it| it.cause == cause));
        let members = indices(evidence, &named);
        let subject = subject(evidence, &members);
        match named.as_slice() {
            _ if members.is_empty() => {}
            [only] => sentences.push(format!("{subject} {singular}: {}.", only.detail)),
            all => sentences.push(format!("{subject} {plural}. {}", example(all[0]))),
        }
    }
    let unclear = Vec::from_iter(&culprits.unclear);
    let members = indices(evidence, &unclear);
    if !members.is_empty() {
        sentences.push(format!(
            "Packets are lost or delayed on the paths of {}, and this agent cannot tell which member or link is the cause. {}",
            subject(evidence, &members),
            example(unclear[0])
        ));
    }
    sentences
}

fn example(culprit: &Culprit) -> String {
    format!("For {}, {}.", text::line(&culprit.member), culprit.detail)
}

fn indices(evidence: &Evidence, culprits: &[&Culprit]) -> Vec<usize> {
    evidence.select(|peer| culprits.iter().any(|it| it.member == peer.name))
}

fn subject(evidence: &Evidence, members: &[usize]) -> String {
    describe(evidence, &Grouping::covering(evidence, members), members)
}
