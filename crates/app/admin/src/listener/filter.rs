//! The `filter` block of the `http` block, which selects the paths that require authentication.

use percent_encoding::percent_decode_str;
use syntax::Block;

use crate::ALIASED_PATHS;
use crate::listener::page_data::{self, BUNDLE, BUNDLE_ROOT_ROUTES, BUNDLE_ROUTES};

/// Selects the paths that require authentication. A page of the UI and the support bundle also require it if
/// an API route with the same data does.
#[derive(Block, Clone, Debug, PartialEq)]
pub(super) struct Filter {
    /// Path prefixes to match.
    paths: Vec<String>,
    /// If true, only matching paths require authentication. If false, all other paths do.
    #[syntax(default = true)]
    authenticate_matching_paths: bool,
}

impl Filter {
    /// Whether a request for `path` requires authentication. `base` is the UI path prefix.
    pub(super) fn protects(&self, path: &str, base: &str) -> bool {
        // The encoded and the decoded path reach the same handler.
        let decoded = percent_decode_str(path).decode_utf8_lossy();
        // Handlers of wildcard routes can ignore repeated slashes.
        let mut collapsed: Vec<char> = decoded.chars().collect();
        collapsed.dedup_by(|next, previous| (*previous, *next) == ('/', '/'));
        let collapsed = String::from_iter(collapsed);

        [path, &decoded, &collapsed]
            .into_iter()
            .any(|path| self.selects(path, base) || self.protects_data_at(path, base))
    }

    /// Whether the list itself requires authentication for `path`.
    fn selects(&self, path: &str, base: &str) -> bool {
        let matches = |path: &str| self.paths.iter().any(|entry| path.starts_with(&**entry));
        let route = below(path, base).unwrap_or(path);

        // An entry for either address of an aliased route applies to both. An entry for the whole prefix
        // refers to the UI, so it does not exempt these routes.
        let matches_alias = ALIASED_PATHS.contains(&route).then(|| {
            let below_prefix = self.paths.iter().filter_map(|entry| entry.strip_prefix(base));
            matches(route) || below_prefix.filter(|rest| rest.len() > 1).any(|rest| route.starts_with(rest))
        });
        match self.authenticate_matching_paths {
            true => matches(path) || matches(route) || matches_alias == Some(true),
            false => !matches_alias.unwrap_or_else(|| matches(path)),
        }
    }

    /// Whether `path` is a page or the support bundle, and contains the data of a protected API route.
    fn protects_data_at(&self, path: &str, base: &str) -> bool {
        let is_protected = |route: &str| self.protects_any_of(route, base);

        if path == BUNDLE {
            return BUNDLE_ROOT_ROUTES.iter().any(|route| self.selects(route, base))
                || BUNDLE_ROUTES.iter().copied().flatten().copied().any(is_protected);
        }

        // Profiles share their first segment with the pages of live debugging.
        let is_profile = below(path, "/debug/pprof").is_some();
        !is_profile && below(path, base).is_some_and(|page| page_data::api_routes_of(page).any(is_protected))
    }

    /// Whether an API route requires authentication for any value of its parameter, such as one component.
    fn protects_any_of(&self, route: &str, base: &str) -> bool {
        let is_within_route = |entry: &String| {
            entry.starts_with(route) || below(entry, base).is_some_and(|entry| entry.starts_with(route))
        };
        let has_parameter = route.ends_with('/');

        self.selects(&format!("{base}{route}"), base)
            || self.authenticate_matching_paths && has_parameter && self.paths.iter().any(is_within_route)
    }
}

