//! Parses and rewrites the command lines of servers. Pure.

use std::net::SocketAddr;

/// Facts from the command line of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ServerArguments {
    /// Name of the process, such as `shard0`.
    pub name: String,
    /// The number in that name.
    pub id: u32,
    /// The listen address, if there is one.
    pub listen: Option<SocketAddr>,
    /// All addresses that the process serves.
    pub serves: Vec<SocketAddr>,
}

/// Parses a command line. `None` if the program is not a server.
pub(super) fn server(program: &str, args: &[String]) -> Option<ServerArguments> {
    let prefix = match program {
        "eggsshuckle" => "shuckle",
        "eggsshard" => "shard",
        "eggscdc" => "cdc",
        "eggsblocks" => "blocks",
        "eggsgc" => "gc",
        _other => return None,
    };
    let value = |key: &str| args.iter().find_map(|arg| arg.strip_prefix(key));
    let id: u32 = value("--id=")?.parse().ok()?;
    let address = |key: &str| -> Option<SocketAddr> {
        let address = value(key)?.parse().ok();
        address.filter(|address: &SocketAddr| address.port() != 0)
    };
    let (listen, http) = (address("--listen="), address("--http="));
    Some(ServerArguments {
        name: format!("{prefix}{id}"),
        id,
        listen,
        serves: listen.into_iter().chain(http).collect(),
    })
}

/// Replaces the addresses in `--peers` and `--registry`. Listen addresses stay. Other processes
/// find a server by `--peers` or `--advertise`.
pub(super) fn rewrite(
    program: &str,
    args: &[String],
    mut replaced: impl FnMut(SocketAddr) -> SocketAddr,
) -> Vec<String> {
    let mut out = Vec::new();
    for arg in args {
        let listed = ["--peers=", "--registry="]
            .iter()
            .find_map(|key| Some((key, arg.strip_prefix(*key)?)));
        out.push(match listed {
            Some((key, list)) => {
                let items: Vec<String> = list
                    .split(',')
                    .map(|item| one(item, &mut replaced))
                    .collect();
                format!("{key}{}", items.join(","))
            }
            None => arg.clone(),
        });
    }
    if let ("eggsblocks", Some(listen)) = (program, server(program, args).and_then(|s| s.listen)) {
        out.push(format!("--advertise={}", replaced(listen)));
    }
    out
}

/// Rewrites `ADDRESS` or `NUMBER=ADDRESS`. Keeps other text.
fn one(item: &str, replaced: &mut impl FnMut(SocketAddr) -> SocketAddr) -> String {
    let (number, address) = match item.split_once('=') {
        Some((number, address)) => (format!("{number}="), address),
        None => (String::new(), item),
    };
    match address.parse() {
        Ok(address) => format!("{number}{}", replaced(address)),
        Err(_) => item.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(program: &str, args: &[&str], expected: &[&str]) {
        let args: Vec<String> = args.iter().map(ToString::to_string).collect();
        let there = |real: SocketAddr| SocketAddr::new(real.ip(), real.port() + 1000);
        assert_eq!(rewrite(program, &args, there), expected);
    }

    #[test]
    fn addresses_of_others_are_replaced() {
        check(
            "eggsshard",
            &[
                "--id=1",
                "--dir=/d",
                "--listen=127.0.0.1:71",
                "--peers=0=127.0.0.1:70,1=127.0.0.1:71",
                "--registry=127.0.0.1:5,127.0.0.1:6",
            ],
            &[
                "--id=1",
                "--dir=/d",
                "--listen=127.0.0.1:71",
                "--peers=0=127.0.0.1:1070,1=127.0.0.1:1071",
                "--registry=127.0.0.1:1005,127.0.0.1:1006",
            ],
        );
        check(
            "eggsblocks",
            &["--id=3", "--listen=127.0.0.1:80"],
            &[
                "--id=3",
                "--listen=127.0.0.1:80",
                "--advertise=127.0.0.1:1080",
            ],
        );
    }

    #[test]
    fn processes_are_known_by_program_and_number() {
        let args = ["--id=2".to_owned(), "--listen=127.0.0.1:9".to_owned()];
        let found = server("eggscdc", &args).unwrap();
        assert_eq!(found.name, "cdc2");
        assert_eq!(found.listen, Some(([127, 0, 0, 1], 9).into()));
        assert_eq!(found.serves, [([127, 0, 0, 1], 9).into()]);
        assert_eq!(server("eggsrun", &args), None);
        assert_eq!(server("eggscdc", &[]), None);
    }
}
