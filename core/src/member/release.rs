//! Which release a member runs.
//!
//! From 0.1.4 on, the number follows the run id in the metadata, where earlier releases and HashiCorp's
//! agents ignore it. Earlier releases are recognised by their capabilities.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Member, Versions};
use crate::tags::{META_LIMIT, trailer};
use crate::wire::{RUN_ID_LEN, run_id};

/// The major, minor and patch number. Each is below 128, so that none looks like a capability.
pub(crate) type Release = [u8; 3];

/// The release of this crate.
pub(crate) const CURRENT: Release = [
    number(env!("CARGO_PKG_VERSION_MAJOR")),
    number(env!("CARGO_PKG_VERSION_MINOR")),
    number(env!("CARGO_PKG_VERSION_PATCH")),
];

const fn number(text: &str) -> u8 {
    match u8::from_str_radix(text, 10) {
        Ok(number @ ..0x80) => number,
        _ => panic!("each part of the version must be below 128"),
    }
}

/// Appends a release to metadata that ends with a run id, if it fits.
pub(crate) fn append(meta: &mut Vec<u8>, release: Option<Release>) {
    if let Some(release) = release
        && run_id(meta).is_some()
        && meta.len() + release.len() <= META_LIMIT
    {
        meta.extend(release);
    }
}

/// Returns the release that follows the run id in metadata.
pub(crate) fn advertised(meta: &[u8]) -> Option<Release> {
    let trailer = trailer(meta);
    let run_id = trailer.iter().position(|byte| *byte < 0x80)?;
    trailer.get(run_id + RUN_ID_LEN..)?.first_chunk().copied()
}

impl Member {
    /// Describes the release that the member runs, as far as its announcement shows it.
    ///
    /// | Value | Member |
    /// |---|---|
    /// | a number, such as `0.1.4` | runs that release of this project |
    /// | `0.1.0` to `0.1.3` | has the capabilities of that release |
    /// | `probably HashiCorp` | runs HashiCorp's Serf, or is restricted to memberlist's wire format |
    /// | `unknown` | has tags that leave no space for the number, or speaks protocol 2 |
    ///
    /// A node from [`Node::new`](crate::Node::new) advertises no number.
    /// [`Node::start`](crate::Node::start) and the runtimes do.
    #[must_use]
    pub fn release(&self) -> String {
        let profile = &self.profile;
        let meta = profile.meta();
        if let Some([major, minor, patch]) = advertised(meta) {
            return format!("{major}.{minor}.{patch}");
        }
        let may_be_truncated = meta.len() + RUN_ID_LEN > META_LIMIT;
        let name = if may_be_truncated || profile.versions.delegate_cur < Versions::TAGS_SINCE {
            "unknown"
        } else if profile.batches {
            "0.1.3"
        } else if profile.tree {
            "0.1.2"
        } else if profile.extended {
            "0.1.1"
        } else if profile.native {
            "0.1.0"
        } else {
            "probably HashiCorp"
        };
        name.into()
    }
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;

    use super::*;
    use crate::member::{Name, Profile};
    use crate::tags::{self, announce_run};
    use crate::wire::Wires;

    fn release_of(meta: &[u8]) -> String {
        let name = Name::new("a").expect("a valid name");
        let member = Member::new(name.clone(), ([10, 0, 0, 1], 7946).into());
        let profile = Arc::new(Profile::new(name, member.addr(), Versions::CURRENT, meta));
        Member { profile, ..member }.release()
    }

    #[test]
    fn earlier_releases_are_recognised_by_their_capabilities() {
        for (meta, release) in [
            (&b"\xff\x80"[..], "probably HashiCorp"),
            (b"\xff\x80\xc1\xb1", "0.1.0"),
            (b"\xff\x80\xc1\xb1\xd1", "0.1.1"),
            (b"\xff\x80\xc1\xb1\xd1\xd2", "0.1.2"),
            (b"\xff\x80\xc1\xb1\xd1\xd2\xd3\0\0\0\0\x07", "0.1.3"),
            (
                b"\xff\x80\xc1\xb1\xd1\xd2\xd3\0\0\0\0\x07\x01\x02\x7f",
                "1.2.127",
            ),
        ] {
            assert_eq!(release_of(meta), release);
        }
    }

    #[test]
    fn large_tags_displace_the_number_but_never_give_a_wrong_one() {
        for length in 480..=505 {
            let tags = tags::of([("k", "x".repeat(length))]);
            let meta = announce_run(&tags, Versions::CURRENT, Wires::Auto, Some(7));
            let mut meta = meta.expect("the tags fit");
            append(&mut meta, Some([1, 2, 3]));
            assert!(meta.len() <= META_LIMIT);
            assert_eq!(tags::decode(&meta), tags);
            let expected = if length <= 492 { "1.2.3" } else { "unknown" };
            assert_eq!(release_of(&meta), expected, "{length}");
        }
    }
}
