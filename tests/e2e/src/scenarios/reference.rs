//! Rolls out the three collectors of the reference installation, each of which is a release of the chart.

use std::fmt::Write as _;

use anyhow::{Result, ensure};
use rig::reference::{ARRIVALS_PATH, Destination, Manifest, Report, Role};

use super::lifecycle::count_retained_pods;
use crate::installation::{Installation, Pod};
use crate::mock::MANIFEST_PATH;

const SERVICES: [&str; 2] = ["cart", "checkout"];
const PODS_PER_SERVICE: usize = 3;

/// A destination, and the port of its mock backend.
struct Backend {
    name: &'static str,
    port: u16,
    destination: fn(&str) -> Destination,
}

const BACKENDS: [Backend; 2] = [
    Backend { name: "Prometheus and Loki", port: 8080, destination: Destination::prometheus_and_loki },
    Backend { name: "OTLP", port: 8081, destination: Destination::otlp },
];

pub fn setup(env: &mut Installation) -> Result<()> {
    env.create(&env.read("fixtures/reference/backend.yaml")?)?;
    for service in SERVICES {
        let manifest = env.read("fixtures/reference/service.yaml")?.replace("$SERVICE", service);
        env.create(&manifest.replace("$PODS", &PODS_PER_SERVICE.to_string()))?;
    }

    // The receiver can identify a pod only after the API server has learned its address.
    env.wait_for("the mocks to be ready", |env| {
        let mocks = env.pods_in(&env.apps_namespace)?;
        Ok(mocks.iter().filter(|pod| pod.is_ready).count() == SERVICES.len() * PODS_PER_SERVICE + 1)
    })?;

    let destinations = BACKENDS.map(|backend| {
        (backend.destination)(&format!("http://backend.{}.svc:{}", env.apps_namespace, backend.port))
    });
    for role in Role::ALL {
        let name = role.name();
        env.write(&format!("{name}.alloy"), &role.configuration(&destinations))?;
        env.write(&format!("{name}.yaml"), &env.read(&format!("fixtures/reference/{name}.yaml"))?)?;
        env.sh(&format!(
            "helm install $RELEASE-{name} deploy/helm/collector --namespace $NAMESPACE --create-namespace \
             --values {name}.yaml --set-file alloy.configMap.content={name}.alloy"
        ))?;
    }

    for role in Role::ALL {
        env.sh(&format!("kubectl rollout status {} --namespace $NAMESPACE --timeout 4m", workload(role)))?;
    }
    emit(env, 2).map(drop)
}

pub fn roll_out(env: &mut Installation) -> Result<()> {
    for role in Role::ALL {
        let before = pods_of(env, role)?;
        ensure!(!before.is_empty(), "{} has no pods", workload(role));

        env.sh(&format!("kubectl rollout restart {} --namespace $NAMESPACE", workload(role)))?;
        env.wait_for(&format!("the rollout of {}", workload(role)), |env| {
            let pods = pods_of(env, role)?;
            let is_ready = pods.len() == before.len() && pods.iter().all(|pod| pod.is_ready);
            Ok(is_ready && count_retained_pods(&before, &pods) == 0)
        })?;
    }
    Ok(())
}

/// Runs the reference installation's check on each destination, and returns the reports.
pub fn verify(env: &mut Installation) -> Result<String> {
    let manifest = emit(env, 2)?;
    let mut summary = String::new();
    let mut has_passed = true;

    for backend in BACKENDS {
        let report = |env: &Installation| -> Result<Report> {
            let arrivals =
                env.get(&env.apps_namespace, &format!("receiver:{}", backend.port), ARRIVALS_PATH)?;
            Ok(Report::new(&manifest, &serde_json::from_str(&arrivals)?))
        };

        // After a timeout, the report names the missing items.
        let _ = env.wait_for("all items to arrive", |env| Ok(report(env)?.is_complete()));
        let report = report(env)?;

        has_passed &= report.passed() && report.missed_scrapes == 0;
        write!(summary, "\n{}:\n{report}", backend.name)?;
    }

    ensure!(has_passed, "verification failed:{summary}");
    Ok(format!("both destinations:{summary}"))
}

fn workload(role: Role) -> String {
    let kind = match role {
        Role::Metrics => "statefulset",
        Role::Logs => "daemonset",
        Role::Receiver => "deployment",
    };
    format!("{kind}/$RELEASE-{}", role.name())
}

fn pods_of(env: &mut Installation, role: Role) -> Result<Vec<Pod>> {
    let prefix = format!("{}-{}-", env.release, role.name());
    Ok(env.pods()?.into_iter().filter(|pod| pod.name.starts_with(&prefix)).collect())
}

/// Waits until each source of each pod has emitted `rounds` more, and returns all items so far.
fn emit(env: &mut Installation, rounds: u64) -> Result<Manifest> {
    let earlier = manifest(env)?;
    let mut latest = Manifest::default();

    env.wait_for("the fleet to emit", |env| {
        latest = manifest(env)?;
        latest.lagging_source(&earlier, rounds).map_or(Ok(true), |source| Err(anyhow::anyhow!(source)))
    })?;
    Ok(latest)
}

fn manifest(env: &Installation) -> Result<Manifest> {
    let pods =
        SERVICES.iter().flat_map(|service| (0..PODS_PER_SERVICE).map(move |n| format!("{service}-{n}:8080")));

    pods.map(|pod| {
        Ok(serde_json::from_str::<Manifest>(&env.get(&env.apps_namespace, &pod, MANIFEST_PATH)?)?)
    })
    .collect()
}
