//! The tags file and the services file, which hold what a node announces. They are set aside and adopted with the store.

use std::fs::OpenOptions;
use std::io;
use std::path::{Path, PathBuf};

use serf_core::Tags;
use serf_tokio::files::{load_tags, save_tags};

use super::{copy_durably, with_suffix};
use crate::daemon::source::Loaded;

/// These end the names of the copies.
const TAGS_SUFFIX: &str = ".tags";
const SERVICES_SUFFIX: &str = ".services";

/// Copies both files to names that begin with `copy`, and empties them.
pub(super) fn set_aside(loaded: &mut Loaded, copy: &Path) -> io::Result<()> {
    for (path, suffix) in files(loaded) {
        // The agent cannot have written a file that is read-only, so that is a part of the configuration.
        if !path.is_file() || OpenOptions::new().append(true).open(&path).is_err() {
            continue;
        }
        // A start that has failed may have emptied it already, and its copy must stay.
        if load_tags(&path).is_ok_and(|it| it.unwrap_or_default().is_empty()) {
            continue;
        }
        copy_durably(&path, &with_suffix(copy, suffix))?;
        save_tags(&path, &Tags::new()).map_err(io::Error::other)?;
        if suffix == TAGS_SUFFIX {
            loaded.settings.tags.clone_from(&loaded.configured_tags);
        }
    }
    Ok(())
}

/// Adds the entries of the copies to both files. What has been set since then stays.
pub(super) fn adopt(loaded: &mut Loaded, copy: &Path) -> io::Result<()> {
    let load = |path: &Path| load_tags(path).map_err(io::Error::other);
    for (path, suffix) in files(loaded) {
        let Some(mut merged) = load(&with_suffix(copy, suffix))? else {
            continue;
        };
        merged.extend(load(&path)?.unwrap_or_default());
        save_tags(&path, &merged).map_err(io::Error::other)?;
        if suffix == TAGS_SUFFIX {
            loaded.settings.tags.extend(merged);
        }
    }
    Ok(())
}

fn files(loaded: &Loaded) -> impl Iterator<Item = (PathBuf, &'static str)> + use<> {
    let tags = loaded.settings.tags_file.clone();
    let services = loaded.discovery.services_file.clone();
    let files = [(tags, TAGS_SUFFIX), (services, SERVICES_SUFFIX)].into_iter();
    files.filter_map(|(path, suffix)| Some((path?, suffix)))
}
