//! The fuzz target for the control protocol.

use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::cluster::{ClusterRequest, ClusterResponse};
use super::payloads::{PayloadRequest, PayloadResponse};
use super::{Hello, Request, Response, frame};

/// Checks that every frame that decodes from `data` survives a round trip.
pub fn control(data: &[u8]) {
    frames_of::<Hello>(data);
    frames_of::<Request>(data);
    frames_of::<Response>(data);
    frames_of::<ClusterRequest>(data);
    frames_of::<ClusterResponse>(data);
    frames_of::<PayloadRequest>(data);
    frames_of::<PayloadResponse>(data);
}

fn frames_of<T: DeserializeOwned + Serialize + Debug>(data: &[u8]) {
    // Try the input both as is and with a valid length prefix.
    let mut framed = u32::try_from(data.len()).unwrap_or(u32::MAX).to_le_bytes().to_vec();
    framed.extend_from_slice(data);
    for mut stream in [data, &framed] {
        while let Ok(value) = frame::read::<T>(&mut stream) {
            let mut again = Vec::new();
            frame::write(&mut again, &value).expect("a value that was read can be written");
            let reread = frame::read::<T>(&mut &again[..]).expect("and read again");
            // Compare the debug output, because a probability may be NaN.
            assert_eq!(format!("{reread:?}"), format!("{value:?}"));
        }
    }
}
