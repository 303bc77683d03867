//! A conversion must leave each file with its bytes, and files of other directories with their
//! blocks.

use eggs_proto::shard::{ConvertExtent, ExtentPage, ListExtents, ShardQuery, ShardReply};
use eggs_proto::{InodeId, Time};

use super::Part;
use super::content::{contains, slice};
use crate::world::World;

impl World {
    pub(super) fn see_converted(&mut self, swap: &ConvertExtent, now: Time) -> Result<(), String> {
        let ConvertExtent {
            file,
            offset,
            dir,
            scratch,
            ..
        } = *swap;
        self.see_transient(scratch, now)?;
        self.oracle.deadlines.remove(&scratch);
        let new = self.oracle.contents.remove(&scratch).unwrap_or_default();
        let source = self.oracle.encodes.remove(&scratch);
        let (Some(source), [Part::Blocks { checksums, .. }]) = (source, &new[..]) else {
            return Err(format!("{scratch} is no encoding of an extent: {new:?}"));
        };
        let places = self.places_of(&source);
        if !places
            .iter()
            .any(|(id, _, at)| (*id, *at) == (file, offset))
        {
            return Err(format!(
                "{file} at {offset} gets the bytes of other content"
            ));
        }
        for (id, index, at) in places {
            let mut after = self.oracle.contents.get(&id).cloned().unwrap_or_default();
            if let Part::Blocks { checksums: old, .. } = &mut after[index] {
                old.clone_from(checksums);
            }
            if !self.has_extent(id, at, &after) {
                if (id, at) == (file, offset) {
                    return Err(format!("{file} at {offset} is not converted"));
                }
                continue; // later reads check that it has the old blocks
            }
            self.oracle.contents.insert(id, after);
            if id != file {
                self.coverage.hit("a copy followed a conversion");
                // Of a directory on another shard, the shard of the file learns late.
                let is_known = self.oracle.is_quiet() && dir.shard() == id.shard();
                let place = self.oracle.names.place(id);
                if place.is_some_and(|place| is_known && place.dir != dir) {
                    return Err(format!("{id} is converted for another directory, {dir}"));
                }
            }
        }
        Ok(())
    }

    /// All files with a part or with a slice of it, with the index and the offset.
    fn places_of(&self, wanted: &Part) -> Vec<(InodeId, usize, u64)> {
        let mut places = Vec::new();
        for (file, parts) in &self.oracle.contents {
            let mut offset = 0;
            for (index, part) in parts.iter().enumerate() {
                let start = match part {
                    Part::Blocks { skipped, .. } => *skipped,
                    Part::Inline(_) | Part::Hole(_) => 0,
                };
                let same = slice(std::slice::from_ref(wanted), start..start + part.size());
                let is_wanted = same.first() == Some(part);
                places.extend(is_wanted.then_some((*file, index, offset)));
                offset += part.size();
            }
        }
        places
    }

    /// Returns true if the extent that the shard has at an offset fits this content.
    fn has_extent(&mut self, file: InodeId, offset: u64, parts: &[Part]) -> bool {
        let query = ShardQuery::from(ListExtents::current(file, offset, 1));
        let Ok(ShardReply::Extents(ExtentPage { extents, .. })) = self.peek(file.shard(), &query)
        else {
            return false;
        };
        extents
            .first()
            .is_some_and(|extent| contains(parts, extent))
    }
}
