//! `--topic` and `--topic-prefix`, for the commands that read messages.

use std::fmt;

use gossip_protocol::Topic;

#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
pub(crate) struct Topics {
    /// Only this topic; '' is for messages without one [default: all]
    #[arg(long, value_name = "T")]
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
}

impl From<&Topics> for gossip_node::Topics {
    fn from(topics: &Topics) -> Self {
        match topics.clone() {
            Topics { topic: Some(topic), .. } => Self::One(topic),
            Topics { topic_prefix: Some(prefix), .. } => Self::Prefix(prefix),
            _ => Self::All,
        }
    }
}

impl fmt::Display for Topics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        gossip_node::Topics::from(self).fmt(f)
    }
}
