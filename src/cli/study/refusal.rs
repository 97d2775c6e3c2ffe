//! Formats the reasons why a valid case is not run.

use crate::cli::Error;
use crate::cli::render::count;
use crate::cli::render::time::exact;
use crate::experiment::error::Refusal;
use crate::experiment::refusal::CRASHES_MAX;
use crate::experiment::spreading::FULL_WATCHED_MAX;
use crate::experiment::workload::{PACKET_PAYLOAD_BYTES, PUSHED_BYTES_MAX};

const CHOOSE_PARTNERS: &str = "add --partners neighbours, which follows the live links, or \
    --partners everybody, which keeps choosing nodes that are down (in an experiment: partners = \
    \"neighbours\")";

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::LongPlan { end, max } => Self::usage(
                "the run is too long",
                format!("its plan lasts {}, and the limit is {}", exact(end), exact(max)),
                "lower --messages or --interval",
            ),
            Refusal::BandwidthOnSharedHost(source) => Self::usage(
                format!("cannot apply {source} with --hosts shared"),
                "a loopback interface has no bandwidth per node",
                "remove --hosts",
            ),
            Refusal::TooManyCrashes(crashes) => Self::usage(
                "--churn is too high for this run",
                format!("it would crash about {crashes} nodes, and the limit is {CRASHES_MAX}"),
                "lower --churn, --num-nodes, --messages, --interval or --lead-in",
            ),
            Refusal::Partners(strategy) => Self::usage(
                format!("cannot tell whom {strategy} may choose on a full topology"),
                "nodes fail or links change in this run, so the result depends on it",
                CHOOSE_PARTNERS,
            ),
            Refusal::PartnersAcrossSizes => Self::usage(
                "cannot compare these sizes of a full topology",
                format!("the default partners change above {FULL_WATCHED_MAX} nodes"),
                "add partners = \"everybody\" or partners = \"neighbours\"",
            ),
            Refusal::PushedTooLarge(bytes) => Self::usage(
                format!("mesh cannot push messages of {}", count(bytes as u64, "byte")),
                format!("large=push and large=idontwant apply up to {PUSHED_BYTES_MAX} bytes"),
                "lower --size, or use large=auto",
            ),
            Refusal::LinksWithoutLatency => Self::usage(
                "cannot give a latency to links that are not in the file",
                "healing, adding nodes, rewiring and --partners everybody use such links",
                "set their latency with --delay (in an experiment: delay)",
            ),
            Refusal::PushedUnderLoss => Self::usage(
                "cannot model large=push or large=idontwant under loss",
                "pushed copies are not retransmitted, so one lost packet would lose a whole \
                 message, unlike in gossipsub",
                format!(
                    "remove the loss, use large=auto, or lower --size to {PACKET_PAYLOAD_BYTES} bytes"
                ),
            ),
            Refusal::PushedIntoQueue(drops) => Self::usage(
                "cannot model large=push or large=idontwant on links this narrow",
                format!(
                    "full queues dropped {}, and pushed copies are not retransmitted, unlike in \
                     gossipsub",
                    count(drops, "datagram")
                ),
                "let copies wait as they would in TCP, such as with --queue 10s; or use large=auto",
            ),
        }
    }
}
