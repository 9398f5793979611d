//! `explore --failures`: failures are kept, and run again until they are gone.

use std::path::Path;

use crate::support::{command, directory, read, write};

/// With these settings, no node notices the power loss in time.
const SLOW: &str = "lasts = '1m'\ncluster = { nodes = 4, joined = true }\n\
                    config.probe_interval = '20s'\nexpect.detected_within = '15s'\n\
                    fault = [{ at = '1s', power_off.nodes = 3 }, { at = '2s', for = '1s', pause.nodes = 1 }]";

fn kept_files(at: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(at.join("kept")).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.ends_with(".toml")).collect()
}

#[test]
fn a_kept_failure_fails_every_sweep_until_it_is_fixed() {
    let dir = directory();
    let at = dir.path();
    write(at, "s.toml", SLOW);
    // One cause is kept once, also if a later sweep finds it with other seeds.
    for seeds in ["0..3", "3..5"] {
        let (code, _, errors) = command(
            at,
            &format!("explore s.toml --seeds {seeds} --failures kept"),
        );
        assert_eq!((code, kept_files(at).len()), (Some(1), 1), "{errors}");
    }
    let name = kept_files(at).remove(0);
    let path = format!("kept/{name}");
    assert!(!read(at, &path).contains("pause"));
    let original = read(at, &format!("kept/originals/{name}"));
    for wanted in [
        "It failed with 10 of 10 fresh seeds",
        env!("CARGO_PKG_VERSION"),
        "pause",
    ] {
        assert!(original.contains(wanted), "{original}");
    }

    // The sweep's own seeds pass, because they have no deadline.
    let sweep = "explore s.toml --seeds 5..7 --failures kept --set expect={}";
    let (code, json, errors) = command(at, &format!("{sweep} --json --junit r.xml"));
    assert_eq!(code, Some(1), "{errors}");
    write(at, "r.json", &json);
    let (code, _, merged) = command(at, "merge r.json");
    assert_eq!(code, Some(1), "{merged}");
    for output in [errors, merged, read(at, "r.xml")] {
        assert!(
            output.contains(&format!("{path} still fails with 5 of 5 seeds")),
            "{output}"
        );
    }

    let (code, _, errors) = command(at, &format!("{sweep} --set config.probe_interval=500ms"));
    assert_eq!(code, Some(0), "{errors}");
    assert!(
        errors.contains(&format!("{path} is fixed: 5 seeds passed")),
        "{errors}"
    );

    write(at, "kept/broken.toml", "lasts = 1");
    let (code, _, errors) = command(at, sweep);
    assert_eq!(code, Some(2), "{errors}");
    assert!(errors.contains("broken.toml"), "{errors}");
}

#[test]
fn an_undecided_run_fails_the_sweep_but_is_not_kept() {
    let dir = directory();
    let at = dir.path();
    write(at, "s.toml", SLOW);
    for change in ["lasts=5s", "fault=[]"] {
        let line = format!("explore s.toml --seeds 0..2 --failures kept --set {change}");
        let (code, _, errors) = command(at, &line);
        assert_eq!(code, Some(1), "{errors}");
        assert!(errors.contains("not kept: 2 undecided runs"), "{errors}");
        assert_eq!(std::fs::read_dir(at.join("kept")).unwrap().count(), 0);
    }
}

#[test]
fn only_the_original_decides_whether_a_failure_is_fixed() {
    let dir = directory();
    let at = dir.path();
    let rate = "# Kept by serf-sim 0.1.6. It failed with 10 of 10 fresh seeds.";
    let pause = |lasts| {
        format!(
            "{rate}\nlasts = '1m'\ncluster = {{ nodes = 3, joined = true }}\nexpect.taken_for_failed = 0\n\
             fault = [{{ at = '1s', for = '{lasts}', pause.nodes = 1 }}]"
        )
    };
    std::fs::create_dir_all(at.join("kept/originals")).unwrap();
    for (shrunk, original, is_fixed) in [
        ("1s", None, true),
        ("50s", None, false),
        ("1s", Some("50s"), false),
        ("50s", Some("1s"), true),
    ] {
        write(at, "kept/a.toml", &pause(shrunk));
        if let Some(original) = original {
            write(at, "kept/originals/a.toml", &pause(original));
        }
        let (code, _, errors) = command(at, "explore calm --nodes 2 --seeds 1 --failures kept");
        assert_eq!(code, Some(i32::from(!is_fixed)), "{errors}");
        assert_eq!(errors.contains("is fixed"), is_fixed, "{errors}");
    }
}
