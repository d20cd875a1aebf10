//! The released form of the definition of a study.

use std::cell::OnceCell;
use std::io;
use std::sync::atomic::AtomicBool;

use gameday_algorithms::released::all_to_internal;
use gameday_experiments::study as internal;
use language::released_or_error;
use language::text::Diagnostics;

use super::{
    Advice, Candidates, Configurations, Design, Factor, Prepared, Recommendation, Replications, Study, Variant, WarmUp,
    Work,
};

macro_rules! request {
    ($($field:ident: $type:ty,)+) => {
        #[derive(Clone, Debug, Default)]
        pub struct Request {
            $(pub $field: $type,)+
            /// The internal request, whose copies of the public fields are out of date.
            rest: internal::Request,
        }

        impl Request {
            fn new(internal: internal::Request) -> Request {
                Request { $($field: Clone::clone(&internal.$field),)+ rest: internal }
            }

            fn to_internal(&self) -> internal::Request {
                let mut request = self.rest.clone();
                $(request.$field = Clone::clone(&self.$field);)+
                request
            }
        }
    };
}

request! {
    name: String,
    description: String,
    scenario: String,
    set: Vec<String>,
    factors: Vec<Factor>,
    variants: Vec<Variant>,
    design: Design,
    constraints: Vec<String>,
    replications: Replications,
    warm_up: Option<WarmUp>,
    metrics: Vec<String>,
    goal: Option<String>,
    limits: Vec<String>,
    compare: Option<String>,
    margin: f64,
    command: String,
}

impl<'de> serde::Deserialize<'de> for Request {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Request, D::Error> {
        internal::Request::deserialize(deserializer).map(Request::new)
    }
}

impl Request {
    pub fn of_scenario(scenario: &str) -> Request {
        Request::new(internal::Request::of_scenario(scenario))
    }

    pub fn read(path: &str) -> Result<Request, Diagnostics> {
        internal::Request::read(path).map(Request::new)
    }

    pub fn is_study(&self) -> bool {
        self.rest.is_study()
    }

    /// Calls `change` with the internal request, and keeps what it has changed.
    fn edit<T>(&mut self, change: impl FnOnce(&mut internal::Request) -> T) -> T {
        let mut request = self.to_internal();
        let result = change(&mut request);
        *self = Request::new(request);
        result
    }

    pub fn vary(&mut self, argument: &str) -> Result<(), Diagnostics> {
        self.edit(|request| request.vary(argument))
    }

    pub fn study(&self, stop: &AtomicBool) -> Result<Option<Study>, Diagnostics> {
        Ok(self.to_internal().study(stop)?.map(released_study))
    }

    pub fn study_of_variants(&self, loaded: Configurations, stop: &AtomicBool) -> Result<Option<Study>, Diagnostics> {
        Ok(self.to_internal().study_of_variants(loaded.0, stop)?.map(released_study))
    }

    /// Prepares the study like [`study`](Request::study), but keeps every scenario in memory. `stop` interrupts only
    /// warm-up detection.
    pub fn prepare(&self, stop: &AtomicBool) -> Result<Prepared, Diagnostics> {
        self.prepared(self.to_internal().whole_study(stop)?)
    }

    fn prepared(&self, study: internal::Study) -> Result<Prepared, Diagnostics> {
        let scenarios = study.configurations.iter().map(|loaded| released_or_error(&*loaded, &self.scenario));
        Ok(Prepared { scenarios: scenarios.collect::<Result<_, _>>()?, plan: study.plan })
    }

    pub fn candidates(&mut self, own: &[Factor], stop: &AtomicBool) -> Result<Candidates, Diagnostics> {
        let internal = self.edit(|request| request.candidates(own, stop))?;
        Ok(Candidates { baseline: released_or_error(internal.baseline(), &self.scenario)?, internal })
    }

    /// Lists the [`candidates`](Request::candidates), loads them all, and omits those that are rejected.
    pub fn advisable(&mut self, own: &[Factor], stop: &AtomicBool) -> Result<Prepared, Diagnostics> {
        let candidates = self.candidates(own, stop)?;
        self.prepared(candidates.internal.into_study(stop))
    }

    /// Tests and ranks the candidates like [`recommend`](Request::recommend), but with a fixed budget, and returns only
    /// the ranking. `runs` is called once with the default number of runs, and returns the budget.
    pub fn advise(&self, prepared: Prepared, work: &Work<'_>, runs: &dyn Fn(u64) -> u64) -> io::Result<Option<Advice>> {
        let request = self.to_internal();
        let study =
            internal::Study { plan: prepared.plan, configurations: all_to_internal(&prepared.scenarios).into() };
        let candidates = internal::Candidates::new(study, &request);

        let budget = OnceCell::new();
        let found =
            request.recommend(candidates, &work.to_internal(), &|default, _| *budget.get_or_init(|| runs(default)))?;
        Ok(found.map(|recommendation| recommendation.advice))
    }

    pub fn recommend(
        &self,
        candidates: Candidates,
        work: &Work<'_>,
        runs: &dyn Fn(u64, u64) -> u64,
    ) -> io::Result<Option<Recommendation>> {
        self.to_internal().recommend(candidates.internal, &work.to_internal(), runs)
    }
}

fn released_study(internal::Study { plan, configurations }: internal::Study) -> Study {
    Study { plan, configurations: Configurations(configurations) }
}
