//! The inputs with which the fuzzer and the tests begin.
//!
//! They are built from today's messages, because stored inputs lose their meaning when the protocol
//! changes. `golden/messages` has a value of each request.

use eggs_proto::block::{BlockReply, BlockRequest, BlockResult};
use eggs_proto::cdc::{CdcOperation, CdcRequest};
use eggs_proto::registry::{RegistryCall, RegistryRequest, TypedRequest as _};
use eggs_proto::settings::SettingChange;
use eggs_proto::shard::{QueryRoute, ShardCall, ShardChange, ShardQuery, ShardRequest};
use eggs_proto::{Cookie, InodeId, InodeKind, RequestId, ShardId, decode, encode};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::conversations;
use crate::messages::push;
use crate::shard::{SHARD, Session};

/// A fuzz target.
#[derive(Clone, Copy)]
pub struct MessageFamily {
    pub name: &'static str,
    /// Handles an input, and panics if it does harm.
    pub run: fn(&[u8]),
    pub inputs: fn() -> Vec<Vec<u8>>,
}

/// All fuzz targets.
pub const FAMILIES: [MessageFamily; 5] = [
    MessageFamily {
        name: "frame",
        run: crate::frame,
        inputs: conversations::handshake_frames,
    },
    MessageFamily {
        name: "block",
        run: crate::block,
        inputs: block_inputs,
    },
    MessageFamily {
        name: "shard",
        run: crate::shard,
        inputs: shard_inputs,
    },
    MessageFamily {
        name: "cdc",
        run: crate::cdc,
        inputs: cdc_inputs,
    },
    MessageFamily {
        name: "registry",
        run: crate::registry,
        inputs: registry_inputs,
    },
];

const ID: RequestId = RequestId {
    client: 9,
    sequence: 1,
};
// The values that golden messages name.
const GOLDEN_DIR: InodeId = InodeId::new(InodeKind::Directory, ShardId(1), 2);
const GOLDEN_FILE: InodeId = InodeId::new(InodeKind::File, ShardId(1), 3);
const GOLDEN_COOKIE: Cookie = Cookie(4);

/// One value of each variant of an enum.
macro_rules! golden {
    ($name:ident) => {
        golden!($name, &[])
    };
    ($name:ident, $replacements:expr) => {{
        let text = include_str!(concat!(
            "../../../golden/messages/",
            stringify!($name),
            ".txt"
        ));
        decode_lines::<$name>(text, $replacements)
    }};
}

/// Decodes the lines of a golden file, after replacing parts of their hexadecimal text.
fn decode_lines<T: DeserializeOwned>(
    text: &str,
    replacements: &[(String, String)],
) -> impl Iterator<Item = T> {
    text.lines().map(move |line| {
        let (name, digits) = line.split_once(' ').expect("a name and bytes");
        let digits =
            (replacements.iter()).fold(digits.to_owned(), |all, (old, new)| all.replace(old, new));
        let bytes = hex_simd::decode_to_vec(digits).expect("hexadecimal digits");
        decode(&bytes).unwrap_or_else(|_| panic!("the golden message {name} does not decode"))
    })
}

fn replace_value<T: Serialize>(old: T, new: T) -> (String, String) {
    let digits = |value| hex_simd::encode_to_string(encode(value), hex_simd::AsciiCase::Lower);
    (digits(&old), digits(&new))
}

fn append_message(before: &[u8], tag: u8, message: &impl Serialize) -> Vec<u8> {
    let mut input = before.to_vec();
    push(&mut input, tag, &encode(message));
    input
}

/// Each request, from a client and from a server. It names files that the shard has.
fn shard_inputs() -> Vec<Vec<u8>> {
    let mut session = Session::default();
    let named = conversations::create_file(&mut session, "n").expect("a file can be made");
    let transient = conversations::new_content(&mut session);
    let before = session.into_input();
    let existing = [
        replace_value(
            (GOLDEN_FILE, GOLDEN_COOKIE),
            (transient.file, transient.cookie),
        ),
        replace_value(GOLDEN_FILE, named),
        replace_value(GOLDEN_DIR, InodeId::ROOT),
    ];
    let changes = golden!(ShardChange, &existing).map(|it| ShardRequest::change(ID, it));
    let queries =
        golden!(ShardQuery, &existing).map(|it| ShardRequest::query(QueryRoute::Leader, it));
    let mut inputs = conversations::with_shard();
    for request in changes.chain(queries) {
        let call = ShardCall {
            shard: SHARD,
            request,
        };
        inputs.extend([0, 1].map(|tag| append_message(&before, tag, &call)));
    }
    inputs
}

fn cdc_inputs() -> Vec<Vec<u8>> {
    let runs = golden!(CdcOperation).map(|operation| CdcRequest::Run { id: ID, operation });
    let requests = golden!(CdcRequest).chain(runs);
    let mut inputs = conversations::with_coordinator();
    inputs.extend(requests.map(|request| append_message(&[], 0, &request)));
    inputs
}

fn registry_inputs() -> Vec<Vec<u8>> {
    let mut inputs = conversations::with_registry();
    let (id, registered) = (Some(ID), inputs[0].clone());
    let settings = golden!(SettingChange).map(|change| change.into_call(id));
    let calls = golden!(RegistryRequest).map(|request| RegistryCall { id, request });
    inputs.extend(
        calls
            .chain(settings)
            .map(|call| append_message(&registered, 0, &call)),
    );
    inputs
}

fn block_inputs() -> Vec<Vec<u8>> {
    let replies = golden!(BlockReply).map(|reply| encode(&BlockResult::Ok(reply)));
    let requests = golden!(BlockRequest).map(|request| encode(&request));
    requests.chain(replies).collect()
}
