//! Who causes the load: the busiest hosts, users, programs and directories.

use std::fmt::{self, Display};
use std::time::Duration;

use eggs_client::Client;
use eggs_proto::activity::{ClientName, Traffic, rank_traffic};
use eggs_proto::registry::GetLoadSources;
use serde::Serialize;

use crate::audit_log::show_directory;
use crate::error::{AdminResult, ErrorContext as _, reject};
use crate::format::size::show_rate;
use crate::format::table::TextTable;
use crate::format::{show_optional, show_printable};
use crate::requests::find_directory_paths;

const PATHS_TIMEOUT: Duration = Duration::from_secs(3);

/// The load of about the last ten seconds. Each list begins with the busiest entry.
#[derive(Debug, Serialize)]
pub struct LoadReport {
    clients: Vec<LoadRow<ClientName>>,
    hosts: Vec<LoadRow<String>>,
    users: Vec<LoadRow<String>>,
    programs: Vec<LoadRow<String>>,
    directories: Vec<LoadRow<String>>,
}

#[derive(Debug, Serialize)]
struct LoadRow<N> {
    name: N,
    rates: LoadRates,
}

/// Per second.
#[derive(Debug, Serialize)]
struct LoadRates {
    requests: f64,
    read_bytes: u64,
    written_bytes: u64,
}

fn rank_rows<N: Ord>(
    per_minute: impl Iterator<Item = (N, Traffic)>,
    count: usize,
) -> Vec<LoadRow<N>> {
    let ranked = rank_traffic(per_minute.filter(|(_, it)| it.requests() > 0), count).into_iter();
    let to_rates = |it: Traffic| LoadRates {
        requests: (it.requests() as f64 / 6.0).round() / 10.0,
        read_bytes: it.read_bytes / 60,
        written_bytes: it.written_bytes / 60,
    };
    ranked
        .map(|(name, it)| LoadRow {
            name,
            rates: to_rates(it),
        })
        .collect()
}

impl LoadReport {
    /// Asks the registry. Each list has at most `count` entries.
    ///
    /// # Errors
    /// Fails without the cluster secret, and for about 20 seconds after the registry has started.
    pub async fn fetch(client: &Client, count: usize) -> AdminResult<Self> {
        let Some(mut load) = client
            .call_registry(GetLoadSources)
            .await
            .context("ask for the load")?
        else {
            reject!("the servers have not reported their load yet; try again in 20 seconds");
        };
        load.directories.truncate(count);
        // The report matters most when shards are too busy to answer.
        let paths = find_directory_paths(client, load.directories.iter().map(|it| it.0));
        let paths = tokio::time::timeout(PATHS_TIMEOUT, paths)
            .await
            .ok()
            .and_then(Result::ok)
            .unwrap_or_default();
        let sum_by = |key: fn(&ClientName) -> String| {
            rank_rows(
                load.clients.iter().map(|(name, it)| (key(name), *it)),
                count,
            )
        };
        Ok(Self {
            hosts: sum_by(|it| it.address.clone()),
            users: sum_by(|it| show_optional(it.uid)),
            programs: sum_by(|it| it.program.clone()),
            directories: rank_rows(
                load.directories
                    .iter()
                    .map(|(dir, it)| (show_directory(*dir, &paths), *it)),
                count,
            ),
            clients: rank_rows(load.clients.into_iter(), count),
        })
    }
}

impl LoadRates {
    fn add_to(&self, table: &mut TextTable, names: &[&dyn Display]) {
        let rates: [&dyn Display; 3] = [
            &format!("{:.1}/s", self.requests),
            &show_rate(self.read_bytes),
            &show_rate(self.written_bytes),
        ];
        table.add_row(&[&rates, names].concat());
    }
}

impl Display for LoadReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.clients.is_empty() {
            return f.write_str("no client has sent a request in the last seconds");
        }
        let begin_table = |titles| TextTable::new(&format!(">REQUESTS|>READ|>WRITTEN|{titles}"));
        let mut table = begin_table("HOST|UID|PROGRAM|IDENTITY");
        for LoadRow { name, rates } in &self.clients {
            rates.add_to(
                &mut table,
                &[
                    &name.address,
                    &show_optional(name.uid),
                    &name.program,
                    &show_optional(name.identity.as_ref()),
                ],
            );
        }
        table.fmt(f)?;
        for (title, rows) in [
            ("HOST", &self.hosts),
            ("UID", &self.users),
            ("PROGRAM", &self.programs),
            ("DIRECTORY", &self.directories),
        ] {
            let mut table = begin_table(title);
            rows.iter()
                .for_each(|it| it.rates.add_to(&mut table, &[&show_printable(&it.name)]));
            write!(f, "\n{table}")?;
        }
        Ok(())
    }
}
