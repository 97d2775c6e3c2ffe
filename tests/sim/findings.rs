//! What the checks found in one run of a random scenario.

use std::error::Error;

use gossip_sim::hostile::plan::{Outcome, Report};
use gossip_sim::simulator::Simulation;
use gossip_sim::simulator::bounds::{Miss, MissPolicy};

#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// The failed check that ended the run.
    pub(crate) violation: Option<String>,
    /// The bounds that the run exceeded without failing.
    pub(crate) misses: Vec<Miss>,
    /// The measurements of a hostile scenario that ran to its end.
    pub(crate) outcome: Option<Outcome>,
    /// How often each of the checker's allowances applied in a hostile scenario.
    pub(crate) allowances: Vec<(&'static str, u64)>,
}

impl Findings {
    /// Runs `scenario` on a simulation, treating exceeded bounds according to `policy`.
    pub(crate) fn collect(
        simulation: &mut Simulation,
        policy: MissPolicy,
        scenario: impl FnOnce(&mut Simulation) -> Result<(), Box<dyn Error>>,
    ) -> Self {
        simulation.set_miss_policy(policy);

        let violation = scenario(simulation).err().map(|error| error.to_string());
        Self { violation, misses: simulation.missed_bounds(), ..Self::default() }
    }

    /// Returns the violation as an error, with the command that replays `seed` in a test module.
    pub(crate) fn into_result(self, seed: u64, module: &str) -> Result<(), String> {
        let Some(violation) = self.violation else { return Ok(()) };
        Err(format!("seed {seed}: {violation}\nreplay: GOSSIP_SEED={seed} scripts/test {module}::"))
    }
}

impl From<Report> for Findings {
    fn from(report: Report) -> Self {
        Self {
            violation: report.result.as_ref().err().cloned(),
            misses: report.misses,
            outcome: report.result.ok(),
            allowances: report.allowances,
        }
    }
}
