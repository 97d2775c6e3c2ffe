//! Whether the nodes that lack a message are cut off from it, so that waiting would not help them.

use gossip_protocol::MessageId;

use crate::simulator::Simulation;
use crate::simulator::invariants::Sent;
use crate::simulator::member::Member;

impl Simulation {
    /// Whether every message is at a live node, and no such node can pass it to one that lacks it.
    pub(super) fn are_others_cut_off(&self) -> bool {
        self.pending_actions == 0
            && self.checker.sent.iter().all(|(id, sent)| self.is_confined(*id, sent))
    }

    fn is_confined(&self, id: MessageId, sent: &Sent) -> bool {
        let has = |member: &Member| member.is_alive() && sent.is_received_by(member);
        let lacks = |member: &Member| member.is_alive() && !sent.is_received_by(member);
        let offers =
            |member: &Member| has(member) && (member.is_relaying || member.id == id.origin.node);
        let is_open = |from: &Member, to: &Member| !self.network.is_cut(from.id, to.id);

        // A message that no live node has is lost, not out of reach.
        if !self.members.iter().any(has) {
            return false;
        }

        if !self.config.spreading.healing {
            // An added node lists its neighbours, but they do not list it.
            let can_pass = |from, to| offers(from) && lacks(to) && is_open(from, to);
            return self.members.iter().all(|one| {
                let mut others = one.neighbours.iter().map(|it| &self.members[*it as usize - 1]);
                !others.any(|other| can_pass(one, other) || can_pass(other, one))
            });
        }

        // Healing can link any two nodes on one side of the partitions, so one stands for its side.
        let mut sides: Vec<&Member> = Vec::new();
        for member in self.members.iter().filter(|member| offers(member)) {
            if !sides.iter().any(|side| is_open(side, member)) {
                sides.push(member);
            }
        }
        !self.members.iter().any(|to| lacks(to) && sides.iter().any(|side| is_open(side, to)))
    }
}
