//! The verb `eggscli xattr list|get|set|remove`.

use std::ffi::OsString;
use std::fmt;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};

use clap::builder::{OsStringValueParser, TypedValueParser as _};
use eggs_admin::ErrorContext as _;
use eggs_admin::format::show_printable;
use eggs_client::{FollowLast, PathContext as _};
use eggs_proto::hex::to_hex;
use eggs_proto::{Xattr, XattrMode, XattrName};
use serde::Serialize;

use super::cat::encode_bytes;
use crate::context::{VerbContext, show_path};
use crate::failure::ExitStatus;
use crate::output::{ListingPrinter, VerbOutput, VerbResult};

/// Show or change extended attributes.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum XattrVerb {
    /// List all extended attributes with their values.
    List {
        /// A file or directory.
        path: OsString,
    },
    /// Print the value of an extended attribute.
    Get(NamedXattr),
    /// Set an extended attribute.
    Set(SetXattrArgs),
    /// Remove an extended attribute.
    Remove(NamedXattr),
}

#[derive(Debug, clap::Args)]
pub(crate) struct NamedXattr {
    /// A file or directory.
    path: OsString,
    /// The name of the attribute, such as user.origin.
    #[arg(value_parser = OsStringValueParser::new().try_map(|name| XattrName::new(name.as_bytes())))]
    name: XattrName,
}

#[derive(Debug, clap::Args)]
pub(crate) struct SetXattrArgs {
    /// Fail if the attribute exists.
    #[arg(long, conflicts_with = "replace")]
    create: bool,
    /// Fail if the attribute does not exist.
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    xattr: NamedXattr,
    /// The value, at most 64 KiB.
    value: OsString,
}

impl SetXattrArgs {
    const fn mode(&self) -> XattrMode {
        match (self.create, self.replace) {
            (true, _) => XattrMode::Create,
            (false, true) => XattrMode::Replace,
            (false, false) => XattrMode::Set,
        }
    }
}

pub(super) async fn run(context: &VerbContext, verb: XattrVerb) -> VerbResult {
    let (client, mut output) = (&context.client, VerbOutput::new());
    match verb {
        XattrVerb::List { path } => {
            let found = context.resolve_path(&path, FollowLast::Yes, "show").await?;
            let mut listing = ListingPrinter::new(context.format, output);
            for xattr in client.xattrs(found.inode).await.with_path("show", path)? {
                listing.print_item(&XattrReport::new(&xattr.name, &xattr.value))?;
            }
            return listing.finish();
        }
        XattrVerb::Get(NamedXattr { path, name }) => {
            let found = context.resolve_path(&path, FollowLast::Yes, "show").await?;
            let value = client.xattr(found.inode, &name).await;
            let value = value.context(format!("show {name} of {}", show_path(&path)))?;
            output.print_record(context.format, &value, &XattrReport::new(&name, &value))?;
        }
        XattrVerb::Set(args) => {
            let (mode, value) = (args.mode(), args.value.into_vec());
            let NamedXattr { path, name } = args.xattr;
            let action = format!("set {name} of {}", show_path(&path));
            let found = context
                .resolve_path(&path, FollowLast::Yes, "change")
                .await?;
            let set = client.set_xattr(found.inode, Xattr { name, value }, mode);
            set.await.context(action)?;
        }
        XattrVerb::Remove(NamedXattr { path, name }) => {
            let found = context
                .resolve_path(&path, FollowLast::Yes, "change")
                .await?;
            let removed = client.remove_xattr(found.inode, &name).await;
            removed.context(format!("remove {name} of {}", show_path(&path)))?;
        }
    }
    output.finish().map(|()| ExitStatus::Fine)
}

#[derive(Serialize)]
struct XattrReport {
    name: String,
    encoding: &'static str,
    value: String,
}

impl XattrReport {
    fn new(name: &XattrName, value: &[u8]) -> Self {
        let (encoding, value) = encode_bytes(value);
        Self {
            name: name.to_string(),
            encoding,
            value,
        }
    }
}

impl fmt::Display for XattrReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, value) = (show_printable(&self.name), &self.value);
        match self.encoding {
            "hex" => write!(f, "{name}=0x{value}"),
            _ if value.contains(char::is_control) => {
                write!(f, "{name}=0x{}", to_hex(value.as_bytes()))
            }
            _ => write!(f, "{name}={value}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::parse_args;

    #[test]
    fn list_prints_binary_values_in_hex() {
        let report = |value: &[u8]| XattrReport::new(&XattrName::new("user.a").unwrap(), value);
        assert_eq!(report(b"text").to_string(), "user.a=text");
        assert_eq!(report(b"").to_string(), "user.a=");
        assert_eq!(report(b"a\nb").to_string(), "user.a=0x610a62");
        assert_eq!(report(b"a\nb").value, "a\nb");
        let binary = report(&[0xff]);
        assert_eq!(binary.to_string(), "user.a=0xff");
        assert_eq!((binary.encoding, &*binary.value), ("hex", "ff"));
    }

    #[test]
    fn set_parses_modes_and_rejects_bad_arguments() {
        let parse = parse_args::<SetXattrArgs>;
        let args = parse("--create /f user.a 1").unwrap();
        assert_eq!((args.mode(), args.value), (XattrMode::Create, "1".into()));
        assert_eq!(
            parse("--replace /f user.a 1").unwrap().mode(),
            XattrMode::Replace
        );
        let empty_name = "/f  1";
        for bad in [
            "--create /f user.a -1",
            "--create --replace /f user.a 1",
            empty_name,
        ] {
            assert_eq!(parse(bad).unwrap_err().exit_code(), 2, "{bad}");
        }
    }
}
