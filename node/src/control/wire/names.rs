//! The named requests. A result whose type has no default is wrapped in `Some`, because a missing
//! field decodes as its default.

/// Returns the node's counters and gauges.
pub(crate) const STATISTICS: &str = "statistics";
/// Returns the node's options.
pub(crate) const OPTIONS: &str = "options";
/// Takes an optional cursor, and returns what the node has done since.
pub(crate) const ACTIVITY: &str = "activity";
/// Returns whether the node is cut off or has caught up.
pub(crate) const CONNECTIVITY: &str = "connectivity";
/// Returns what the node is waiting for, if it has not caught up.
pub(crate) const CATCH_UP_WAIT: &str = "catch-up-wait";
/// Returns the node's long waits through a partition.
pub(crate) const PARTITION_WAITS: &str = "partition-waits";

/// Begins to move the connection to a [Unix socket](crate::control::unix), and returns its directory.
pub(crate) const UNIX_SOCKET: &str = "unix-socket";

/// Returns the highest stamp of the stored messages.
pub(crate) const HIGHEST_STAMP: &str = "highest-stamp";
/// Takes an id, and returns an [`Excerpt`](super::Excerpt) of that message if the history has it.
pub(crate) const SAVED_MESSAGE: &str = "saved-message";
/// Sets the [options](super::FollowOptions) of the subscription that this connection will begin, and
/// returns a [`FollowSupport`](super::FollowSupport).
pub(crate) const FOLLOW_OPTIONS: &str = "follow-options";
/// Tells the node of a follower's backlog, between its reads. It has no response.
pub(crate) const UNHANDLED: &str = "unhandled";
/// Returns the connected followers.
pub(crate) const FOLLOWERS: &str = "followers";
/// Takes a [`MemberWait`](super::MemberWait), which applies to all later sends of this connection.
pub(crate) const AWAIT_MEMBERS: &str = "await-members";
/// Takes a number of replicas, and returns how many other nodes are alive, if that is too few.
pub(crate) const TOO_FEW_MEMBERS: &str = "too-few-members";
/// Takes the last id that an earlier start has given this writer, and orders further messages after it.
pub(crate) const CONTINUE_AFTER: &str = "continue-after";
/// Takes ranges of ids, and returns how many have their replicas.
pub(crate) const CONFIRM: &str = "confirm";
/// Returns the ids that were relayed, if the previous response was a storage failure.
pub(crate) const UNSAVED: &str = "unsaved";

/// Makes the next request set retained values. It takes `true` if they must win, and otherwise a
/// [`StampWait`](super::StampWait).
pub(crate) const RETAIN: &str = "retain";
/// Returns whether this connection has set a value without the cluster's stamp.
pub(crate) const WAS_UNORDERED: &str = "was-unordered";
/// Returns whether the node has learnt the cluster's highest stamp.
pub(crate) const KNOWS_STAMPS: &str = "knows-stamps";
/// Takes a prefix and the last topic of the previous page, and returns a page of values.
pub(crate) const RETAINED: &str = "retained";
/// Takes a topic and whether it is a prefix, and returns the values that the node lacks.
pub(crate) const UNKNOWN_VALUES: &str = "unknown-values";

/// Takes a cursor, and returns the next page of changes to the member table.
pub(crate) const MEMBER_CHANGES: &str = "member-changes";
/// Takes the tags to set and the keys to remove, and returns the node's tags.
pub(crate) const UPDATE_TAGS: &str = "update-tags";
/// Like [`UPDATE_TAGS`], and saves the change.
pub(crate) const PERSIST_TAGS: &str = "persist-tags";
/// Returns the members that are missing.
pub(crate) const MISSING_MEMBERS: &str = "missing-members";
/// Takes the number of a member to forget.
pub(crate) const FORGET_MEMBER: &str = "forget-member";

/// Takes a [`CheckIn`](crate::consumers::CheckIn), and returns the worker's duty. The worker is lost with the connection.
pub(crate) const CHECK_IN: &str = "check-in";
/// Returns the named consumers.
pub(crate) const CONSUMERS: &str = "consumers";
/// Takes a consumer's name and a [`Change`](crate::consumers::Change), and returns what came of it.
pub(crate) const CHANGE_CONSUMER: &str = "change-consumer";
