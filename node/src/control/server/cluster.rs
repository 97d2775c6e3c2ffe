//! Answers the queries about a node's cluster.

use std::io::{self, BufWriter, ErrorKind, Write};

use gossip_protocol::{MemberState, StrategyChoice, Survey};

use crate::control::channel::Channel;
use crate::control::frame;
use crate::control::wire::{ClusterRequest, ClusterResponse, PENDING_INTERVAL, SURVEY_TIMEOUT_MAX};
use crate::error::Error;
use crate::handle::Handle;

/// Serves requests until the connection closes or sends an invalid frame.
pub(super) fn serve(mut stream: Channel, node: &Handle) -> io::Result<()> {
    let stream = &mut stream;
    loop {
        // The outer result says whether the node answered, and the inner one whether the response
        // could be written.
        let answered = match frame::read(stream)? {
            ClusterRequest::Member => {
                node.info().map(|info| frame::write(stream, &ClusterResponse::Info(Box::new(info))))
            }
            ClusterRequest::Survey { query, timeout } => {
                let timeout = timeout.min(SURVEY_TIMEOUT_MAX);
                let keep_alive = || frame::write(stream, &ClusterResponse::Pending).is_ok();
                let survey = node.survey(query, timeout, PENDING_INTERVAL, keep_alive);
                survey.map(|survey| write_survey(stream, survey))
            }
            ClusterRequest::CheckStrategy(text) => {
                let reason = text.parse::<StrategyChoice>().err().map(|error| error.to_string());
                Ok(frame::write(stream, &ClusterResponse::StrategyRefusal(reason)))
            }
        };

        match answered {
            Ok(written) => written?,
            Err(Error::Busy) => frame::write(stream, &ClusterResponse::Busy)?,
            Err(_) => return Ok(()),
        }
    }
}

/// Writes one frame per member, because a whole survey may exceed the limit of a frame.
fn write_survey(stream: &mut impl Write, survey: Survey) -> io::Result<()> {
    let mut stream = BufWriter::new(stream);
    let mut truncated = survey.truncated;
    for member in survey.members {
        let mut response = ClusterResponse::Member(Box::new(member));
        match (frame::write(&mut stream, &response), &mut response) {
            // This member alone exceeds a frame, so nothing was written. Omit its answer.
            (Err(error), ClusterResponse::Member(member))
                if error.kind() == ErrorKind::InvalidInput =>
            {
                member.state = MemberState::NoAnswer;
                member.answer = None;
                truncated = true;
                frame::write(&mut stream, &response)?;
            }
            (written, _) => written?,
        }
    }

    frame::write(&mut stream, &ClusterResponse::End { truncated })?;
    stream.flush()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::time::Duration;

    use gossip_protocol::testing::start;
    use gossip_protocol::{Config, Key, Node, NodeId, Outputs, Query};

    use super::*;
    use crate::control::FRAME_BYTES_MAX;
    use crate::runtime::clock;

    /// Of three answers, the first and last each fit in a frame, although not together. Only the
    /// second, which exceeds a frame by itself, must be left out.
    #[test]
    fn large_survey_omits_only_oversized_answers() {
        let now = clock::now();
        let mut node = Node::new(&Config::new(NodeId(1), start(1), Key([1; 32]), 1), now);
        node.survey(now, Query::Members, Duration::from_secs(1)).unwrap();
        node.tick(now);
        node.flush(&mut Outputs::default());
        let (_, mut survey) = node.next_survey().unwrap();
        let member_of_size = |bytes: u32| {
            let mut member = survey.members[0].clone();
            member.answer.as_mut().unwrap().info.version = "x".repeat(bytes as usize);
            member
        };
        let limit = FRAME_BYTES_MAX;
        survey.members = [limit * 2 / 3, limit, limit * 2 / 3].map(member_of_size).into();

        let mut bytes = Vec::new();
        write_survey(&mut bytes, survey).unwrap();
        let mut stream = &bytes[..];
        for state in [MemberState::Alive, MemberState::NoAnswer, MemberState::Alive] {
            let response = frame::read(&mut stream).unwrap();
            assert_matches!(response, ClusterResponse::Member(member) if member.state == state);
        }
        let end: ClusterResponse = frame::read(&mut stream).unwrap();
        assert_eq!(end, ClusterResponse::End { truncated: true });
    }
}
