//! How a world calls this crate.
//!
//! A world is `Send`, and an application's futures need not be. So the world holds plain functions, which find
//! the running tenant in its thread.

use std::cell::RefCell;
use std::rc::Rc;

use serf_runtime::testing::refuse_real_nodes;
use serf_sim::hosting::Application;
use serf_sim::{Instant, World};

/// The functions of an [`Application`], with their state.
pub(crate) trait Tenant {
    fn configure(&mut self, world: &mut World);

    /// Does all that is due. Returns when to be called again at the latest.
    fn run(&mut self, world: &mut World) -> Instant;
}

thread_local! {
    static CURRENT: RefCell<Option<Rc<RefCell<dyn Tenant>>>> = RefCell::default();
}

pub(crate) const APPLICATION: Application = Application {
    configure: |world| current().borrow_mut().configure(world),
    run: |world| current().borrow_mut().run(world),
};

fn current() -> Rc<RefCell<dyn Tenant>> {
    let current = CURRENT.with_borrow(Clone::clone);
    current.expect("a world runs only inside of its simulation")
}

/// Makes a tenant the one behind [`APPLICATION`], until this is dropped.
pub(crate) struct Entered {
    previous: Option<Rc<RefCell<dyn Tenant>>>,
}

impl Entered {
    pub(crate) fn new(tenant: Rc<RefCell<dyn Tenant>>) -> Self {
        refuse_real_nodes(|| {
            let instead = "use the `Handle` that the `Simulation` passes to the service";
            CURRENT.with_borrow(Option::is_some).then_some(instead)
        });
        let previous = CURRENT.replace(Some(tenant));
        Self { previous }
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        drop(CURRENT.replace(self.previous.take()));
    }
}
