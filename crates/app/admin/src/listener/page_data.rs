//! The API routes whose data each page and the support bundle show. They need the password whenever one of
//! these routes does, so that a filter need not list the pages that a later version adds.

/// The path of the support bundle, which is not below the UI path prefix.
pub(super) const BUNDLE: &str = "/-/support";
/// The routes in the support bundle that are not below the UI path prefix either.
pub(super) const BUNDLE_ROOT_ROUTES: [&str; 2] = ["/metrics", "/debug/pprof"];
/// The other routes in the support bundle.
pub(super) const BUNDLE_ROUTES: &[&[&str]] =
    &[COMPONENTS, COMPONENT_DETAILS, CONFIGURATION, LOG, NODES, TARGETS, DROPPED, PROBLEMS, DELIVERY];

// Each kind of data lists its routes below the UI path prefix. A route that ends in `/` has a parameter.
const COMPONENTS: &[&str] = &[
    "/api/v0/web/components",
    "/api/v0/web/modules/",
    "/api/v0/web/remotecfg/components",
    "/api/v0/web/remotecfg/modules/",
];
const COMPONENT_DETAILS: &[&str] =
    &["/api/v0/web/components/", "/api/v0/web/remotecfg/components/", "/api/v1/value/"];
const CONFIGURATION: &[&str] = &["/api/v1/config"];
const LOG: &[&str] = &["/api/v1/log/"];
const LIVE_DATA: &[&str] = &["/api/v0/web/debug/", "/api/v1/debug/"];
const RATES: &[&str] = &["/api/v0/web/graph", "/api/v0/web/graph/"];
const PROBLEMS: &[&str] = &["/api/v1/problems"];
const TARGETS: &[&str] = &["/api/v1/targets"];
const DROPPED: &[&str] = &["/api/v1/dropped"];
const LOG_SOURCES_ROUTE: &str = "/api/v1/cluster/log-sources";
const LOG_SOURCES: &[&str] = &[LOG_SOURCES_ROUTE];
const OWNERSHIP: &[&str] = &["/api/v1/cluster/explain"];
const DIAGNOSIS: &[&str] = &["/api/v1/explain"];
const SERIES: &[&str] = &["/api/v1/cluster/cardinality"];
const RELABELING: &[&str] = &["/api/v1/relabel/"];
const NODES: &[&str] = &["/api/v0/web/peers", "/api/v1/cluster/nodes"];
const BALANCE: &[&str] = &["/api/v1/cluster/moves", "/api/v1/cluster/simulate"];
const DELIVERY: &[&str] = &["/api/v1/cluster/delivery"];
const DEAD_LETTERS: &[&str] = &["/api/v1/cluster/dead-letters"];
const FLOWS: &[&str] = &["/api/v1/cluster/flows"];
const HISTORY: &[&str] = &["/api/v1/cluster/history"];
const OVERVIEW_ROUTE: &str = "/api/v1/cluster/overview";
const OVERVIEW: &[&str] = &[OVERVIEW_ROUTE];

/// The data that [`OVERVIEW_ROUTE`] combines. Filters that predate that route protect it too.
const OVERVIEW_DATA: &[&[&str]] = &[PROBLEMS, FLOWS, NODES];
/// The data that [`LOG_SOURCES_ROUTE`] lists. Filters that predate that route protect it too.
const LOG_SOURCES_DATA: &[&[&str]] = &[TARGETS, COMPONENT_DETAILS];

const FORWARDING_ROUTE: &str = "/api/v1/forwarding";
/// The data that [`FORWARDING_ROUTE`] summarizes. Filters that predate that route protect it too.
const FORWARDING_DATA: &[&[&str]] = &[COMPONENTS, RATES];

/// The data of each page, by the first segment of its path.
const PAGES: [(&str, &[&[&str]]); 16] = [
    ("", &[COMPONENTS, PROBLEMS, RATES, FLOWS, DELIVERY, DEAD_LETTERS, HISTORY, NODES, OVERVIEW]),
    ("cardinality", &[SERIES]),
    ("cluster", &[NODES, BALANCE, HISTORY]),
    ("clustering", &[NODES, BALANCE, HISTORY]),
    (
        "component",
        &[COMPONENTS, COMPONENT_DETAILS, CONFIGURATION, LOG, PROBLEMS, TARGETS, DELIVERY, DEAD_LETTERS],
    ),
    ("config", &[CONFIGURATION]),
    ("debug", &[LIVE_DATA, COMPONENTS, RATES]),
    ("explain", &[DIAGNOSIS, SERIES, TARGETS, DROPPED]),
    ("graph", &[COMPONENTS, RATES]),
    ("history", &[HISTORY]),
    ("logs", &[LOG_SOURCES, TARGETS, COMPONENT_DETAILS]),
    ("reference", &[COMPONENTS]),
    ("relabel", &[RELABELING, COMPONENTS]),
    ("remotecfg", &[COMPONENTS]),
    ("target", &[TARGETS, OWNERSHIP, DIAGNOSIS]),
    ("targets", &[TARGETS, DROPPED, COMPONENTS]),
];

/// Returns the API routes with the data of the page at `route`, a path below the UI path prefix. Returns
/// none for a path that is neither a page nor a route that repeats the data of others.
pub(super) fn api_routes_of(route: &str) -> impl Iterator<Item = &'static str> {
    let name = route.trim_start_matches('/').split('/').next().unwrap_or_default();
    let data = match route {
        OVERVIEW_ROUTE => OVERVIEW_DATA,
        LOG_SOURCES_ROUTE => LOG_SOURCES_DATA,
        FORWARDING_ROUTE => FORWARDING_DATA,
        _ => PAGES.iter().find(|(page, _)| *page == name).map_or(&[][..], |(_, data)| *data),
    };

    data.iter().copied().flatten().copied()
}
