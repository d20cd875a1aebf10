//! The released observers, each of which wraps the internal one.

/// Implements `Observer` for a wrapper, by passing everything on.
macro_rules! forward_observer {
    ($wrapper:ty) => {
        impl sim_core::sim::Observer<models::world::World> for $wrapper {
            #[inline]
            fn event(&mut self, now: sim_core::Time, event: &models::world::Event) {
                self.0.event(now, event);
            }

            #[inline]
            fn fact(&mut self, now: sim_core::Time, fact: &models::world::Fact) {
                self.0.fact(now, fact);
            }
        }
    };
}

pub mod asked {
    use std::marker::PhantomData;

    use gameday_algorithms::released::Released;
    use gameday_engine::access_log as internal;
    use language::schema::Scenario;
    use sim_core::results::AccessLog;

    #[deprecated(note = "renamed to `AccessLogObserver`")]
    pub use self::AccessLogObserver as Asked;

    pub struct AccessLogObserver<'a>(internal::AccessLogObserver, PhantomData<&'a Scenario>);

    impl AccessLogObserver<'_> {
        pub fn new(scenario: &Scenario) -> AccessLogObserver<'_> {
            AccessLogObserver(internal::AccessLogObserver::new(&scenario.to_internal()), PhantomData)
        }

        pub fn finish(self) -> AccessLog {
            self.0.finish()
        }
    }

    forward_observer!(AccessLogObserver<'_>);
}

pub mod count {
    use gameday_algorithms::released::Released;
    use gameday_engine::counters as internal;
    use language::schema::Scenario;
    use sim_core::results::Counters;

    pub struct Count(internal::Count);

    impl Count {
        pub fn new(scenario: &Scenario) -> Count {
            Count(internal::Count::new(&scenario.to_internal()))
        }

        pub fn finish(self, scenario: &Scenario) -> Vec<Counters> {
            self.0.finish(&scenario.to_internal())
        }
    }

    forward_observer!(Count);
}

pub mod measure {
    use gameday_engine::measure as internal;
    use language::layout::Layout;
    use models::world::World;
    use sim_core::Time;

    #[derive(Clone)]
    pub struct Measure(internal::Measure);

    impl Measure {
        pub fn new(layout: &Layout<'_>) -> Measure {
            Measure(layout.with_internal(internal::Measure::new))
        }

        pub fn finish(&mut self, world: &World, now: Time) {
            self.0.finish(world, now);
        }
    }

    forward_observer!(Measure);
}

pub mod spans {
    use std::marker::PhantomData;

    use gameday_algorithms::released::Released;
    use gameday_engine::spans as internal;
    use language::schema::Scenario;
    use sim_core::results::Trace;

    pub struct Spans<'a>(internal::Spans, PhantomData<&'a Scenario>);

    impl Spans<'_> {
        pub fn new(scenario: &Scenario, every: u64) -> Spans<'_> {
            Spans(internal::Spans::new(&scenario.to_internal(), every), PhantomData)
        }

        pub fn finish(self) -> Vec<Trace> {
            self.0.finish()
        }
    }

    forward_observer!(Spans<'_>);
}
