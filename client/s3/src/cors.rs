//! Cross-origin requests of browsers: <https://fetch.spec.whatwg.org/#http-cors-protocol>.

use hyper::HeaderMap;
use hyper::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE,
};
use s3s::dto::CORSRule;
use s3s::{S3Result, s3_error as answer};
use serde::{Deserialize, Serialize};

/// The setting of a bucket that has its rules.
pub const CORS_SETTING: &str = "cors";
/// Most rules of a bucket, as in S3.
const RULES_MAX: usize = 100;
const METHODS: [&str; 5] = ["GET", "PUT", "POST", "DELETE", "HEAD"];

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CorsRule {
    id: Option<String>,
    origins: Vec<String>,
    methods: Vec<String>,
    headers: Option<Vec<String>>,
    exposed: Option<Vec<String>>,
    max_age_s: Option<i32>,
}

/// What a page wants to do.
pub struct CrossOrigin<'a> {
    /// Where the page is from.
    pub origin: &'a str,
    pub method: &'a str,
    /// The headers that a preflight request asks for, separated by commas.
    pub headers: &'a str,
}

pub fn checked_rules(rules: Vec<CORSRule>) -> S3Result<Vec<CorsRule>> {
    if !(1..=RULES_MAX).contains(&rules.len()) {
        return Err(answer!(MalformedXML, "a bucket has 1 to 100 CORS rules"));
    }
    let checked = |rule| {
        let CORSRule {
            allowed_headers: headers,
            allowed_methods: methods,
            allowed_origins: origins,
            expose_headers: exposed,
            id,
            max_age_seconds: max_age_s,
        } = rule;
        if let Some(method) = methods.iter().find(|one| !METHODS.contains(&one.as_str())) {
            return Err(answer!(InvalidRequest, "CORS has no method '{method}'"));
        }
        let mut patterns = origins.iter().chain(headers.iter().flatten());
        if let Some(pattern) = patterns.find(|one| one.matches('*').count() > 1) {
            return Err(answer!(InvalidRequest, "'{pattern}' has more than one *"));
        }
        Ok(CorsRule {
            id,
            origins,
            methods,
            headers,
            exposed,
            max_age_s,
        })
    };
    rules.into_iter().map(checked).collect()
}

impl From<CorsRule> for CORSRule {
    fn from(rule: CorsRule) -> Self {
        Self {
            allowed_headers: rule.headers,
            allowed_methods: rule.methods,
            allowed_origins: rule.origins,
            expose_headers: rule.exposed,
            id: rule.id,
            max_age_seconds: rule.max_age_s,
        }
    }
}

impl CrossOrigin<'_> {
    /// The headers of the answer by the first rule that allows the request, if there is one.
    pub fn allow_headers(&self, rules: &[CorsRule]) -> Option<HeaderMap> {
        let rule = rules.iter().find(|rule| self.is_allowed_by(rule))?;
        let is_open = rule.origins.iter().any(|origin| origin == "*");
        let only_here = |text: &str| if is_open { "" } else { text }.to_owned();
        let origin = if is_open { "*" } else { self.origin };
        let max_age = rule.max_age_s.map(|age| age.to_string());
        let exposed = rule.exposed.as_deref().unwrap_or_default();
        let all = [
            (ACCESS_CONTROL_ALLOW_ORIGIN, origin.to_owned()),
            (ACCESS_CONTROL_ALLOW_CREDENTIALS, only_here("true")),
            (ACCESS_CONTROL_ALLOW_METHODS, rule.methods.join(", ")),
            (ACCESS_CONTROL_ALLOW_HEADERS, self.headers.to_owned()),
            (ACCESS_CONTROL_EXPOSE_HEADERS, exposed.join(", ")),
            (ACCESS_CONTROL_MAX_AGE, max_age.unwrap_or_default()),
        ];
        let all = all.into_iter().filter(|(_, value)| !value.is_empty());
        let all = all.filter_map(|(name, value)| Some((name, value.parse().ok()?)));
        Some(all.collect())
    }

    fn is_allowed_by(&self, rule: &CorsRule) -> bool {
        let headers = self.headers.split(',').map(str::trim);
        let allowed = rule.headers.as_deref().unwrap_or_default();
        rule.methods.iter().any(|method| method == self.method)
            && matches_any(&rule.origins, self.origin)
            && headers
                .filter(|header| !header.is_empty())
                .all(|header| matches_any(allowed, header))
    }
}

/// A pattern may have one `*`. Neither origins nor the names of headers know capitals.
fn matches_any(patterns: &[String], text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    patterns.iter().any(|pattern| {
        let pattern = pattern.to_ascii_lowercase();
        match pattern.split_once('*') {
            None => pattern == text,
            Some((start, end)) => text
                .strip_prefix(start)
                .is_some_and(|rest| rest.ends_with(end)),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_must_allow_origin_method_and_all_headers() {
        let rules = [CorsRule {
            origins: vec!["https://*.example.org".into()],
            methods: vec!["PUT".into()],
            headers: Some(vec!["X-Amz-*".into()]),
            ..CorsRule::default()
        }];
        let allowed = |origin, method, headers| {
            let wanted = CrossOrigin {
                origin,
                method,
                headers,
            };
            wanted.allow_headers(&rules)
        };
        let site = "https://a.example.org";
        let given = allowed(site, "PUT", "x-amz-date").unwrap();
        assert_eq!(given[ACCESS_CONTROL_ALLOW_ORIGIN], site);
        assert!(allowed(site, "GET", "").is_none());
        assert!(allowed(site, "PUT", "x-amz-date, range").is_none());
        assert!(allowed("https://example.org", "PUT", "").is_none());
    }
}
