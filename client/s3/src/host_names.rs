//! Buckets in host names, as in "Virtual hosting of buckets" of the Amazon S3 user guide.
//!
//! Most SDKs send `PUT /dir/key` to the host `bucket.s3.example.org`. A server that does not know
//! its own name would take `dir` for the bucket.
//!
//! **Invariant:** the server reads a bucket from the path only if the host name cannot have one.

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dns_lookup::LookupErrorKind;
use hyper::http::uri::Authority;
use quick_cache::sync::Cache;
use s3s::S3Result;
use s3s::host::{S3Host, VirtualHost};
use s3s::path::check_bucket_name;

/// The server asks DNS about a name again after this time.
const ANSWER_FRESH: Duration = Duration::from_secs(10);
/// The server forgets the answer for a name that has had no request for this long.
const ANSWER_KEPT: Duration = Duration::from_secs(60);
const NAMES_REMEMBERED: usize = 256;

/// Where a request names its bucket.
#[derive(Debug, PartialEq, Eq)]
pub enum BucketPlace {
    /// The host is an address, a single label, or one of the server's domains.
    Path,
    /// The host is this bucket, followed by one of the server's domains.
    Host(String),
    /// The host has this name, which the server does not know.
    Unknown(String),
}

/// The domains of the server, and what it has learned about others.
#[derive(Clone)]
pub struct HostNames {
    domains: Arc<[String]>,
    doubts: Arc<Cache<String, (Instant, Option<NameDoubt>)>>,
    resolve: Resolver,
}

/// Says whether a name leads to an address; `None` if no name server answers. It may block.
type Resolver = fn(&str) -> Option<bool>;

/// Why a host name may begin with a bucket, even if that bucket does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameDoubt {
    #[error("every name in its domain leads to an address")]
    Wildcard,
    /// The client has another view of DNS, which may have a wildcard.
    #[error("the server's DNS does not know that name")]
    Unlisted,
    #[error("the server's DNS does not answer")]
    NoAnswer,
}

/// Checks a value of `--domain`, and returns it in lower case.
pub fn parse_domain(text: &str) -> Result<String, &'static str> {
    let name = text.trim_end_matches('.').to_ascii_lowercase();
    let is_label = |label: &str| {
        let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
        !label.is_empty() && label.chars().all(is_allowed)
    };
    match name.split('.').all(is_label) && name.parse::<IpAddr>().is_err() {
        true => Ok(name),
        false => Err("give a host name such as s3.example.org, without a scheme or a port"),
    }
}

impl HostNames {
    /// Takes results of [`parse_domain`].
    pub fn new(domains: Vec<String>) -> Self {
        Self {
            domains: domains.into(),
            doubts: Arc::new(Cache::new(NAMES_REMEMBERED)),
            resolve: resolve_name,
        }
    }

    /// Reads the value of the header `Host`.
    pub fn find_place(&self, host: &str) -> BucketPlace {
        let authority = host.parse::<Authority>();
        let name = authority.as_ref().map_or(host, Authority::host);
        let name = name.trim_end_matches('.').to_ascii_lowercase();
        let is_address = name.starts_with('[') || name.parse::<IpAddr>().is_ok();
        if is_address || !name.contains('.') || self.domains.contains(&name) {
            return BucketPlace::Path;
        }
        let domains = self.domains.iter();
        let buckets = domains.filter_map(|domain| name.strip_suffix(domain)?.strip_suffix('.'));
        match buckets.min_by_key(|bucket| bucket.len()) {
            Some(bucket) => BucketPlace::Host(bucket.to_owned()),
            None => BucketPlace::Unknown(name),
        }
    }

    /// Returns `None` if DNS has a record for just this name, and no wildcard beside it.
    ///
    /// A request waits for DNS only if the name is new, or was not used for a while. As long as a
    /// name is in use and no name server answers, the last answer holds.
    pub async fn find_doubt(&self, name: &str) -> Option<NameDoubt> {
        let is_outdated = |(asked, _): &(Instant, _)| asked.elapsed() > ANSWER_KEPT;
        self.doubts.remove_if(name, is_outdated);
        let first = async { Ok::<_, Infallible>((Instant::now(), self.ask_dns(name).await)) };
        let Ok((asked, doubt)) = self.doubts.get_or_insert_async(name, first).await;
        if asked.elapsed() > ANSWER_FRESH {
            let (names, name) = (self.clone(), name.to_owned());
            self.doubts.insert(name.clone(), (Instant::now(), doubt));
            tokio::spawn(async move { names.refresh_doubt(name).await });
        }
        doubt
    }

    async fn refresh_doubt(&self, name: String) {
        let doubt = self.ask_dns(&name).await;
        if doubt != Some(NameDoubt::NoAnswer) {
            self.doubts.insert(name, (Instant::now(), doubt));
        }
    }

    async fn ask_dns(&self, name: &str) -> Option<NameDoubt> {
        let (name, resolve) = (name.to_owned(), self.resolve);
        let asked = tokio::task::spawn_blocking(move || probe_name(&name, resolve));
        asked.await.unwrap_or(Some(NameDoubt::NoAnswer))
    }
}

