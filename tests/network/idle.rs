//! An idle node sleeps.

use std::time::Duration;

use procfs::process::Process;

use crate::harness::{Lab, TEST_TIMEOUT, pause, wait_until};

/// The bound for one second that catches a loop that never blocks, even on a crowded processor.
const CPU_MS_MAX: u64 = 30;
/// The bound for one second that catches a loop that blocks only for a kernel tick or two. An idle
/// node wakes about 7 times.
const WAKE_UPS_MAX: u64 = 40;

/// One quiet second is enough, so a slow or busy machine only makes the test take longer.
#[test]
fn idle_node_sleeps() {
    let lab = Lab::new();
    lab.start("line -n 2");
    lab.ok("send-message 1 apple");
    lab.until_messages(2, 1);
    let node = Process::new(lab.record().nodes[0].process.pid.try_into().unwrap()).unwrap();
    wait_until("a quiet second", TEST_TIMEOUT, || {
        let cpu_ms_before = cpu_ms(&node);
        let wake_ups_before = wake_ups(&node);
        pause(Duration::from_secs(1));
        // The count falls if a thread exits, and that second is then measured again.
        match (cpu_ms(&node) - cpu_ms_before, wake_ups(&node).checked_sub(wake_ups_before)) {
            (..=CPU_MS_MAX, Some(..=WAKE_UPS_MAX)) => Ok(()),
            (cpu_ms, wake_ups) => Err(format!("{cpu_ms} ms of CPU time, {wake_ups:?} wake-ups")),
        }
    });
    assert_eq!(lab.nodes_up(), 2);
}

fn cpu_ms(process: &Process) -> u64 {
    let stat = process.stat().unwrap();
    (stat.utime + stat.stime) * 1_000 / procfs::ticks_per_second()
}

/// How often the current threads have blocked.
fn wake_ups(process: &Process) -> u64 {
    let threads = process.tasks().unwrap().flatten().filter_map(|task| task.status().ok());
    threads.map(|status| status.voluntary_ctxt_switches.unwrap()).sum()
}
