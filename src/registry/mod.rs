//! The registry of component families, through which the runtime finds every component by name.

#[cfg(test)]
mod comparison_tests;
#[cfg(test)]
mod footprint_tests;
pub mod reference;
pub mod schema;

use std::sync::LazyLock;

use component::{Registration, Replicas};

/// Returns all families. The list is built at run time: for a constant or static, the compiler would copy the
/// lists into this crate and compile every component a second time.
pub fn families() -> &'static [&'static [Registration]] {
    static FAMILIES: LazyLock<Vec<&[Registration]>> = LazyLock::new(|| {
        vec![
            discovery_components::COMPONENTS,
            #[cfg(feature = "databases")]
            database_components::COMPONENTS,
            #[cfg(feature = "exporters")]
            exporter_components::COMPONENTS,
            #[cfg(feature = "host")]
            host_exporters::COMPONENTS,
            #[cfg(feature = "import")]
            import_components::COMPONENTS,
            #[cfg(feature = "local")]
            local_components::COMPONENTS,
            #[cfg(feature = "loki")]
            loki_components::COMPONENTS,
            #[cfg(feature = "otelcol")]
            otelcol_components::COMPONENTS,
            #[cfg(feature = "mimir")]
            mimir_components::COMPONENTS,
            prometheus_components::COMPONENTS,
            #[cfg(feature = "pyroscope")]
            pyroscope_components::COMPONENTS,
            #[cfg(feature = "remote")]
            remote_components::COMPONENTS,
            SETTINGS_BLOCKS,
        ]
    });
    &FAMILIES
}

/// The blocks that configure the process, except for those that the runtime provides.
static SETTINGS_BLOCKS: &[Registration] = &[Registration::of::<admin::gate::Http>(Replicas::Local)];

/// All components, by name, without `http` and `remotecfg`, which configure the process.
pub fn all() -> Vec<&'static Registration> {
    let registrations = families().iter().flat_map(|family| family.iter());
    let mut all: Vec<_> = registrations.filter(|registration| registration.name.contains('.')).collect();
    all.sort_by_key(|registration| registration.name);
    all
}

#[cfg(test)]
mod tests {
    mod system;

    use std::path::Path;
    use std::sync::Arc;
    use std::time::Duration;

    use bytes::Bytes;
    use component::Services;
    use component::exporter::SelfMetrics;
    use conformance::Suite;
    use syntax::{Diagnostic, Stability};

    use super::*;

    fn services() -> Services {
        let exposition = Arc::new(Bytes::new);
        let internal_address = net::InternalAddress {
            name: "alloy.internal:12345".to_owned(),
            dial: ([127, 0, 0, 1], 1).into(),
            connections: net::InternalConnections::default(),
            handler: net::InternalHandler::default(),
        };
        Services::default()
            .with(SelfMetrics { exposition, memory_addr: "alloy.internal:12345".into() })
            .with(internal_address)
    }

    /// Runs the conformance checks on a component's example.
    fn conformance_violations(component: &Registration) -> Vec<String> {
        let repository = Path::new(env!("CARGO_MANIFEST_DIR"));
        let read =
            |extension| reference::read_file(repository, &format!("examples/{}.{extension}", component.name));
        let Some(example) = read("alloy") else { return vec![format!("{} has no example", component.name)] };
        let suite = Suite { families: families(), services, timeout: Duration::from_secs(10) };
        let violations = suite.check(component, &example, read("broken").as_deref());
        violations.into_iter().map(|violation| format!("{}: {violation}", component.name)).collect()
    }

    #[test]
    fn every_component_satisfies_the_contract() {
        // With a thread for each component, none would get enough CPU time for a reload's fixed timeout.
        const THREADS: usize = 16;
        net::restrict_to_loopback(); // Keeps the examples from querying cloud metadata services.

        let remaining = std::sync::Mutex::new(all());
        let next = || remaining.lock().unwrap().pop();
        let check_some = || std::iter::from_fn(next).flat_map(conformance_violations).collect::<Vec<_>>();

        let violations: Vec<String> = std::thread::scope(|scope| {
            let checks: Vec<_> = (0..THREADS).map(|_| scope.spawn(check_some)).collect();
            checks.into_iter().flat_map(|check| check.join().unwrap()).collect()
        });
        assert!(violations.is_empty(), "{}", violations.join("\n"));
    }

