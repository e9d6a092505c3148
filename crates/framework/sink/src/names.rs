//! Names endpoints, and matches old endpoints to their successors when the configuration changes.

use std::collections::HashSet;

use component::ClassifiedError;
use model::Labels;
use net::HttpUrl;

/// The arguments of an endpoint. If they change, the endpoint is replaced.
pub trait EndpointIdentity: Clone + PartialEq + Send + Sync + 'static {
    /// Returns the configured name, or an empty string.
    fn name(&self) -> &str;

    /// Returns the endpoint's URL.
    fn url(&self) -> &HttpUrl;
}

/// Validates each endpoint and checks that configured names are unique.
///
/// # Errors
/// Returns the first error, which identifies the endpoint.
pub fn validate_endpoints<E>(
    endpoints: &[E],
    name_and_url: impl Fn(&E) -> (&str, &HttpUrl),
    check: impl Fn(&E) -> Result<(), ClassifiedError>,
) -> Result<(), ClassifiedError> {
    let mut used = HashSet::new();
    for (index, endpoint) in endpoints.iter().enumerate() {
        let (name, url) = name_and_url(endpoint);
        check(endpoint).map_err(|error| error.context(format_args!("endpoint {} ({url})", index + 1)))?;
        if !name.is_empty() && !used.insert(name) {
            return Err(
                format!("multiple endpoints are named {name:?}; endpoint names must be unique").into()
            );
        }
    }
    Ok(())
}

/// Assigns a unique name to each endpoint. If two would have the same name, as with two tenants of one
/// receiver, the second gets a numeric suffix.
pub(crate) fn assign_names<E: EndpointIdentity>(endpoints: Vec<E>) -> Vec<(String, E)> {
    let mut named: Vec<(String, E)> = Vec::with_capacity(endpoints.len());
    for endpoint in endpoints {
        let base_name = name(&endpoint);
        let mut numbered = (2..).map(|number| format!("{base_name}-{number}"));
        let mut name = base_name.clone();
        while named.iter().any(|(used, _)| *used == name) {
            name = numbered.next().unwrap_or_default();
        }
        named.push((name, endpoint));
    }
    named
}

/// Returns the configured name or, as in Prometheus, one derived from the URL that is stable across restarts.
fn name(endpoint: &impl EndpointIdentity) -> String {
    if !endpoint.name().is_empty() {
        return endpoint.name().to_owned();
    }
    // Exclude the userinfo, so that rotating a password keeps the name and thus the disk queue.
    let url = endpoint.url().parsed();
    let labels: Labels =
        [("host", url.authority().rsplit('@').next().unwrap_or_default()), ("path", url.path())]
            .into_iter()
            .collect();
    format!("{:06x}", labels.stable_hash() >> 40)
}

/// Pairs each stopping endpoint with a starting one: first by name, and otherwise in order with those whose
/// `url` or `name` is new. Also returns the endpoints without a successor.
///
/// All endpoints of a component receive the same data, so no successor inherits data that is not meant for
/// it.
pub(crate) fn match_successors<R>(
    stopping: Vec<(String, R)>,
    starting: &[&String],
) -> (Vec<(R, String)>, Vec<R>) {
    let is_new = |name: &&&String| !stopping.iter().any(|(stopping_name, _)| stopping_name == **name);
    let new: Vec<&String> = starting.iter().filter(is_new).copied().collect();
    let (mut new, mut replaced, mut removed) = (new.into_iter(), Vec::new(), Vec::new());
    for (name, running) in stopping {
        let same_name = starting.iter().copied().find(|starting_name| **starting_name == name);
        match same_name.or_else(|| new.next()) {
            Some(successor) => replaced.push((running, successor.clone())),
            None => removed.push(running),
        }
    }
    (replaced, removed)
}

/// Returns the endpoint of another node that corresponds to `endpoint`, given all endpoints of the component
/// on both nodes. That is the same endpoint, or the replacement of the only one that differs, as after a
/// change of its URL.
pub(crate) fn counterpart<'a, E: PartialEq>(endpoint: &E, own: &[E], other: &'a [E]) -> Option<&'a E> {
    if let Some(same) = other.iter().find(|candidate| *candidate == endpoint) {
        return Some(same);
    }

    let only_own: Vec<&E> = own.iter().filter(|candidate| !other.contains(candidate)).collect();
    let only_other: Vec<&E> = other.iter().filter(|candidate| !own.contains(candidate)).collect();
    match (&only_own[..], &only_other[..]) {
        ([replaced], [replacement]) if *replaced == endpoint => Some(replacement),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, PartialEq)]
    struct Endpoint(&'static str, HttpUrl);

    impl EndpointIdentity for Endpoint {
        fn name(&self) -> &str {
            self.0
        }

        fn url(&self) -> &HttpUrl {
            &self.1
        }
    }

    fn names(endpoints: &[(&'static str, &str)]) -> Vec<String> {
        let endpoints = endpoints.iter().map(|(name, url)| Endpoint(name, url.parse().unwrap())).collect();
        assign_names(endpoints).into_iter().map(|(name, _)| name).collect()
    }

    #[test]
    fn derived_name_ignores_url_credentials() {
        assert_eq!(names(&[("", "http://a/write")]), names(&[("", "http://u:p@a/write")]));
        assert_ne!(names(&[("", "http://a/write")]), names(&[("", "http://b/write")]));
    }

    #[test]
    fn duplicate_names_get_numeric_suffix() {
        assert_eq!(names(&[("a", "http://a"), ("a", "http://b"), ("a", "http://c")]), ["a", "a-2", "a-3"]);
    }

    #[test]
    fn successor_is_matched_by_name_then_by_order() {
        let [a, b, c] = ["a", "b", "c"].map(str::to_owned);
        let stopping = || vec![(a.clone(), 1), (b.clone(), 2)];
        assert_eq!(match_successors(stopping(), &[&b, &c]), (vec![(1, c.clone()), (2, b.clone())], vec![]));
        assert_eq!(match_successors(stopping(), &[&b]), (vec![(2, b.clone())], vec![1]));
    }

    #[test]
    fn counterpart_is_the_same_endpoint_or_the_only_replacement() {
        assert_eq!(counterpart(&"a", &["a", "old"], &["new", "a"]), Some(&"a"));
        assert_eq!(counterpart(&"old", &["a", "old"], &["new", "a"]), Some(&"new"));
        assert_eq!(counterpart(&"removed", &["a", "removed"], &["a"]), None);
        assert_eq!(counterpart(&"a", &["a", "b"], &["c", "d"]), None);
    }
}
