//! Runs the first inputs of the fuzzer, and variations of them, without the fuzzer.

use std::collections::BTreeSet;

use eggs_fuzz::{FAMILIES, MessageFamily, push, split};
use eggs_proto::shard::{ShardCall, ShardChange, ShardQuery};
use eggs_proto::{HEADER_BYTES, Header, decode};

fn inputs_of(name: &str) -> Vec<Vec<u8>> {
    let family = FAMILIES.iter().find(|family| family.name == name);
    (family.expect("a known family").inputs)()
}

/// Runs an input, and prints it if it does harm.
fn run_input(family: MessageFamily, input: &[u8]) {
    if std::panic::catch_unwind(|| (family.run)(input)).is_err() {
        for message in split(input).iter().filter(|_| family.name == "shard") {
            println!("{}: {:?}", message.tag, decode::<ShardCall>(message.body));
        }
        panic!("this input of {} does harm: {input:?}", family.name);
    }
}

#[test]
fn inputs_contain_each_request_to_a_shard() {
    let inputs = inputs_of("shard");
    let messages = inputs.iter().flat_map(|input| split(input));
    let calls = messages.map(|message| decode::<ShardCall>(message.body).unwrap());
    let found: BTreeSet<_> = calls.map(|call| call.request.kind()).collect();
    let all = ShardChange::KINDS.iter().chain(ShardQuery::KINDS);
    assert_eq!(found, all.copied().collect());
}

#[test]
fn inputs_contain_a_frame_of_this_protocol() {
    let inputs = inputs_of("frame");
    let mut headers = inputs
        .iter()
        .filter_map(|it| it.first_chunk::<HEADER_BYTES>());
    assert!(headers.any(|header| Header::decode(header).is_ok()));
}

/// Changes one byte at a time, like the first steps of the fuzzer.
#[test]
fn inputs_and_their_mutations_are_harmless() {
    for family in FAMILIES {
        for input in (family.inputs)() {
            run_input(family, &input);
            for at in 0..input.len() {
                let mut neighbour = input.clone();
                neighbour[at] = neighbour[at].wrapping_mul(31).wrapping_add(7);
                run_input(family, &neighbour);
            }
        }
    }
}

/// Unexpected numbers: limits of ranges, and ids of another kind or shard.
const STRANGE: [u64; 10] = [
    0,
    1,
    0x7f,
    0xffff,
    1 << 32,
    u64::MAX,
    0x08_0000_0000_0000, // root
    0x08_0000_0000_0307, // a directory of another shard
    0x10_0000_0000_0100, // a file of this shard
    0x18_0000_0000_0100, // a symlink
];

/// Replaces each number of each message (ids, lengths, counts, variants) with each strange one. The
/// state machine must answer or refuse all of them, and keep its invariants.
#[test]
fn no_field_of_any_message_does_harm() {
    for family in FAMILIES {
        let mut known = BTreeSet::new();
        for input in (family.inputs)() {
            if ["frame", "block"].contains(&family.name) {
                vary_numbers(&input, |changed| run_input(family, changed)); // it is one message
                continue;
            }
            let mut before = Vec::new();
            for message in split(&input) {
                if known.insert((message.tag, message.body.to_vec())) {
                    vary_numbers(message.body, |changed| {
                        let mut input = before.clone();
                        push(&mut input, message.tag, changed);
                        run_input(family, &input);
                    });
                }
                push(&mut before, message.tag, message.body);
            }
        }
    }
}

fn vary_numbers(body: &[u8], run: impl Fn(&[u8])) {
    let mut at = 0;
    for varint in body.split_inclusive(|byte| byte & 0x80 == 0) {
        let end = at + varint.len();
        for number in STRANGE {
            run(&[&body[..at], &eggs_proto::encode(&number), &body[end..]].concat());
        }
        at = end;
    }
}
