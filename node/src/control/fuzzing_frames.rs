//! The fuzz target for the control protocol.

use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::wire::{Call, ClusterRequest, ClusterResponse, Reply};
use super::{Hello, Request, Response, frame};

/// Checks that every frame that decodes from `data` survives a round trip.
pub fn control(data: &[u8]) {
    check_round_trips::<Hello>(data);
    check_round_trips::<Request>(data);
    check_round_trips::<Response>(data);
    check_round_trips::<ClusterRequest>(data);
    check_round_trips::<ClusterResponse>(data);
    check_round_trips::<Call>(data);
    check_round_trips::<Reply>(data);
}

fn check_round_trips<T: DeserializeOwned + Serialize + Debug>(data: &[u8]) {
    // Try the input both as is and with a valid length prefix.
    let mut framed = u32::try_from(data.len()).unwrap_or(u32::MAX).to_le_bytes().to_vec();
    framed.extend_from_slice(data);
    for mut stream in [data, &framed] {
        while let Ok(value) = frame::read::<T>(&mut stream) {
            let mut again = Vec::new();
            frame::write(&mut again, &value).expect("a value that was read can be written");
            let reread = frame::read::<T>(&mut &again[..]).expect("and read again");
            // Compare the debug output, because a frame may contain a NaN, which is not equal to
            // itself.
            assert_eq!(format!("{reread:?}"), format!("{value:?}"));
        }
    }
}
