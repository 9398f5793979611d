//! Runs the programs, so that they go on working: all runtimes in one cluster.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used)]

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(30);

/// A program that runs; killed when dropped.
struct Program {
    name: &'static str,
    child: Child,
    stdin: Option<ChildStdin>,
    lines: Receiver<String>,
}

impl Program {
    fn start(path: &str, name: &'static str, args: &[&str]) -> Self {
        let mut command = Command::new(path);
        command.args(args);
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap());
        let (sender, lines) = channel();
        thread::spawn(move || {
            for line in stdout.lines().map_while(Result::ok) {
                let _ = sender.send(line);
            }
        });
        let stdin = child.stdin.take();
        Self {
            name,
            child,
            stdin,
            lines,
        }
    }

    fn types(&mut self, line: &str) {
        writeln!(self.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    /// The next line with these words; others are passed over.
    fn says(&self, words: &str) -> String {
        let mut others = Vec::new();
        loop {
            match self.lines.recv_timeout(PATIENCE) {
                Ok(line) if line.contains(words) => return line,
                Ok(line) => others.push(line),
                Err(_) => panic!("{} should say {words:?}, said {others:?}", self.name),
            }
        }
    }

    /// Asks until the answer has these words.
    fn answers(&mut self, question: &str, words: &str) {
        for _ in 0..1000 {
            self.types(question);
            if self.says("members, ").contains(words) {
                return;
            }
            thread::sleep(Duration::from_millis(20));
        }
        panic!("{} never answered {words:?} to {question:?}", self.name);
    }

    /// Ends its input, upon which it leaves.
    fn leaves(mut self) {
        drop(self.stdin.take());
        assert!(self.child.wait().unwrap().success(), "{}", self.name);
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Asks again and again until the answer is yes.
fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    for _ in 0..1000 {
        if holds() {
            return;
        }
        thread::sleep(Duration::from_millis(20));
    }
    panic!("in vain: {what}");
}

/// Returns the paths of the chat and the cache on glommio, if they are built and run here.
fn on_glommio() -> Option<[&'static str; 2]> {
    #[cfg(feature = "glommio")]
    match serf_glommio::check() {
        Ok(()) => {
            let chat = env!("CARGO_BIN_EXE_chat-glommio");
            return Some([chat, env!("CARGO_BIN_EXE_cache-glommio")]);
        }
        Err(why) => serf_test_support::skip_part(&format!("glommio: {why}")),
    }
    None
}

#[test]
fn a_chat_is_heard_on_every_runtime_and_without_one() {
    let [one, two, three, four] = ["1", "2", "3", "4"].map(|i| format!("127.86.1.{i}:7946"));
    let mut tokio = Program::start(env!("CARGO_BIN_EXE_chat-tokio"), "tokio", &["tokio", &one]);
    tokio.says("member-join tokio");
    let mut others = vec![
        Program::start(
            env!("CARGO_BIN_EXE_chat-smol"),
            "smol",
            &["smol", &two, &one],
        ),
        Program::start(
            env!("CARGO_BIN_EXE_std-threads"),
            "std",
            &["std", &three, &one],
        ),
    ];
    if let Some([path, _]) = on_glommio() {
        let args = ["glommio", &four, &one];
        others.push(Program::start(path, "glommio", &args));
    }
    for other in &others {
        tokio.says("member-join ");
        other.says("member-join tokio");
    }
    tokio.types("hello, all");
    tokio.says("tokio: hello, all");
    for other in &others {
        other.says("tokio: hello, all");
    }
    others[0].types("hello, tokio");
    tokio.says("smol: hello, tokio");
    for other in others {
        let name = other.name;
        other.leaves();
        tokio.says(&format!("member-leave {name}"));
    }
    tokio.leaves();
}

#[test]
fn a_value_stays_reachable_when_members_leave() {
    let [one, two, three] = ["1", "2", "3"].map(|i| format!("127.86.2.{i}:7946"));
    let mut first = Program::start(env!("CARGO_BIN_EXE_cache-tokio"), "tokio", &["tokio", &one]);
    first.answers("stats", "1 members");
    let (third, name) = if let Some([_, path]) = on_glommio() {
        (path, "glommio")
    } else {
        (env!("CARGO_BIN_EXE_cache-tokio"), "again")
    };
    let second = env!("CARGO_BIN_EXE_cache-smol");
    let mut second = Program::start(second, "smol", &["smol", &two, &one]);
    let mut third = Program::start(third, name, &[name, &three, &one]);
    for program in [&mut first, &mut second, &mut third] {
        program.answers("stats", "3 members");
    }
    let keys: Vec<String> = (0..20).map(|i| format!("key-{i}")).collect();
    let mut shards = [0; 3];
    for key in &keys {
        first.types(&format!("put {key} value of {key}"));
        let kept = first.says(&format!("{key} is on "));
        for (shard, name) in shards.iter_mut().zip(["tokio", "smol", name]) {
            *shard += usize::from(kept.contains(name));
        }
    }
    assert_eq!(shards.iter().sum::<usize>(), 40, "two copies of each");
    assert!(shards.iter().all(|&n| (1..20).contains(&n)), "{shards:?}");

    let reachable = |program: &mut Program| {
        for key in &keys {
            program.types(&format!("get {key}"));
            program.says(&format!("{key} = value of {key} "));
        }
    };
    reachable(&mut third);
    second.leaves();
    reachable(&mut third);
    // Both that are left come to have all.
    third.answers("stats", "2 members, 20 values");
    first.leaves();
    reachable(&mut third);
    third.leaves();
}

#[test]
fn instances_agree_where_keys_belong_forget_what_changed_and_answer() {
    let [one, two, three] = ["1", "2", "3"].map(|i| format!("127.86.4.{i}:7946"));
    // The first to be there is not the one that all join through.
    let names = [("two", &two), ("three", &three), ("one", &one)];
    let path = env!("CARGO_BIN_EXE_service");
    let mut instances = names.map(|(name, addr)| Program::start(path, name, &[name, addr, &one]));
    for instance in &instances {
        instance.says("3 instances");
    }
    let owner_of_key = |instance: &mut Program| {
        instance.types("get key");
        let line = instance.says("key belongs to ");
        line.replace("key belongs to ", "")
    };
    let owner = owner_of_key(&mut instances[0]);
    for instance in &mut instances {
        assert_eq!(owner_of_key(instance), owner);
    }
    let remembered = |instance: &mut Program| {
        instance.types("remembered");
        let answers = [(); 3].map(|()| instance.says(" remembers "));
        answers.map(|answer| answer.ends_with(" 1"))
    };
    assert_eq!(remembered(&mut instances[0]), [true; 3]);
    instances[0].types("changed key");
    eventually("all should forget", || {
        remembered(&mut instances[1]) == [false; 3]
    });

    let busy = instances.iter_mut().find(|it| it.name == owner);
    busy.unwrap().types("drain");
    for instance in &mut instances {
        eventually("another should own the key", || {
            owner_of_key(instance) != owner
        });
    }
    for instance in instances {
        instance.leaves();
    }
}

#[cfg(feature = "glommio")]
#[serf_test_macros::needs(io_uring)]
#[test]
fn nodes_share_an_executor_and_have_one_each() {
    let path = env!("CARGO_BIN_EXE_placement-glommio");
    let program = Program::start(path, "placement", &[]);
    program.says("shared-2 joined");
    program.says("core-0 joined");
    let cores = thread::available_parallelism().unwrap();
    program.says(&format!("{cores} of {cores} cores seen"));
    program.leaves();
}

#[test]
fn a_key_is_counted_by_one_core_and_all_keys_by_several() {
    let path = env!("CARGO_BIN_EXE_sharded-compio");
    let mut program = Program::start(path, "sharded", &["one", "127.86.10.1:0"]);
    let mut cores = std::collections::BTreeSet::new();
    for key in 0..40 {
        for count in 1..=2 {
            program.types(&format!("key-{key}"));
            let line = program.says(&format!("key-{key}: {count} at one, core "));
            cores.extend(line.rsplit(' ').next().map(str::to_owned));
        }
    }
    let available = thread::available_parallelism().unwrap().get();
    assert!(cores.len() >= available.min(2), "{cores:?}");
    program.leaves();
}

/// What a program says that ends at once.
fn complaint(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output().unwrap();
    assert!(!output.status.success(), "{command:?} should fail");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn a_program_that_cannot_run_says_why_in_words() {
    let taken = std::net::UdpSocket::bind("127.86.3.1:0").unwrap();
    let taken = taken.local_addr().unwrap().to_string();
    for path in [
        env!("CARGO_BIN_EXE_chat-tokio"),
        env!("CARGO_BIN_EXE_cache-smol"),
    ] {
        let said = complaint(&mut Command::new(path));
        assert!(said.contains("expected arguments: NAME ADDRESS"), "{said}");
        let said = complaint(Command::new(path).args(["one", &taken]));
        let words = format!("cannot bind UDP address {taken}: ");
        assert!(said.contains(&words), "{said:?} should have {words:?}");
    }
}

#[cfg(feature = "glommio")]
#[serf_test_macros::needs(io_uring)]
#[test]
fn where_too_little_memory_may_be_locked_the_program_says_how_to_raise_the_limit() {
    let path = env!("CARGO_BIN_EXE_chat-glommio");
    let mut shell = Command::new("sh");
    let limited = r#"ulimit -l 64 && exec "$0" one 127.86.3.2:0"#;
    let said = complaint(shell.args(["-c", limited, path]));
    for words in ["RLIMIT_MEMLOCK is 65536 bytes", "`ulimit -l 512`"] {
        assert!(said.contains(words), "{said:?} should have {words:?}");
    }
}

#[test]
fn the_scheduler_hands_its_jobs_over_on_sigterm() {
    let path = env!("CARGO_BIN_EXE_scheduler");
    let seed = "127.86.9.1:7946";
    let mut one = Program::start(path, "one", &["one", seed, seed]);
    one.types("7 3600");
    one.says("job 7 is at one");
    let mut two = Program::start(path, "two", &["two", "127.86.9.2:7946", seed]);
    two.says("ready");
    let mut job = 100;
    eventually("one knows two", || {
        job += 1;
        one.types(&format!("{job} 3600"));
        one.says(&format!("job {job} ")).ends_with("is at two")
    });

    let kill = format!("kill -TERM {}", one.child.id());
    assert!(
        Command::new("sh")
            .args(["-c", &kill])
            .status()
            .unwrap()
            .success()
    );
    two.says("job 7: Accepted");
    assert!(one.child.wait().unwrap().success());
    two.types("8 0");
    two.says("job 8: Due");
}
