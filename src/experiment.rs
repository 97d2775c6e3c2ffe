//! Experiments: scenarios, sweeps, shards and results, on the simulator or on processes.
