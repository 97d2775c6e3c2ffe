//! Simulated nodes that find each other through seeds, as `gossip run-node --join` does.
//!
//! A *seed* is the address of a node to contact first.

use std::net::SocketAddr;
use std::time::Duration;

use gossip_protocol::{ClusterOptions, Config, Node, Now, Query, Survey};

use super::{Life, Simulation, Violation};

/// How often [`Simulation::survey`] checks for the result.
const SURVEY_STEP: Duration = Duration::from_millis(1);

/// What all nodes of a simulated cluster are started with.
#[derive(Debug)]
pub(super) struct Cluster {
    options: ClusterOptions,
    /// `None` until seeds are set. An empty list stands for a DNS name that does not resolve.
    seeds: Option<Vec<SocketAddr>>,
}

impl Cluster {
    /// Starts a node that, unlike one from the launcher, has no pre-established sessions and no
    /// sample of peer addresses.
    pub(super) fn start(&self, config: Config, now: Now) -> Node {
        let config = Config { launch: None, sample: Vec::new(), ..config };
        let mut node = Node::with_cluster(&config, &self.options, now);
        if let Some(seeds) = &self.seeds {
            let is_unresolved = seeds.is_empty();
            node.set_seeds(now, seeds, is_unresolved);
        }
        node
    }
}

impl Simulation {
    /// Makes nodes that start from now on join as independent processes with these options. Use it
    /// with [`Simulation::waiting`].
    pub fn use_cluster_options(&mut self, options: ClusterOptions) {
        let seeds = self.cluster.take().and_then(|cluster| cluster.seeds);
        self.cluster = Some(Cluster { options, seeds });
    }

    /// Sets the seeds of all running and future nodes, like a change to a DNS name. An empty list
    /// simulates a name that does not resolve. Paused nodes keep their seeds.
    pub fn set_seeds(&mut self, nodes: &[u32]) {
        let seeds: Vec<_> = nodes.iter().map(|node| self.addresses.peer(*node).addr).collect();
        for node in self.living() {
            self.ask(node, |node, now| node.set_seeds(now, &seeds, seeds.is_empty()));
        }
        let options = self.cluster.take().map(|cluster| cluster.options).unwrap_or_default();
        self.cluster = Some(Cluster { options, seeds: Some(seeds) });
    }

    /// Runs a [survey](Node::survey) from a node until it finishes. Returns `None` if the node is
    /// not up, is busy, or stops before the survey finishes.
    ///
    /// # Errors
    ///
    /// The first [`Violation`]. That includes a survey that claims to be complete although a
    /// member that answered has a live neighbour that is not listed.
    pub fn survey(
        &mut self,
        node: u32,
        query: Query,
        timeout: Duration,
    ) -> Result<Option<Survey>, Violation> {
        let Some(Ok(id)) = self.ask(node, |node, now| node.survey(now, query, timeout)) else {
            return Ok(None);
        };

        let index = node as usize - 1;
        // The start count reveals a restart, which loses the survey.
        let starts = self.members[index].starts;
        while self.life(node) == Life::Up && self.members[index].starts == starts {
            match self.members[index].node.as_mut().and_then(|node| node.next_survey()) {
                Some((finished, survey)) if finished == id => {
                    self.checker.check_survey(self.at, &self.members[index], &survey);
                    return match &self.checker.violation {
                        Some(violation) => Err(violation.clone()),
                        None => Ok(Some(survey)),
                    };
                }
                _ => self.run_for(SURVEY_STEP)?,
            }
        }
        Ok(None)
    }
}
