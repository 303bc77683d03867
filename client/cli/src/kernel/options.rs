//! `kernel options`: derives mount options from host names and from the credential. The module
//! can read neither.

use eggs_proto::AccessRight;
use serde::Serialize;

use crate::access::{connect, parse_addresses};
use crate::args::GlobalOptions;
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{VerbOutput, VerbResult};

/// `EGGS_REGISTRIES_MAX` of the module.
const REGISTRIES_MAX: usize = 5;

#[derive(Serialize)]
struct MountOptions {
    options: Vec<String>,
}

pub(super) async fn run(args: &GlobalOptions, root: Option<&str>) -> VerbResult {
    let credentials = connect(args).await?.cluster().rpc().credentials().clone();
    let addresses = parse_addresses(&args.registry)?
        .into_iter()
        .take(REGISTRIES_MAX);
    let mut options = Vec::from_iter(addresses.map(|it| format!("registry={it}")));
    if let Some(credential) = credentials.identity() {
        let root = &credential.identity.roots[choose_root(&credential.root_names, root)?];
        options.push(format!("identity_root={}", u64::from(root.dir)));
        if root.right == AccessRight::Read {
            options.push("ro".to_owned());
        }
    } else if root.is_some() {
        return Err(VerbFailure::usage(
            "the option root= needs the credential of an identity; omit it with a client secret",
        ));
    }
    let mut output = VerbOutput::new();
    output.print_record(args.format(), options.join(","), &MountOptions { options })?;
    output.finish()?;
    Ok(ExitStatus::Fine)
}

fn choose_root(names: &[String], wanted: Option<&str>) -> Result<usize, VerbFailure> {
    let found = match wanted {
        Some(wanted) => names.iter().position(|name| name == wanted),
        None => (names.len() == 1).then_some(0),
    };
    found.ok_or_else(|| {
        let names = names.join(", ");
        VerbFailure::usage(format!(
            "choose one of these directories with root=: {names}"
        ))
    })
}
