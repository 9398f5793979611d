//! Creates a node from its options and files, and connects it to a handle.

use std::net::SocketAddr;
use std::sync::Arc;

use serf_core::{Instant, Node};

use crate::api::error::BindError;
use crate::api::events;
use crate::api::options::{Checked, Options};
use crate::api::stop::StopRequest;
use crate::command::{self, Commands};
use crate::driver::dispatcher::Dispatcher;
use crate::driver::log;
use crate::driver::seeds::SeedWatcher;
use crate::files::{StoredKeys, load_keyring};
use crate::handle::{Handle, Shared};
use crate::persistence::recorder::Recorder;
use crate::persistence::{KeyringFile, Persistence};
use crate::platform::advertise;
use crate::platform::clock::Clocks;
use crate::platform::machine::Machine;
use crate::platform::random::Random;
use crate::platform::resolver::Resolver;
use crate::platform::tasks::NewTasks;

/// A node's machine and addresses.
pub(crate) struct Addresses {
    pub(crate) machine: Machine,
    pub(crate) bind_addr: SocketAddr,
    pub(crate) advertise_addr: SocketAddr,
}

impl Addresses {
    pub(crate) fn choose(
        options: &Checked,
        machine: Machine,
        bind_addr: SocketAddr,
        dual_stack: bool,
    ) -> Result<Self, BindError> {
        let explicit = options.advertise.as_ref();
        let explicit = explicit.and_then(|address| address.literal(bind_addr.port()));
        let interfaces = || machine.advertisable();
        Ok(Self {
            machine,
            bind_addr,
            advertise_addr: advertise::choose(explicit, bind_addr, dual_stack, interfaces)?,
        })
    }
}

/// What a node takes from its host.
pub(crate) struct Surroundings {
    pub(crate) addrs: Addresses,
    pub(crate) resolver: Resolver,
    pub(crate) clocks: Arc<dyn Clocks>,
    pub(crate) seed: [u8; 32],
    pub(crate) now: Instant,
}

/// A handle, and the parts that serve it.
pub(crate) struct Assembly {
    pub(crate) handle: Handle,
    pub(crate) commands: Commands,
    pub(crate) tasks: NewTasks,
    pub(crate) seeds: SeedWatcher,
    pub(crate) dispatcher: Dispatcher,
}

impl Assembly {
    /// Connects a handle to a node that has no files.
    pub(crate) fn around(node: &Node, options: &Options, surroundings: Surroundings) -> Self {
        let Surroundings {
            addrs,
            resolver,
            clocks,
            seed,
            now,
        } = surroundings;
        let (sender, commands) = command::channel();
        let (task_sender, tasks) = NewTasks::channel();
        let (publisher, subscriptions) = events::channel(options.event_capacity);
        subscriptions.wake_driver_with(Arc::new(sender.downgrade()).into());
        let (mut dispatcher, end) = Dispatcher::new(publisher, now);
        dispatcher.admission.clone_from(&options.admission);
        let seeds = dispatcher
            .seeds
            .watcher(sender.downgrade(), resolver.clone());
        let handle = Handle::new(Shared {
            name: node.local().name().clone(),
            machine: addrs.machine,
            bind_addr: addrs.bind_addr,
            advertise_addr: addrs.advertise_addr,
            advertise_chosen: options.advertise.is_none(),
            sender,
            tasks: task_sender,
            subscriptions,
            end,
            stop: StopRequest::new(),
            resolver,
            started: now - clocks.uptime(),
            clocks,
            random: Random::new(seed),
            small_reply: (node.params().max_stream_message / 128).min(64 << 10),
            has_admission_rule: options.admission.is_some(),
        });
        Self {
            handle,
            commands,
            tasks,
            seeds,
            dispatcher,
        }
    }

    /// Creates a node, restores it from its files and connects it to a handle.
    pub(crate) fn restore(
        options: Checked,
        surroundings: Surroundings,
    ) -> Result<(Node, Self), BindError> {
        let _span = log::span(&options.name).entered();
        let now = surroundings.now;
        let writing = surroundings.addrs.machine.writing();
        let identity = options.identity(surroundings.addrs.advertise_addr);
        let params = options.params;
        let mut options = options.given;
        let keys = match (options.keyring.take(), &options.keyring_file) {
            (None, Some(path)) => Some(load_keyring(path)?),
            (keys, _) => keys,
        };
        let keyring_file = options.keyring_file.take();
        let stored_keys = keyring_file.map(|path| StoredKeys::new(path, keys.as_ref()));
        let recorder = Recorder::open(options.record.take(), writing)?;
        let start = if recorder.records() {
            Node::start_recorded
        } else {
            Node::start
        };
        let wall_time = surroundings.clocks.since_epoch();
        let mut node = start(identity, params, surroundings.seed, wall_time, now)
            .map_err(BindError::Refused)?;
        if options.admission.is_some() {
            node.enable_admission();
        }
        if let Some(keys) = keys {
            node = node.with_keyring(keys);
        }
        if stored_keys.is_some() {
            node = node.with_saved_keyring();
        }
        let mut assembly = Self::around(&node, &options, surroundings);
        let dispatcher = &mut assembly.dispatcher;
        dispatcher.recorder = recorder;
        if let Some(path) = &options.snapshot {
            let rejoin = options.rejoin_after_leave;
            dispatcher.persistence = Persistence::restore(path, rejoin, writing, &mut node, now)?;
            dispatcher.rejoin(&mut node);
        }
        let sender = assembly.handle.shared.sender.downgrade();
        dispatcher.persistence.keyring =
            stored_keys.map(|keys| KeyringFile::new(keys, sender, writing));
        Ok((node, assembly))
    }
}
