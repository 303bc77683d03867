//! Lets a process hand the places of files on to its successor.

use eggs_proto::InodeId;
use eggs_proto::shard::FilePlace;

use crate::client::Client;

impl Client {
    /// Returns where a restricted client has seen the files that their shards may not find.
    pub fn file_places(&self) -> Vec<(InodeId, FilePlace)> {
        let places = self.inner.shards.places.as_ref();
        places.map(|it| it.list_all()).unwrap_or_default()
    }

    /// Tells a restricted client where an earlier process has seen a file. The shard checks that.
    pub fn note_file_place(&self, file: InodeId, place: FilePlace) {
        if let Some(places) = &self.inner.shards.places {
            places.put(file, place);
        }
    }
}
