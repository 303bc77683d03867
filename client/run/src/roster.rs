//! Records processes that joined or left the cluster.
//!
//! **Invariant:** no number is used twice. A new process never gets the name of an earlier one.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context, Result, bail};
use eggs_proto::{NodeId, ProcessRole};
use serde::{Deserialize, Serialize};

use crate::files;
use crate::layout::ClusterLayout;
use crate::manifest::ClusterShape;

/// Differences between the current processes and the shape of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessRoster {
    /// Names of processes that joined. Some of them may have left.
    pub joined: Vec<String>,
    pub left: Vec<String>,
    /// For each new registry process, the process that it replaced. It takes over the addresses.
    pub places: BTreeMap<String, String>,
}

impl ProcessRoster {
    pub fn read(layout: &ClusterLayout) -> Result<Self> {
        Ok(files::read_json(&layout.roster_file(), "restore it")?.unwrap_or_default())
    }

    /// Stores the roster, and makes the supervisor read it again.
    pub fn write(&self, layout: &ClusterLayout) -> Result<()> {
        files::write_json(&layout.roster_file(), self)?;
        fs::write(layout.roster_changed(), "").context("notify the supervisor")
    }

    /// Processes that joined and did not leave.
    pub fn present_members(&self) -> impl Iterator<Item = &String> {
        let stays = |name: &&String| !self.left.contains(name);
        self.joined.iter().filter(stays)
    }

    /// Adds a process with a new name.
    pub fn add_member(&mut self, role: MemberRole, shape: ClusterShape) -> String {
        let numbers = self.joined.iter().filter_map(|name| node_of(name));
        let of_role = numbers.filter(|node| node.role() == role.process_role());
        let last = of_role.map(NodeId::index).max();
        let index = last.map_or(shape.meta_replicas, |last| last + 1);
        let name = NodeId::new(role.process_role(), index).to_string();
        self.joined.push(name.clone());
        name
    }

    /// Replaces a registry process by a new one.
    pub fn take_place(&mut self, old: &str, shape: ClusterShape) -> String {
        let name = self.add_member(MemberRole::Shuckle, shape);
        self.remove_member(old);
        self.places.insert(name.clone(), old.to_owned());
        name
    }

    /// The current registry process in a place.
    pub fn holder(&self, place: usize) -> NodeId {
        let mut holder = NodeId::new(ProcessRole::Registry, place as u32);
        // A successor always has a larger number, so the loop ends.
        while let Some(next) = self.places.iter().find_map(|(new, old)| {
            let taken = *old == holder.to_string();
            node_of(new).filter(|new| taken && *new > holder)
        }) {
            holder = next;
        }
        holder
    }

    /// Records that a process left.
    pub fn remove_member(&mut self, name: &str) {
        if !self.left.iter().any(|left| left == name) {
            self.left.push(name.to_owned());
        }
    }
}

/// Roles of processes that may join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum MemberRole {
    /// `eggsshard`
    Shard,
    /// `eggscdc`
    Cdc,
    /// `eggsshuckle`, only as a replacement
    #[value(skip)]
    Shuckle,
}

impl MemberRole {
    pub const fn process_role(self) -> ProcessRole {
        match self {
            Self::Shard => ProcessRole::Shard,
            Self::Cdc => ProcessRole::Cdc,
            Self::Shuckle => ProcessRole::Registry,
        }
    }
}

/// The node id for a name, if its role may join.
pub fn node_of(name: &str) -> Option<NodeId> {
    let roles = [ProcessRole::Shard, ProcessRole::Cdc, ProcessRole::Registry];
    let node = name.parse::<NodeId>().ok()?;
    roles.contains(&node.role()).then_some(node)
}

/// The role of a process that can be replaced.
pub fn role_of(name: &str) -> Result<MemberRole> {
    match node_of(name).map(NodeId::role) {
        Some(ProcessRole::Shard) => Ok(MemberRole::Shard),
        Some(ProcessRole::Cdc) => Ok(MemberRole::Cdc),
        Some(ProcessRole::Registry) => Ok(MemberRole::Shuckle),
        Some(_) | None => bail!("{name} cannot be replaced: give a process such as shard0 or cdc1"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_given_once() {
        let mut roster = ProcessRoster::default();
        let shape = ClusterShape::default();
        assert_eq!(roster.add_member(MemberRole::Shard, shape), "shard3");
        assert_eq!(roster.add_member(MemberRole::Cdc, shape), "cdc3");
        roster.remove_member("shard0");
        roster.remove_member("shard3");
        roster.remove_member("shard3");
        assert_eq!(roster.add_member(MemberRole::Shard, shape), "shard4");
        assert_eq!(
            roster.present_members().collect::<Vec<_>>(),
            ["cdc3", "shard4"]
        );
        assert_eq!(roster.left, ["shard0", "shard3"]);
    }

    #[test]
    fn only_metadata_processes_are_replaced() {
        assert_eq!(role_of("shard12").unwrap(), MemberRole::Shard);
        assert_eq!(role_of("cdc0").unwrap(), MemberRole::Cdc);
        assert_eq!(role_of("shuckle2").unwrap(), MemberRole::Shuckle);
        assert!(role_of("blocks0").is_err() && role_of("shard").is_err());
    }

    #[test]
    fn replacement_takes_over_a_registry_place() {
        let mut roster = ProcessRoster::default();
        let shape = ClusterShape::default();
        assert_eq!(roster.take_place("shuckle1", shape), "shuckle3");
        assert_eq!(roster.take_place("shuckle0", shape), "shuckle4");
        assert_eq!(roster.take_place("shuckle3", shape), "shuckle5");
        let holders: Vec<u32> = (0..3).map(|place| roster.holder(place).index()).collect();
        assert_eq!(holders, [4, 5, 2]);
        assert_eq!(roster.left, ["shuckle1", "shuckle0", "shuckle3"]);
    }
}
