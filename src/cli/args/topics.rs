//! `--topic` and `--topic-prefix`, for the commands that read messages.

use std::fmt;

use gossip_protocol::Topic;

use crate::cli::render::escape;

#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
pub(crate) struct Topics {
    /// Only this topic; '' is for messages without one [default: all]
    #[arg(long, value_name = "T")]
    // Released abbreviations that `--topic-prefix` would make ambiguous.
    #[arg(aliases = ["to", "top", "topi"])]
    pub(crate) topic: Option<Topic>,
    /// Only the topics that begin with P
    #[arg(long, value_name = "P", conflicts_with = "topic")]
    pub(crate) topic_prefix: Option<Topic>,
}

impl Topics {
    /// What every selected topic begins with.
    pub(crate) fn start(&self) -> Option<&Topic> {
        self.topic.as_ref().or(self.topic_prefix.as_ref())
    }

    /// Returns what a node lacks if `topic` is unknown, and what to do about it.
    pub(crate) fn explain_unknown(topic: &Topic) -> (String, &'static str) {
        if topic.is_empty() {
            let next = "ask for one --topic, or restart the node with a higher id-ranges-max and \
                        an empty data directory";
            return ("the values of more topics than it can name".into(), next);
        }
        let next = "set a smaller value, or restart the node with the sender's text-bytes-max and \
                    retained-bytes-max; if it has those, check its links with `gossip status`";
        (format!("the current value of '{}'", escape::text(topic.as_str())), next)
    }
}

impl fmt::Display for Topics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.topic, &self.topic_prefix) {
            (Some(topic), _) => write!(f, "topic '{topic}'"),
            (None, Some(prefix)) => write!(f, "the topics that begin with '{prefix}'"),
            (None, None) => f.write_str("all topics"),
        }
    }
}
