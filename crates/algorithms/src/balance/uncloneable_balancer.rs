//! Support for custom balancers that cannot be copied.
//!
//! [`Balance`] does not require `Clone`, but shards, versions and cloned worlds each need a balancer. Each of them gets
//! a handle to one shared instance. Whenever a different handle is used, the instance receives that handle's backends
//! through [`Balance::changed`]. This is exact if that method rebuilds all of the balancer's state. Other state, such
//! as a round-robin position, is shared between the handles.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Once;

use sim_core::Time;

use super::{BackendId, Backends, Balance, Choice, Follows, Picked, Settled, WhenFull};
use crate::place::Place;

/// Returns `balancer` unchanged if it can be cloned. Otherwise wraps it in a cloneable handle to a shared instance.
#[doc(hidden)]
pub fn cloneable(balancer: Box<dyn Balance>) -> Box<dyn Balance> {
    if balancer.duplicate().is_some() {
        return balancer;
    }
    let instance = Rc::new(RefCell::new(Instance { balancer, copies: 0, last_caller: None }));
    Box::new(Handle { instance, id: 0, panicking: Vec::new() })
}

struct Instance {
    balancer: Box<dyn Balance>,
    copies: u64,
    last_caller: Option<u64>,
}

struct Handle {
    instance: Rc<RefCell<Instance>>,
    id: u64,
    /// A copy of [`Balance::panicking`], which cannot be borrowed through the `RefCell`.
    panicking: Vec<BackendId>,
}

impl Handle {
    fn call<T>(&mut self, now: Time, backends: &Backends, method: impl FnOnce(&mut dyn Balance) -> T) -> T {
        let mut instance = self.instance.borrow_mut();
        if instance.last_caller.replace(self.id).is_some_and(|last| last != self.id) {
            warn_once();
            instance.balancer.changed(now, backends);
        }
        let result = method(&mut *instance.balancer);
        instance.balancer.panicking().clone_into(&mut self.panicking);
        result
    }
}

#[expect(clippy::print_stderr, reason = "cloning has no other way to report that results may be affected")]
fn warn_once() {
    static WARNING: Once = Once::new();
    WARNING.call_once(|| {
        eprintln!(
            "warning: a custom balancer shares its state between shards, versions or cloned worlds, which can change \
             results. Implement Balance::duplicate as Some(Box::new(self.clone())) to give each its own copy"
        );
    });
}

impl Balance for Handle {
    fn follows(&self) -> Follows {
        self.instance.borrow().balancer.follows()
    }

    fn pick(&mut self, now: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        self.call(now, backends, |balancer| balancer.pick(now, choice, backends))
    }

    fn when_full(&self) -> WhenFull {
        self.instance.borrow().balancer.when_full()
    }

    fn allows(&self, caller: Place, backend: BackendId, backends: &Backends) -> bool {
        self.instance.borrow().balancer.allows(caller, backend, backends)
    }

    fn sent(&mut self, now: Time, picked: Picked, backends: &Backends) {
        self.call(now, backends, |balancer| balancer.sent(now, picked, backends));
    }

    fn settled(&mut self, now: Time, picked: Picked, settled: &Settled, backends: &Backends) {
        self.call(now, backends, |balancer| balancer.settled(now, picked, settled, backends));
    }

    fn changed(&mut self, now: Time, backends: &Backends) {
        self.call(now, backends, |balancer| balancer.changed(now, backends));
    }

    fn panicking(&self) -> &[BackendId] {
        &self.panicking
    }

    fn renewed(&mut self, backend: BackendId) {
        self.instance.borrow_mut().balancer.renewed(backend);
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        let mut instance = self.instance.borrow_mut();
        instance.copies += 1;
        Some(Box::new(Handle {
            instance: Rc::clone(&self.instance),
            id: instance.copies,
            panicking: self.panicking.clone(),
        }))
    }
}
