//! The processes of all nodes, and when each runs.
//!
//! tokio does not reveal its next timer, so an idle runtime runs at ticks. The longer it has been idle, the longer any of
//! its timers must be, and so the further apart the ticks can be. At a tick it catches up with the host's time, timer by timer.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;
use std::task::{Poll, Wake as _};
use std::time::Duration;

use serf_io::simulated::{Ending, Host, Scope, Setup};
use serf_runtime::hosted::ApplicationTask;
use serf_sim::hosting::Packet;
use serf_sim::{Instant, World};

use super::scheduler::{Scheduler, Stop};
use super::{Settings, traffic};
use crate::Result;
use crate::bridge::{Names, Runtimes};
use crate::executor::{LocalFuture, Trouble};
use crate::log::timeline;
use crate::process::HostClocks;
use crate::wakers::Wakeup;

/// The resolution of tokio's timers.
const MILLISECOND: Duration = Duration::from_millis(1);

/// The time to the next tick is at most this part of the time for which a runtime has been idle.
const IDLE_PARTS: u32 = 2;

/// The size of cluster above which the default slack doubles once more.
const LARGE_CLUSTER: usize = 256;

/// Returns a slack with which all idle nodes together take about 1,000 ticks a second, unless it would be too long.
fn default_slack(nodes: usize) -> Duration {
    let most = if nodes > LARGE_CLUSTER { 128 } else { 64 };
    MILLISECOND * nodes.next_power_of_two().min(most) as u32
}

fn whole_millis(time: Instant) -> Instant {
    Instant::from_millis(time.as_nanos() / 1_000_000)
}

/// Its times are on the host's clock.
struct Process {
    scheduler: Scheduler,
    wakeup: Arc<Wakeup>,
    /// When tokio's clock began. That is a whole millisecond, so its timers expire at such.
    origin: Instant,
    /// What that clock stands for.
    clock: Instant,
    worked_at: Instant,
    next_run: Instant,
    /// The simulated time of that run.
    deadline: Instant,
}

impl Process {
    /// Returns the next multiple of a power of two on tokio's clock. That clock stops at the borders of the slots of its
    /// timer wheel, and each stop between two ticks would cost as much as a tick.
    fn next_tick(&self, now: Instant, slack: Duration) -> Instant {
        let most = (now.since(self.worked_at) / IDLE_PARTS).clamp(MILLISECOND, slack);
        let gap: u64 = 1 << most.as_millis().ilog2();
        let age = now.since(self.origin).as_millis() as u64;
        self.origin + Duration::from_millis((age + 1).next_multiple_of(gap))
    }
}

struct Machine {
    /// While there is no process, this has no sockets, and so refuses and resets.
    host: Host,
    process: Option<Process>,
    /// The world's counts when the last process started.
    power_losses: u64,
    lost_disks: u64,
}

pub(super) struct Machines {
    settings: Settings,
    slack: Duration,
    names: Names,
    /// By node index.
    all: Vec<Machine>,
    /// The number of hosts so far.
    hosts: u32,
    /// The processes' deadlines, and earlier ones that no longer apply.
    deadlines: BinaryHeap<Reverse<(Instant, usize)>>,
}

impl Machines {
    pub(super) fn new(settings: Settings) -> Self {
        Self {
            settings,
            slack: MILLISECOND,
            names: Names::default(),
            all: Vec::new(),
            hosts: 0,
            deadlines: BinaryHeap::new(),
        }
    }

    fn seed(&self, world: &World) -> u64 {
        world.seed().rotate_left(32) ^ u64::from(self.hosts)
    }

    fn new_host(&mut self, node: usize, world: &mut World) -> Host {
        self.hosts += 1;
        Host::new(Setup {
            node: world.process(node).addr(),
            names: Arc::clone(&self.names),
            number: self.hosts,
            seed: self.seed(world),
            disk_size: self.settings.disk_size,
            keeps_notes: timeline::is_kept(),
        })
    }

    /// Closes the sockets of a process, and puts its disk out of its reach. Returns its former host.
    fn end(&mut self, node: usize, ending: Ending, world: &mut World) -> Host {
        let successor = self.new_host(node, world);
        let host = std::mem::replace(&mut self.all[node].host, successor);
        host.end(ending);
        traffic::record_notes(&host);
        traffic::transmit(&host, node, world);
        self.all[node].host.inherit_disk(&host);
        host
    }

    fn process(&self, node: usize) -> Option<&Process> {
        self.all[node].process.as_ref()
    }
}

impl Runtimes for Machines {
    fn prepare(&mut self, names: &Names, world: &mut World) {
        self.slack = self
            .settings
            .timer_slack
            .unwrap_or_else(|| default_slack(world.len()))
            .max(MILLISECOND);
        self.names = Arc::clone(names);
        for node in 0..world.len() {
            world.process(node).record_own_join();
            let host = self.new_host(node, world);
            self.all.push(Machine {
                host,
                process: None,
                power_losses: 0,
                lost_disks: 0,
            });
        }
    }

