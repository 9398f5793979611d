//! `explore --failures`: failures are kept, and run again until they are gone.

use crate::support::{command, directory, read, write};

/// With these settings, no node notices the power loss in time.
const SLOW: &str = "lasts = '1m'\ncluster = { nodes = 4, joined = true }\n\
                    config.probe_interval = '20s'\nexpect.detected_within = '15s'\n\
                    fault = [{ at = '1s', power_off.nodes = 3 }, { at = '2s', for = '1s', pause.nodes = 1 }]";

#[test]
fn a_kept_failure_fails_every_sweep_until_it_is_fixed() {
    let dir = directory();
    let at = dir.path();
    write(at, "s.toml", SLOW);
    let (code, _, errors) = command(at, "explore s.toml --seeds 0..3 --failures kept --keep 1");
    assert_eq!(code, Some(1), "{errors}");
    let files = Vec::from_iter(std::fs::read_dir(at.join("kept")).unwrap());
    assert_eq!(files.len(), 1, "{errors}");
    assert!(errors.contains("kept only 1 failure;"), "{errors}");
    let name = files[0].as_ref().unwrap().file_name();
    let path = format!("kept/{}", name.to_str().unwrap());
    let kept = read(at, &path);
    assert!(
        kept.contains("It failed with 10 of 10 fresh seeds"),
        "{kept}"
    );
    assert!(
        kept.contains(env!("CARGO_PKG_VERSION")) && !kept.contains("pause"),
        "{kept}"
    );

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
