//! Buckets in host names, as in "Virtual hosting of buckets" of the Amazon S3 user guide.
//!
//! Most SDKs send `PUT /dir/key` to the host `bucket.s3.example.org`. A server that does not know
//! its own name would take `dir` for the bucket.
//!
//! **Invariant:** the server reads a bucket from the path only if the host name cannot have one.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::http::uri::Authority;
use quick_cache::sync::Cache;
use s3s::S3Result;
use s3s::host::{S3Host, VirtualHost};
use s3s::path::check_bucket_name;

/// How long the server remembers whether a domain has a wildcard.
const WILDCARD_REMEMBERED: Duration = Duration::from_secs(60);
/// A name server that is silent for so long counts as one without a wildcard.
const LOOKUP_MAX: Duration = Duration::from_secs(1);
const DOMAINS_REMEMBERED: usize = 256;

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
    wildcards: Arc<Cache<String, (Instant, bool)>>,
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
            wildcards: Arc::new(Cache::new(DOMAINS_REMEMBERED)),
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

    /// Returns true if each name beside this one leads somewhere, too. A client could then have
    /// reached the server with the name of a bucket that does not exist.
    pub async fn is_under_wildcard(&self, name: &str) -> bool {
        let Some((_, domain)) = name.split_once('.') else {
            return false;
        };
        // Clients resolve the first kind by themselves (RFC 6761), and the second is no real name.
        let is_address = |(dot, _)| name[dot + 1..].parse::<IpAddr>().is_ok();
        if name.ends_with(".localhost") || name.match_indices('.').any(is_address) {
            return true;
        }
        let known = self.wildcards.get(domain);
        if let Some((_, has_one)) = known.filter(|(at, _)| at.elapsed() < WILDCARD_REMEMBERED) {
            return has_one;
        }
        let probe = tokio::net::lookup_host((format!("eggs-wildcard-probe.{domain}."), 0));
        let has_one = matches!(tokio::time::timeout(LOOKUP_MAX, probe).await, Ok(Ok(_)));
        (self.wildcards).insert(domain.to_owned(), (Instant::now(), has_one));
        has_one
    }
}

/// The buckets with which a host name could begin.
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
}
