//! `kernel options`: tells the module what it cannot read from a credential.

use eggs_proto::AccessRight;
use serde_json::json;

use crate::access::connect;
use crate::args::GlobalOptions;
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{OutputFormat, VerbOutput};

pub(super) async fn run(
    args: &GlobalOptions,
    format: OutputFormat,
    root: Option<&str>,
) -> Result<ExitStatus, VerbFailure> {
    let credentials = connect(args).await?.cluster().rpc().credentials().clone();
    let mut options = Vec::new();
    if let Some(credential) = credentials.identity() {
        let root = &credential.identity.roots[choose_root(&credential.root_names, root)?];
        options.push(format!("identity_root={}", u64::from(root.dir)));
        if root.right == AccessRight::Read {
            options.push("ro".to_owned());
        }
    } else if root.is_some() {
        return Err(VerbFailure::usage(
            "only an identity has named roots: leave root= out",
        ));
    }
    let mut output = VerbOutput::new();
    match format {
        OutputFormat::Text => output.line(options.join(","))?,
        OutputFormat::Json => output.json(&json!({ "options": options }))?,
    }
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
