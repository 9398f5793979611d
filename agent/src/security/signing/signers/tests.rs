//! Compares the parser with `ssh-keygen -Y verify`.

use std::fs::{self, File};
use std::process::{Command, Output};

use tempfile::TempDir;

use super::*;

const NOW: &str = "2030-06-01T00:00:00Z";
const DEPLOY: &str = "serf:user:deploy";

/// A key, and its signature in one namespace.
struct OpenSsh {
    directory: TempDir,
    namespace: &'static str,
}

impl OpenSsh {
    fn new(namespace: &'static str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let it = Self {
            directory,
            namespace,
        };
        it.write("message", b"");
        it.run(&["-q", "-t", "ed25519", "-N", "", "-f", "key"], "UTC0");
        it.run(
            &["-Y", "sign", "-n", namespace, "-f", "key", "message"],
            "UTC0",
        );
        it
    }

    fn write(&self, name: &str, bytes: &[u8]) {
        fs::write(self.directory.path().join(name), bytes).unwrap();
    }

    fn run(&self, args: &[&str], zone: &str) -> Output {
        Command::new("ssh-keygen")
            .args(args)
            .current_dir(&self.directory)
            .env("TZ", zone)
            .env_remove("SSH_AUTH_SOCK")
            .stdin(File::open("/dev/null").unwrap())
            .output()
            .unwrap()
    }

    /// Writes the signers file with the key in place of `KEY`, and returns OpenSSH's verdict.
    /// `ü` is written in Latin-1.
    fn grants(&self, lines: &str, now: Timestamp, zone: &str) -> bool {
        let public = fs::read_to_string(self.directory.path().join("key.pub")).unwrap();
        let blob = public.split(' ').nth(1).unwrap();
        let text = lines
            .replace("KEY", "ssh-ed25519 BLOB")
            .replace("BLOB", blob);
        let parts: Vec<_> = text.split('ü').map(str::as_bytes).collect();
        self.write("signers", &parts.join(&0xfc));
        let time = format!("-Overify-time={}", now.strftime("%Y%m%d%H%M%SZ"));
        let args = [
            "-Yverify",
            "-fsigners",
            "-Ialice",
            "-smessage.sig",
            "-n",
            self.namespace,
            &time,
        ];
        self.run(&args, zone).status.success()
    }

    /// Asserts that OpenSSH and the parser both reach the expected verdict on each file.
    fn check(&self, expected: bool, files: &[&str]) {
        let now = NOW.parse().unwrap();
        for lines in files {
            assert_eq!(
                self.grants(lines, now, "UTC0"),
                expected,
                "OpenSSH: {lines:?}"
            );
            let text = crate::security::signing::file::read(
                "file",
                &self.directory.path().join("signers"),
            );
            let (signers, skipped) = parse(&text.unwrap());
            let granted = signers.iter().any(|it| it.allows(self.namespace, now));
            assert_eq!(granted, expected, "{lines:?}: {skipped:?}");
        }
    }

    fn check_options(&self, expected: bool, options: &[&str]) {
        for options in options {
            self.check(expected, &[&format!("alice {options} KEY\n")]);
        }
    }
}

#[test]
fn principals_keys_and_comments_agree_with_openssh() {
    let openssh = OpenSsh::new(DEPLOY);
    openssh.check(
        true,
        &[
            "alice KEY",
            "# Jürgen\r\n\r\n \talice\tssh-ed25519\tBLOB\r\n",
            "alice KEY Jürgen's \"laptop",
            "\"alice,Ann Lee\" KEY",
            "al\"ice\"KEY",
            ",alice, KEY",
            "a*,!adam KEY",
            "alice\rKEY\x0c",
            "alice KEY\0x",
            "nonsense\n!alice KEY\nalice KEY",
            "\u{feff}# Jürgen\nalice KEY",
        ],
    );
    openssh.check(
        false,
        &[
            "KEY",
            "#alice KEY",
            "!alice KEY",
            "\"\" KEY",
            ", KEY",
            "alice,!alice KEY",
            "a*,!* KEY",
            "\"alice KEY",
            "\"alice\",\"bob\" KEY",
            "alice\u{a0}KEY",
            "alice KEY\u{a0}",
            "alice KEY#x",
            "alice KEY\rx",
            "alice KEY=",
            "alice\0 KEY",
            "alice SSH-ED25519 BLOB",
            "alice bob KEY",
            &format!("alice,{} KEY", "x".repeat(1024)),
        ],
    );
}

