//! What the simulator's faults do to a service's own files.

use std::collections::BTreeSet;
use std::future::pending;
use std::io::ErrorKind;

use serf_io::fs::{self, File};
use serf_sim_runtime::Result;
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, sleep};

use super::{SECOND, lasting, results, scenario, seconds, service};

const POWER_LOSS: &str = "{ at = '1s', for = '1ms', power_off.nodes = 0 }";

/// Returns all that the file `data` has held after these faults, in 60 seeds.
fn survivors(
    faults: &str,
    write: impl AsyncFn() -> Result + Copy + 'static,
) -> BTreeSet<Option<String>> {
    let scenario = lasting("2s", 1, faults);
    let run = |seed| {
        results(&scenario, seed, async move |node| {
            if seconds(node) == 0 {
                write().await?;
                pending::<()>().await;
            }
            Ok(fs::read_to_string("data").await.ok())
        })
    };
    (0..60).flat_map(run).collect()
}

fn texts(texts: &[&str]) -> BTreeSet<Option<String>> {
    texts.iter().map(|text| Some((*text).to_owned())).collect()
}

async fn write_synced(path: &str, text: &str) -> Result<File> {
    let mut file = File::create(path).await?;
    file.write_all(text.as_bytes()).await?;
    file.sync_all().await?;
    Ok(file)
}

#[test]
fn a_power_loss_loses_or_tears_only_what_was_not_synced() {
    let append = async || Ok(write_synced("data", "old").await?.write_all(b"new").await?);
    let torn = texts(&["old", "oldn", "oldne", "oldnew", "old\0\0\0"]);
    assert_eq!(survivors(POWER_LOSS, append), torn);

    let crash = "{ at = '1s', for = '1ms', crash.nodes = 0 }";
    assert_eq!(survivors(crash, append), texts(&["oldnew"]));
    let lost_disk = "{ at = '1s', for = '1ms', crash = { nodes = 0, back = 'empty' } }";
    assert_eq!(survivors(lost_disk, append), [None].into());
    let both = "{ at = '500ms', for = '600ms', crash.nodes = 0 }, { at = '700ms', for = '400ms', power_off.nodes = 0 }";
    assert!(survivors(both, append).contains(&Some("old".to_owned())));
}

#[test]
fn a_rename_is_atomic_and_lasts_once_its_directory_is_synced() {
    let replace = async |syncs_file: bool, syncs_directory: bool| -> Result {
        write_synced("data", "old").await?;
        if syncs_file {
            write_synced("next", "new").await?;
        } else {
            fs::write("next", "new").await?;
        }
        fs::rename("next", "data").await?;
        if syncs_directory {
            File::open(".").await?.sync_all().await?;
        }
        Ok(())
    };
    let found =
        |file, directory| survivors(POWER_LOSS, async move || replace(file, directory).await);
    assert_eq!(found(true, true), texts(&["new"]));
    assert_eq!(found(true, false), texts(&["old", "new"]));
    assert!(found(false, true).is_superset(&texts(&["", "new"])));
}

#[test]
fn a_full_disk_fails_writes_until_there_is_space() {
    let full = scenario(1, "{ at = '1s', for = '2s', full_disk.nodes = 0 }");
    let written = results(&full, 0, async |_| {
        let mut errors = Vec::new();
        for _ in 0..3 {
            let mut file = File::create("data").await?;
            file.write_all(b"record").await?;
            // As on tokio, only the flush reports it.
            file.sync_all().await?;
            errors.push(file.flush().await.err().map(|error| error.kind()));
            sleep(2 * SECOND).await;
        }
        Ok(errors)
    });
    assert_eq!(written, [[None, Some(ErrorKind::StorageFull), None]]);
}

#[test]
fn files_take_time_and_fill_the_disk() {
    let filling = service(async |_| {
        let began = Instant::now();
        fs::write("first", [0; 600]).await?;
        assert!(Instant::now() > began);
        let error = fs::write("second", [0; 600]).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::StorageFull);
        assert_eq!(fs::metadata("second").await?.len(), 400);
        fs::remove_file("first").await?;
        fs::write("second", [0; 600]).await?;
        Err("it has got here".into())
    });
    let failure = filling
        .disk_size(1_000)
        .run(&scenario(1, ""), 0)
        .unwrap_err();
    assert!(failure.found.contains("it has got here"), "{failure}");
}

#[test]
fn only_written_bytes_take_space_and_an_open_file_keeps_its_own() {
    let filling = service(async |_| {
        let mut sparse = File::create("sparse").await?;
        sparse.set_len(1 << 40).await?;
        sparse.sync_all().await?;
        fs::write("segment", [1; 1_000]).await?;
        let mut write = async || {
            sparse.write_all(b"record").await?;
            sparse.flush().await
        };
        assert_eq!(write().await.unwrap_err().kind(), ErrorKind::StorageFull);
        let segment = File::open("segment").await?;
        fs::remove_file("segment").await?;
        assert_eq!(write().await.unwrap_err().kind(), ErrorKind::StorageFull);
        drop(segment);
        write().await?;
        Err("it has got here".into())
    });
    let failure = filling.disk_size(1_000).run(&scenario(1, ""), 0);
    let failure = failure.unwrap_err();
    assert!(failure.found.contains("it has got here"), "{failure}");
}

#[test]
fn metadata_waits_for_a_write() {
    let lengths = results(&scenario(1, ""), 0, async |_| {
        let mut file = File::create("data").await?;
        file.write_all(&[0; 1 << 20]).await?;
        Ok(file.metadata().await?.len())
    });
    assert_eq!(lengths, [1 << 20]);
}