    fn start(&mut self, node: usize, main: LocalFuture, wakeup: Arc<Wakeup>, world: &mut World) {
        let host = self.new_host(node, world);
        let scheduler = Scheduler::new(main, Arc::clone(&wakeup), self.seed(world));
        let (machine, mut system) = (&mut self.all[node], world.process(node));
        if machine.lost_disks == system.lost_disks() {
            host.inherit_disk(&machine.host);
        }
        if machine.power_losses != system.power_losses() {
            host.lose_unsynced(system.take_tear());
        } else {
            host.evict_failed_writes();
        }
        traffic::record_notes(&host);
        *machine = Machine {
            host,
            process: Some(Process {
                scheduler,
                wakeup,
                origin: whole_millis(system.now()),
                clock: whole_millis(system.now()),
                worked_at: system.now(),
                next_run: system.now(),
                deadline: Instant::FAR_FUTURE,
            }),
            power_losses: system.power_losses(),
            lost_disks: system.lost_disks(),
        };
    }

    fn has_process(&self, node: usize) -> bool {
        self.process(node).is_some()
    }

    fn spawn(&mut self, node: usize, task: ApplicationTask) {
        if let Some(process) = self.process(node) {
            process.scheduler.spawn(task.future);
        }
    }

    fn run(
        &mut self,
        node: usize,
        clocks: &HostClocks,
        world: &mut World,
    ) -> Poll<Result<(), Trouble>> {
        let Machine {
            host,
            process: Some(process),
            ..
        } = &mut self.all[node]
        else {
            return Poll::Pending;
        };
        let mut system = world.process(node);
        let now = system.now();
        let idle_traps = system.lend_traps().map(|traps| host.swap_traps(traps));
        let has_due_jobs = host.set_time(now, system.is_disk_full());
        // A real clock is past a timer's deadline when that fires. Otherwise a loop of `sleep(0)` would never wait.
        let clock = now.max(whole_millis(now) + Duration::from_nanos(1));
        let passed = clock.since(std::mem::replace(&mut process.clock, clock));
        let scope = Scope::enter(Some(host.clone()));
        // After a pause, all timers that have expired fire together, as they do on a real host.
        let is_on_time = whole_millis(now) <= process.next_run;
        let finish_calls = || {
            if !has_due_jobs {
                return true;
            }
            host.run_due_jobs();
            traffic::record_notes(host);
            !host.is_halted()
        };
        let clocks = is_on_time.then_some(clocks);
        let stop = process.scheduler.run(passed, clocks, finish_calls);
        drop(scope);
        process.wakeup.rearm();
        traffic::transmit(host, node, world);
        if !matches!(stop, Stop::Idle { has_worked: false }) {
            traffic::record_notes(host);
        }
        if let Some(idle) = idle_traps {
            world.process(node).return_traps(host.swap_traps(idle));
        }
        match stop {
            // It has not got as far as its exit.
            Stop::Ended(Ok(()) | Err(Trouble::Error(_))) if host.is_halted() => {
                return Poll::Pending;
            }
            Stop::Ended(result) => return Poll::Ready(result),
            Stop::Idle { has_worked: true } => process.worked_at = now,
            Stop::Idle { has_worked: false } => {}
        }
        let tick = process.next_tick(now, self.slack);
        process.next_run = host.deadline().map_or(tick, |job| job.min(tick));
        let deadline = world.process(node).world_time(process.next_run);
        if std::mem::replace(&mut process.deadline, deadline) != deadline {
            self.deadlines.push(Reverse((deadline, node)));
        }
        Poll::Pending
    }

    fn notice_wake_ups(&self, node: usize) {
        if let Some(process) = self
            .process(node)
            .filter(|it| it.scheduler.has_ready_tasks())
        {
            process.wakeup.wake_by_ref();
        }
    }

    fn signal_stop(&self, node: usize) -> bool {
        self.all[node].host.signal_stop(self.settings.stop_signal)
    }

    fn resume(&self, node: usize) {
        if let Some(process) = self.process(node) {
            // It was not rearmed if it came up during the pause.
            process.wakeup.rearm();
            process.wakeup.wake_by_ref();
        }
    }

    fn is_behind(&self, node: usize, world: &mut World) -> bool {
        let now = world.process(node).now();
        self.process(node)
            .is_some_and(|it| it.clock < whole_millis(now))
    }

    fn receive(&mut self, node: usize, packet: Packet, world: &mut World) {
        let host = &self.all[node].host;
        host.receive(packet);
        traffic::transmit(host, node, world);
        self.notice_wake_ups(node);
    }

    fn exit(&mut self, node: usize, world: &mut World) -> Result<(), Trouble> {
        let Some(process) = self.all[node].process.take() else {
            return Ok(());
        };
        // The sockets close first, because the order in which tokio drops its tasks differs between runs.
        let _scope = Scope::enter(Some(self.end(node, Ending::Exit, world)));
        process.scheduler.exit()
    }

    fn kill(&mut self, node: usize, world: &mut World) {
        let machine = &mut self.all[node];
        let Some(process) = machine.process.take() else {
            return;
        };
        let has_power = machine.power_losses == world.process(node).power_losses();
        let ending = if has_power {
            Ending::Kill
        } else {
            Ending::PowerLoss
        };
        let _scope = Scope::enter(Some(self.end(node, ending, world)));
        process.scheduler.kill();
    }

    fn advance(&mut self, now: Instant) {
        while let Some(&Reverse((at, node))) = self.deadlines.peek()
            && at <= now
        {
            self.deadlines.pop();
            if let Some(process) = self.process(node).filter(|it| it.deadline == at) {
                process.wakeup.wake_by_ref();
            }
        }
    }

    fn deadline(&self) -> Instant {
        let first = self.deadlines.peek();
        first.map_or(Instant::FAR_FUTURE, |Reverse((at, _))| *at)
    }
}