    fn matrix_suite() -> Suite {
        Suite { families: families(), services, timeout: testkit::TEST_TIMEOUT }
    }

    /// Checks a property of all transforms, bridges and connectors.
    fn check_transforms(property: fn(&Suite, u64) -> Vec<String>) {
        net::restrict_to_loopback(); // Keeps resource detection from querying cloud metadata services.
        let seed = std::env::var("BATCHING_SEED").map_or(1, |seed| seed.parse().unwrap());

        let failures = property(&matrix_suite(), seed);
        assert!(failures.is_empty(), "BATCHING_SEED={seed}:\n{}", failures.join("\n"));
    }

    #[test]
    fn result_of_an_item_does_not_depend_on_its_batch() {
        check_transforms(Suite::check_batching);
    }

    #[test]
    fn input_is_acknowledged_with_its_output() {
        check_transforms(Suite::check_receipts);
    }

    #[test]
    fn input_is_accounted_as_forwarded_filtered_or_lost() {
        check_transforms(Suite::check_accounts);
    }

    #[test]
    fn manual_names_the_components_that_acknowledge_from_memory() {
        let manual = include_str!("../../docs/concepts/delivery.md");
        for name in Suite::receipt_exceptions() {
            assert!(manual.contains(&format!("`{name}`")), "{name}");
        }
    }

    #[test]
    fn every_transform_bridge_and_connector_has_a_case() {
        let missing = matrix_suite().missing_transform_cases();
        assert!(missing.is_empty(), "add {missing:?} to conformance/src/transforms/cases.rs");
    }

    #[test]
    fn receiver_matrix_has_every_writer() {
        let missing = matrix_suite().missing_writers();
        assert!(missing.is_empty(), "add {missing:?} to conformance/src/matrix/writer.rs");
    }

    #[test]
    fn validate_warns_about_linux_only_components_on_other_platforms() {
        let text =
            "discovery.relabel \"r\" { targets = discovery.process.p.targets }\ndiscovery.process \"p\" { }";
        let warnings = |os: &'static str| -> Vec<Diagnostic> {
            let family: &[Registration] =
                all().iter().map(|found| found.on_os(os)).collect::<Vec<_>>().leak();
            let source = runtime::Source::text("c.alloy", text);
            let results = runtime::validate(&source, vec![family].leak(), Stability::GenerallyAvailable, "");
            results
                .diagnostics
                .iter()
                .filter(|found| found.message.contains("not available on"))
                .cloned()
                .collect()
        };
        assert!(warnings("linux").is_empty());
        let found = warnings("windows");
        assert_eq!(found.len(), 1);
        assert_eq!((found[0].severity.as_str(), found[0].start().line), ("warning", 2));
        assert!(found[0].message.contains("\"discovery.process\" is not available on Windows"));
        assert!(found[0].help.is_some());
    }

    #[test]
    fn linux_only_components_export_only_targets() {
        for registration in all().into_iter().filter(|registration| registration.linux_only.is_some()) {
            let fields = &(registration.exports)().fields;
            assert!(fields.iter().all(|field| field.name == "targets"), "{}", registration.name);
        }
    }

    #[test]
    fn names_are_unique_and_not_prefixes_of_each_other() {
        let names: Vec<_> = all().iter().map(|registration| registration.name).collect();
        for pair in names.windows(2) {
            assert_ne!(pair[0], pair[1]);
            assert!(!pair[1].starts_with(&format!("{}.", pair[0])), "{} is a prefix of {}", pair[0], pair[1]);
        }
        for expected in ["discovery.relabel", "local.file", "prometheus.scrape", "prometheus.remote_write"] {
            assert!(names.contains(&expected), "{expected}");
        }
    }
}