#[test]
fn options_agree_with_openssh() {
    let openssh = OpenSsh::new(DEPLOY);
    openssh.check_options(
        true,
        &[
            r#"NameSpaces="git,serf:user:*,!*:w?pe""#,
            r#"namespaces="a\" b,serf:user:deploy""#,
            r#",namespaces="*",,valid-after="20200101""#,
        ],
    );
    openssh.check_options(
        false,
        &[
            r#"namespaces="*,!serf:user:deploy""#,
            r#"namespaces="*,!serf:user:deploy"x"#,
            r#"namespaces="*""*""#,
            r#"namespaces="*,\""#,
            r#"namespaces="git, *""#,
            r#"namespaces="""#,
            r#"namespaces="*","#,
            r#"namespaces="*",namespaces="*""#,
            r#"namespaces="SERF:*""#,
            r#"namespaces="*" valid-after="20200101""#,
            "namespaces=*",
            "namespaces='*'",
            "namespaces=“*”",
            "valid-after=20200101",
            "cert-authority",
            "no-touch-required",
            ",",
        ],
    );
    let openssh = OpenSsh::new("é");
    openssh.check_options(true, &[r#"namespaces="é""#, r#"namespaces="??""#]);
    openssh.check_options(false, &[r#"namespaces="?""#, r#"namespaces="*,!??""#]);
}

#[test]
fn dates_agree_with_openssh() {
    let openssh = OpenSsh::new(DEPLOY);
    let check = |expected, option: &str, dates: &[&str]| {
        for date in dates {
            openssh.check_options(expected, &[&format!("{option}=\"{date}\"")]);
        }
    };
    check(
        true,
        "valid-before",
        &[
            "20990101",
            "209901011230z",
            "20990101UTC",
            "20990231",
            "20990101235960",
            "2099 1 1",
            "99991231235959Z",
            "20300601Z",
            "20300531235960Z",
        ],
    );
    check(
        false,
        "valid-before",
        &[
            "20300531235959Z",
            "20990232",
            "20991301",
            "20990100",
            "209901012400",
            "2099011",
            "2099+1+1",
            "2099-01-01",
            "20990101ZZ",
            "2099010é",
            "",
        ],
    );
    check(true, "valid-after", &["20300601Z", "19700101000001Z"]);
    check(
        false,
        "valid-after",
        &["20300601000001Z", "19700101Z", "19691231Z"],
    );
    openssh.check_options(
        false,
        &[r#"valid-after="20300601Z",valid-before="20300601Z""#],
    );
}

#[test]
fn a_local_time_expires_in_the_same_second_as_in_openssh() {
    let openssh = OpenSsh::new(DEPLOY);
    for zone in [
        "CET-1CEST,M3.5.0,M10.5.0/3",
        "AEST-10AEDT,M10.1.0,M4.1.0/3",
        "EST5",
    ] {
        for date in ["203001151200", "203007151200", "203003310230"] {
            let last = parse_time(date, TimeZone::posix(zone).unwrap()).unwrap();
            let line = format!("alice valid-before=\"{date}\" KEY");
            let grants = |now| openssh.grants(&line, Timestamp::from_second(now).unwrap(), zone);
            assert!(grants(last) && !grants(last + 1), "{date} in {zone}");
        }
    }
}

#[test]
fn an_ignored_line_is_reported_with_its_number_and_cause() {
    const KEY: &str =
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILM+rvN+ot98qgEN796jTiQfZfG1KaT0PtFDJ/XFSqti";
    assert_eq!(
        parse(&format!("# CR only\ra {KEY}\r")).1,
        ["no line grants a key"]
    );
    for (line, reason) in [
        (KEY.to_owned(), "name must precede"),
        ("a ssh-rsa AAAA".to_owned(), "ssh-ed25519 KEY"),
        ("a ssh-ed25519 AAAA".to_owned(), "invalid key"),
        (format!("!a {KEY}"), "matches no principal"),
        (format!("a cert-authority {KEY}"), "not supported"),
        (format!("a valid-before=\"2020011\" {KEY}"), "invalid time"),
        (format!("a valid-before=20200101 {KEY}"), "double quotes"),
        (
            format!("a namespaces=\"a\",namespaces=\"*\" {KEY}"),
            "twice",
        ),
        (format!("a namespaces=\"git {KEY}"), "expected NAME"),
    ] {
        let (signers, skipped) = parse(&format!("\"Ann Lee\" {KEY}\n{line}"));
        assert!(signers.len() == 1 && signers[0].name == "Ann Lee", "{line}");
        assert!(
            skipped[0].starts_with("line 2") && skipped[0].contains(reason),
            "{skipped:?}"
        );
    }
}
