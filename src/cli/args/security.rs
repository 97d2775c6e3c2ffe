//! `--encrypt` and `--cluster`, for the commands that start nodes.

use std::net::IpAddr;

use gossip_protocol::{Encryption, Security};

#[derive(Debug, clap::Args)]
#[command(mut_args(with_variables))]
pub(crate) struct SecurityChoice {
    /// required, transitional or off [default: required; off on loopback]
    ///
    /// Transitional also links with nodes that do not encrypt. Alone, the option means required. Also
    /// set by GOSSIP_ENCRYPT
    #[arg(long, value_name = "MODE", value_parser = mode, num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "required")]
    pub(crate) encrypt: Option<Encryption>,
    /// Link only with nodes that have this label as well as the key
    ///
    /// Also set by GOSSIP_CLUSTER
    #[arg(long, value_name = "LABEL", value_parser = label)]
    pub(crate) cluster: Option<String>,
}

impl SecurityChoice {
    /// The settings of nodes that listen on this address. A launched network stores them, so that
    /// nodes that start later get the same mode.
    pub(crate) fn security(&self, listen: IpAddr) -> Security {
        let mut security = Security::default();
        security.encryption = self.encrypt.unwrap_or(Encryption::default_on(listen));
        security.label = self.cluster.clone();
        security
    }
}

/// This gets the other options of the command too.
fn with_variables(arg: clap::Arg) -> clap::Arg {
    let is_ours = ["encrypt", "cluster"].contains(&arg.get_id().as_str());
    if is_ours { super::with_variable(arg) } else { arg }
}

fn mode(text: &str) -> Result<Encryption, &'static str> {
    match text {
        "required" | "true" | "1" => Ok(Encryption::Required),
        "transitional" => Ok(Encryption::Transitional),
        "off" | "false" | "0" => Ok(Encryption::Off),
        _ => Err("expected required, transitional or off"),
    }
}

fn label(text: &str) -> Result<String, String> {
    let mut security = Security::default();
    security.label = Some(text.to_owned());
    security.validate().map(|()| text.to_owned()).map_err(|error| error.to_string())
}
