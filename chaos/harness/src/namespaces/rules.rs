//! Packet faults as rules of nftables. Pure.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PacketFault {
    /// Drops a share of the packets.
    Lost { permille: u16 },
    /// Duplicates a share of the packets.
    Doubled { permille: u16 },
    /// Drops packets that open a connection. Existing connections continue.
    NoNewConnections,
    /// Drops packets of more than 1,400 bytes, as a tunnel with a wrong MTU does.
    LargeLost,
    /// Drops the packets of the clients in the hub.
    LostFromClients,
}

/// A fault for some packets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PacketRule {
    /// The sending process. `None` means all.
    pub from: Option<String>,
    /// The receiving process. `None` means all.
    pub to: Option<String>,
    pub matter: PacketFault,
}

/// The name of a link, and the address at its other end.
pub(super) fn link(number: u8) -> (String, String) {
    (format!("v{number}"), format!("10.77.{number}.2"))
}

/// The rules for a fault. `from` and `to` are link numbers. Only packets from a link match, so the
/// test can always talk to itself.
pub(super) fn rules(matter: PacketFault, from: Option<u8>, to: &[u8]) -> Vec<String> {
    let sender = match from {
        Some(number) => format!("iifname \"{}\"", link(number).0),
        None => "iifname \"v*\"".to_owned(),
    };
    let what = match matter {
        PacketFault::Lost { permille } => format!("{} counter drop", chance(permille)),
        PacketFault::NoNewConnections => "tcp flags & (syn | ack) == syn counter drop".to_owned(),
        PacketFault::LargeLost => "meta length > 1400 counter drop".to_owned(),
        PacketFault::LostFromClients => "fib saddr type local counter drop".to_owned(),
        // The duplicate goes to the same receiver.
        PacketFault::Doubled { permille } => {
            let doubled = |number: &u8| {
                let (link, address) = link(*number);
                let chance = chance(permille);
                let copy = format!("counter dup to {address} device \"{link}\"");
                format!("{sender} oifname \"{link}\" {chance} {copy}")
            };
            return to.iter().map(doubled).collect();
        }
    };
    match to {
        [] => vec![format!("{sender} {what}")],
        some => {
            let received = |number: &u8| {
                let sender = from.map_or(String::new(), |_| format!("{sender} "));
                // A packet of the hub itself still has the interface that it had before.
                format!("{sender}ip daddr {} {what}", link(*number).1)
            };
            some.iter().map(received).collect()
        }
    }
}

fn chance(permille: u16) -> String {
    if permille >= 1000 {
        return "meta l4proto tcp".to_owned();
    }
    format!("meta l4proto tcp numgen random mod 1000 < {permille}")
}

/// Sums the packet counters in the output of `nft list chain`.
pub(super) fn met(listing: &str) -> u64 {
    let mut words = listing.split_ascii_whitespace();
    let mut sum = 0;
    while let Some(word) = words.next() {
        if word == "packets" {
            sum += words.next().and_then(|n| n.parse().ok()).unwrap_or(0);
        }
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_match_packets_by_sender_and_receiver() {
        let lost = PacketFault::Lost { permille: 30 };
        let dice = "meta l4proto tcp numgen random mod 1000 < 30 counter drop";
        let check = |from, to: &[u8], expected: &str| {
            assert_eq!(rules(lost, from, to), [format!("{expected} {dice}")]);
        };
        check(None, &[], "iifname \"v*\"");
        check(Some(3), &[], "iifname \"v3\"");
        check(None, &[4], "ip daddr 10.77.4.2"); // clients, too
        check(Some(3), &[4], "iifname \"v3\" ip daddr 10.77.4.2");
        let all = rules(PacketFault::Lost { permille: 1000 }, Some(3), &[]);
        assert_eq!(all, ["iifname \"v3\" meta l4proto tcp counter drop"]);
        let doubled = rules(PacketFault::Doubled { permille: 5 }, None, &[1, 2]);
        assert!(doubled[1].ends_with("dup to 10.77.2.2 device \"v2\""));
        assert_eq!(doubled.len(), 2);
    }

    #[test]
    fn counters_are_added_up() {
        let listing = "iifname \"v1\" counter packets 7 bytes 360 drop\noifname \"v2\" counter packets 5 bytes 1 drop";
        assert_eq!(met(listing), 12);
        assert_eq!(met("chain faults {\n}"), 0);
    }
}
