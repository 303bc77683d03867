//! What a program without an async runtime does with the library:
//! `cargo run -p eggs-client --example blocking -- 127.0.0.1:10001`
//!
//! The same function runs in the tests of the library.

use std::error::Error;
use std::io::{BufRead as _, BufReader, Read as _, Seek as _, SeekFrom, Write as _};

use eggs_client::blocking::{BlockingClient, OpenMode, RangeRead};
use eggs_client::{ClientConfig, FollowLast, Replace};

/// Makes a directory with files, reads them in several ways, and removes all of it.
pub fn visit(client: &BlockingClient) -> Result<(), Box<dyn Error>> {
    client.make_directory("/visit", 0o755)?;

    // A file is a `Write`; nobody sees it before it is published, whole.
    let mut writer = client.create("/visit/lines", OpenMode::New, 0o644)?;
    for line in 0..100_000 {
        writeln!(writer, "line {line:06}")?;
    }
    assert!(client.open("/visit/lines").is_err());
    writer.publish()?;

    // It grows by a new version, which shares what it can with the old one. Who has the old one
    // open keeps it.
    let mut old = client.open("/visit/lines")?;
    let mut writer = client.create("/visit/lines", OpenMode::Append, 0o644)?;
    writer.write_all(b"the last line\n")?;
    writer.publish()?;
    assert_eq!(old.seek(SeekFrom::End(0))?, 1_200_000);

    // A reader is a `Read` and a `Seek`.
    let mut reader = client.open("/visit/lines")?;
    assert_eq!(BufReader::new(&mut reader).lines().count(), 100_001);
    reader.seek(SeekFrom::End(-10))?;
    let mut end = String::new();
    reader.read_to_string(&mut end)?;
    assert_eq!(end, "last line\n");

    // Many ranges at once, of one file or several, straight into memory of ours.
    let mut numbers = [[0; 6]; 1000];
    let ranges = numbers.iter_mut().enumerate().map(|(at, into)| RangeRead {
        file: &reader,
        offset: 12 * 99 * at as u64 + 5,
        into,
    });
    client.read_many(ranges.collect())?;
    assert_eq!(&numbers[999], b"098901");

    // Names.
    client.rename("/visit/lines", "/visit/text", Replace::Never)?;
    client.copy("/visit/text", "/visit/copy")?;
    let names: Result<Vec<_>, _> = client.list("/visit")?.collect();
    assert_eq!(names?.len(), 2);
    let found = client.resolve("/visit/copy", FollowLast::Yes)?;
    assert_eq!(found.attributes.size, reader.size());

    client.remove_file("/visit/text")?;
    assert!(client.remove_directory("/visit").is_err());
    client.remove_tree("/visit")?;
    Ok(())
}

#[allow(
    dead_code,
    reason = "the tests of the library use the rest of this file"
)]
fn main() -> Result<(), Box<dyn Error>> {
    let registry: eggs_client::HostAddress = std::env::args()
        .nth(1)
        .ok_or("usage: blocking REGISTRY_ADDRESS")?
        .parse()?;
    let config = ClientConfig::from_secret_file(vec![registry], None, "blocking")?;
    visit(&BlockingClient::connect(config)?)
}