/// Returns the rest of `path` if its first segments are `prefix`.
fn below<'a>(path: &'a str, prefix: &str) -> Option<&'a str> {
    path.strip_prefix(prefix).filter(|rest| rest.is_empty() || rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::router_paths;

    const BASES: [&str; 2] = ["", "/collector"];
    /// The routes that are neither part of the API nor show its data. They follow only the configured list.
    const INDEPENDENT_ROUTES: [&str; 7] =
        ["/-/healthy", "/-/log-level", "/-/ready", "/-/reload", "/debug/pprof", "/metrics", "/ui/"];

    fn protecting(paths: &[&str]) -> Filter {
        Filter {
            paths: paths.iter().map(|path| (*path).to_owned()).collect(),
            authenticate_matching_paths: true,
        }
    }

    fn exempting(paths: &[&str]) -> Filter {
        Filter { authenticate_matching_paths: false, ..protecting(paths) }
    }

    fn is_independent(path: &str, base: &str) -> bool {
        let route = below(path, base).unwrap_or(path);

        INDEPENDENT_ROUTES.iter().any(|independent| route.starts_with(independent))
    }

    #[tokio::test]
    async fn protecting_the_api_protects_every_route_with_its_data() {
        for base in BASES {
            for path in router_paths(base) {
                let expected = !is_independent(&path, base);
                assert_eq!(
                    protecting(&["/api"]).protects(&path, base),
                    expected,
                    "add {path} to page_data.rs"
                );
            }
        }
    }

    #[tokio::test]
    async fn exempting_a_page_does_not_expose_the_data_of_the_api() {
        for base in BASES {
            for path in router_paths(base).iter().filter(|path| !path.contains("/api/")) {
                // A prefix of the API would exempt that too.
                if !format!("{base}/api").starts_with(path) {
                    assert_eq!(
                        exempting(&[path]).protects(path, base),
                        !is_independent(path, base),
                        "{path}"
                    );
                }
            }
        }
    }

    #[tokio::test]
    async fn pages_refer_to_routes_of_the_router() {
        let paths = router_paths("");
        let of_pages = paths.iter().flat_map(|path| page_data::api_routes_of(path));

        for route in
            of_pages.chain(BUNDLE_ROUTES.iter().copied().flatten().copied()).chain(BUNDLE_ROOT_ROUTES)
        {
            assert!(paths.contains(route) || paths.contains(&format!("{route}x")), "{route}");
        }
    }

    #[test]
    fn bundle_is_protected_with_each_route_that_it_captures() {
        for (route, _) in crate::api::support::CAPTURED_ROUTES {
            assert!(protecting(&[route]).protects(BUNDLE, ""), "{route}");
        }
    }

    #[test]
    fn only_the_pages_with_the_data_of_a_route_follow_it() {
        let pages = ["/", "/config", "/component/x", "/cardinality", "/explain", "/debug/x"];

        for (entry, expected) in [
            ("/api/v1/config", vec!["/config", "/component/x"]),
            ("/api/v1/cluster/cardinality", vec!["/cardinality", "/explain"]),
            ("/api/v0/web/components/remote.vault.a", vec!["/component/x"]),
            ("/collector/api/v1/debug/loki.process.a", vec!["/debug/x"]),
            ("/-/reload", vec![]),
        ] {
            let is_protected =
                |page: &&str| protecting(&[entry]).protects(&format!("/collector{page}"), "/collector");
            assert_eq!(Vec::from_iter(pages.into_iter().filter(is_protected)), expected, "{entry}");
        }
    }

    #[test]
    fn overview_route_is_protected_with_the_problems() {
        assert!(protecting(&["/api/v1/problems"]).protects("/api/v1/cluster/overview", ""));
    }

    #[test]
    fn log_sources_are_protected_with_the_targets() {
        for path in ["/logs", "/api/v1/cluster/log-sources"] {
            assert!(protecting(&["/api/v1/targets"]).protects(path, ""), "{path}");
        }
    }

    #[test]
    fn page_is_open_if_it_is_exempt_together_with_the_api() {
        assert!(!exempting(&["/api", "/targets"]).protects("/targets", ""));
        assert!(!exempting(&["/collector"]).protects("/collector/targets", "/collector"));
    }
}
