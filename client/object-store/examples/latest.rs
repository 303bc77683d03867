//! Publishing data sets through the trait:
//! `cargo run -p eggs-object-store --example latest -- 127.0.0.1:10001 /`
//!
//! Each run writes a file of its own, which never changes, and then moves a pointer to it. Of
//! several publishers at the same time none undoes what another one did. The same function runs in
//! the tests of this crate.

use std::error::Error;

use eggs_client::{Client, ClientConfig};
use eggs_object_store::{EggsStore, ObjectTree};
use object_store::path::Path;
use object_store::{
    Error as StoreError, ObjectStore, ObjectStoreExt as _, PutMode, WriteMultipart,
};

/// Writes the next data set, and makes it the latest one.
pub async fn publish_latest(store: &dyn ObjectStore) -> Result<(), Box<dyn Error>> {
    let pointer = Path::from("prices/latest");
    loop {
        let (next, mode) = match store.get(&pointer).await {
            Ok(found) => {
                let seen = object_store::UpdateVersion {
                    e_tag: found.meta.e_tag.clone(),
                    version: found.meta.version.clone(),
                };
                let number = String::from_utf8(found.bytes().await?.to_vec())?;
                (number.parse::<u32>()? + 1, PutMode::Update(seen))
            }
            Err(StoreError::NotFound { .. }) => (1, PutMode::Create),
            Err(error) => return Err(error.into()),
        };
        // Streamed: it is as large as it likes, and seen whole or not at all.
        let path = Path::from(format!("prices/{next:06}.csv"));
        let mut rows = WriteMultipart::new(store.put_multipart(&path).await?);
        for row in 0..1000 {
            rows.wait_for_capacity(4).await?;
            rows.write(format!("{row},{next}\n").as_bytes());
        }
        rows.finish().await?;
        match store
            .put_opts(&pointer, next.to_string().into(), mode.into())
            .await
        {
            Ok(_) => return Ok(()),
            // Another publisher was faster: theirs is the latest, ours comes after it.
            Err(StoreError::Precondition { .. } | StoreError::AlreadyExists { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

#[tokio::main]
#[allow(
    dead_code,
    reason = "the tests of this crate use the rest of this file"
)]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    let usage = "usage: latest REGISTRY_ADDRESS DIRECTORY";
    let registry: eggs_client::HostAddress = args.next().ok_or(usage)?.parse()?;
    let directory = args.next().ok_or(usage)?;
    let config = ClientConfig::from_secret_file(vec![registry], None, "latest")?;
    let client = Client::connect(config).await?;
    let store = EggsStore::new(ObjectTree::open(client, &directory).await?);
    publish_latest(&store).await?;
    let pointer = store.get(&Path::from("prices/latest")).await?;
    println!(
        "prices/latest is {}",
        String::from_utf8_lossy(&pointer.bytes().await?)
    );
    Ok(())
}
