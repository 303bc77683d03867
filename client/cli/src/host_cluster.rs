//! The cluster of a host with the Debian packages. Commands that `status` and the alerts print work
//! there without options.

use std::fs::File;
use std::path::PathBuf;

use crate::args::Args;

/// Written by `eggsfs-setup`.
pub(crate) const CLUSTER_FILE: &str = "/etc/eggsfs/cluster.conf";

impl Args {
    /// Takes the registry from the text of [`CLUSTER_FILE`], and with it the file of the secret.
    pub(crate) fn use_host_cluster(&mut self, text: &str) {
        // The last line counts, as for a shell.
        let value = |key: &str| {
            let found = text.lines().rev().find_map(|line| line.strip_prefix(key));
            found.map(|value| value.trim().trim_matches(['"', '\'']))
        };
        if let Some(registry) = value("EGGS_REGISTRY=") {
            registry.clone_into(&mut self.registry);
            let secret = value("EGGS_SECRET_FILE=").map(PathBuf::from);
            // Mostly only root can read it. Other users keep theirs in `~/.config`.
            let secret = secret.filter(|path| File::open(path).is_ok());
            self.secret_file = self.secret_file.take().or(secret);
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn the_file_names_registry_and_secret_unless_an_option_does() {
        let text = "#EGGS_REGISTRY=old\nEGGS_REGISTRY_PEERS=0=a:1\nEGGS_REGISTRY=\"a:1,b:1\"\n\
                    EGGS_SECRET_FILE=/dev/null\n";
        for (option, secret) in [(None, "/dev/null"), (Some("mine"), "mine")] {
            let mut args = Args::parse_from(["eggscli", "status"]);
            args.secret_file = option.map(PathBuf::from);
            args.use_host_cluster(text);
            assert_eq!(args.registry, "a:1,b:1");
            assert_eq!(args.secret_file, Some(secret.into()));
        }
    }
}