/// Looks up a name, and a made-up one in the same domain.
fn probe_name(name: &str, resolve: Resolver) -> Option<NameDoubt> {
    // Clients resolve all of these by themselves (RFC 6761).
    if name.ends_with(".localhost") {
        return Some(NameDoubt::Wildcard);
    }
    let domain = name.split_once('.').map_or("", |(_, domain)| domain);
    let made_up = format!("eggs-wildcard-probe.{domain}");
    match (resolve(name), resolve(&made_up)) {
        (Some(true), Some(false)) => None,
        (_, Some(true)) => Some(NameDoubt::Wildcard),
        (Some(false), _) => Some(NameDoubt::Unlisted),
        (None, _) | (_, None) => Some(NameDoubt::NoAnswer),
    }
}

/// The resolver of the standard library does not tell a missing name from a missing answer.
fn resolve_name(name: &str) -> Option<bool> {
    match dns_lookup::lookup_host(name).map_err(|error| error.kind()) {
        Ok(_) => Some(true),
        Err(LookupErrorKind::NoName | LookupErrorKind::NoData) => Some(false),
        Err(_) => None,
    }
}

/// The buckets with which a host name could begin. They are few, because a bucket has at most 63
/// characters.
pub fn possible_buckets(name: &str) -> impl Iterator<Item = &str> {
    let beginnings = name.match_indices('.').map(|(dot, _)| &name[..dot]);
    beginnings.filter(|bucket| check_bucket_name(bucket))
}

impl S3Host for HostNames {
    fn parse_host_header<'a>(&'a self, host: &'a str) -> S3Result<VirtualHost<'a>> {
        Ok(match self.find_place(host) {
            BucketPlace::Host(bucket) => VirtualHost::new(host).with_bucket(bucket),
            BucketPlace::Path | BucketPlace::Unknown(_) => VirtualHost::new(host),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_is_what_precedes_the_longest_domain() {
        let domains = ["Example.org", "s3.example.org."].map(|it| parse_domain(it).unwrap());
        let names = HostNames::new(domains.into());
        for host in ["s3.example.org:9000", "gateway", "10.0.0.1:80", "[::1]:80"] {
            assert_eq!(names.find_place(host), BucketPlace::Path, "{host}");
        }
        let bucket = BucketPlace::Host("my.data".into());
        assert_eq!(names.find_place("My.Data.s3.example.org.:443"), bucket);
        let other = BucketPlace::Unknown("data.notexample.org".into());
        assert_eq!(names.find_place("data.notexample.org"), other);
        let buckets = Vec::from_iter(possible_buckets("s3.my-site.org"));
        assert_eq!(buckets, ["s3.my-site"]);
        for bad in ["", "http://s3", "s3:9000", "10.0.0.1", "*.s3"] {
            assert!(parse_domain(bad).is_err(), "{bad}");
        }
    }

    fn made_up_dns(name: &str) -> Option<bool> {
        match name.split_once('.')? {
            ("store", _) | (_, "wild.org") => Some(true),
            (_, "down.org") => None,
            _ => Some(false),
        }
    }

    #[tokio::test]
    async fn only_a_name_with_a_record_of_its_own_is_beyond_doubt() {
        let mut names = HostNames::new(Vec::new());
        names.resolve = made_up_dns;
        for (name, doubt) in [
            ("store.site.org", None),
            ("store.wild.org", Some(NameDoubt::Wildcard)),
            ("store.localhost", Some(NameDoubt::Wildcard)),
            ("other.site.org", Some(NameDoubt::Unlisted)),
            ("store.down.org", Some(NameDoubt::NoAnswer)),
            ("other.down.org", Some(NameDoubt::NoAnswer)),
        ] {
            assert_eq!(names.find_doubt(name).await, doubt, "{name}");
        }
    }

    #[tokio::test]
    async fn an_answer_holds_until_dns_gives_another_one() {
        let (mut names, name) = (HostNames::new(Vec::new()), "store.site.org");
        let changes: [(Resolver, _); 3] = [
            (made_up_dns, None),
            (|_| None, None),
            (|_| Some(true), Some(NameDoubt::Wildcard)),
        ];
        for (resolve, doubt) in changes {
            names.resolve = resolve;
            names.refresh_doubt(name.to_owned()).await;
            assert_eq!(names.find_doubt(name).await, doubt);
        }
    }

    #[tokio::test]
    async fn a_request_after_a_pause_sees_a_new_wildcard() {
        let (mut names, name) = (HostNames::new(Vec::new()), "store.wild.org");
        names.resolve = made_up_dns;
        let long_ago = Instant::now().checked_sub(2 * ANSWER_KEPT).unwrap();
        names.doubts.insert(name.to_owned(), (long_ago, None));
        assert_eq!(names.find_doubt(name).await, Some(NameDoubt::Wildcard));
    }
}
