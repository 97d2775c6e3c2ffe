//! The delay that the page adds to all links. It is an ordinary fault, which commands can remove.

use std::time::Duration;

use gossip_protocol::{Effect, FaultRule};

use crate::network::{Error, Fault, Matter, Record, StateDir, Trouble};

/// This process's fault, if it has added one.
#[derive(Debug, Default)]
pub(super) struct SlowMotion {
    milliseconds: u32,
    /// Its entry in the network's history, whose start time distinguishes it from an equal fault.
    entry: Option<Trouble>,
}

impl SlowMotion {
    /// Returns its position among the network's faults and its delay, if it is still active.
    pub(super) fn find(&self, record: &Record) -> Option<(usize, u32)> {
        self.entry.as_ref().filter(|entry| record.history.troubles.contains(entry))?;
        let index = record.faults.iter().position(|other| *other == self.fault())?;
        Some((index, self.milliseconds))
    }

    /// Removes the delay, if it is active.
    pub(super) fn remove(&mut self, state: &StateDir, record: &Record) -> Result<(), Error> {
        if self.find(record).is_some() {
            state.heal_one(&record.name, &self.fault())?;
        }
        self.entry = None;
        Ok(())
    }

    /// Adds a delay. Any earlier one has been removed.
    pub(super) fn add(
        &mut self,
        state: &StateDir,
        name: &str,
        milliseconds: u32,
    ) -> Result<(), Error> {
        self.milliseconds = milliseconds;
        state.inject_fault(name, self.fault())?;
        let matter = Matter::Fault(self.fault());
        self.entry = state.load(name)?.history.troubles.into_iter().rfind(|it| it.matter == matter);
        Ok(())
    }

    fn fault(&self) -> Fault {
        let delay = Duration::from_millis(self.milliseconds.into());
        let effect = Effect { delay, ..Effect::default() };
        Fault::Effect(FaultRule { from: Vec::new(), to: Vec::new(), effect })
    }
}
