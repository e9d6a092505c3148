//! Probes, which define targets for a prober such as the blackbox exporter.

use kubernetes::Access;
use kubernetes::object::Ingress;
use kubernetes::target::{Find, Finder, Wanted};
use model::Labels;
use model::relabel::Config;
use serde_json::Value;

use super::job::{Chosen, Job, Source, Workshop, read};
use super::rules::{ANY, SOME, copy, set_literally, written};
use super::spec::{Common, Probe, ProbeIngress, ProbeSpec, Prober, Scraping, Static};
use super::{Arguments, Kind, Named};

impl Kind for Probe {
    const COMPONENT: &'static str = "prometheus.operator.probes";
    const TARGETS: &'static [(&'static str, &'static str)] = &[("networking.k8s.io", "ingresses")];

    fn jobs(&self, workshop: &Workshop<'_>) -> Result<Vec<Named>, String> {
        let (namespace, name) = self.place();
        let name = format!("probe/{namespace}/{name}");
        let job = job(workshop, &name, namespace, &self.spec);
        Ok(vec![(name, job)])
    }

    fn finder(access: &Access, _: &Arguments, wanted: Wanted) -> Box<dyn Find> {
        Box::new(Finder::<Ingress>::new(access, &wanted))
    }
}

fn job(workshop: &Workshop<'_>, name: &str, namespace: &str, said: &Value) -> Result<Job, String> {
    let spec: ProbeSpec = read(said)?;
    let common: Common = read(said)?;
    // A Probe's `params` is a list, whereas other monitors use a map.
    let mut said = said.clone();
    said.as_object_mut().and_then(|fields| fields.remove("params"));
    let mut scraping: Scraping = read(&said)?;
    let Prober { url, scheme, path, proxy_url } = &spec.prober;
    scraping.scheme.clone_from(scheme);
    scraping.path = if path.is_empty() { "/probe".to_owned() } else { path.clone() };
    scraping.http.proxy_url.clone_from(proxy_url);
    scraping.params = spec.params.iter().map(|param| (param.name.clone(), param.values.clone())).collect();
    if !spec.module.is_empty() {
        scraping.params.insert("module".to_owned(), vec![spec.module.clone()]);
    }
    let mut rules = workshop.first_rules()?;
    if !spec.job_name.is_empty() {
        rules.push(set_literally("job", &spec.job_name));
    }
    let source = match (&spec.targets.static_config, &spec.targets.ingress) {
        (Some(targets), _) => of_static(&mut rules, targets, url, namespace)?,
        (None, Some(ingress)) => of_ingress(&mut rules, ingress, url, namespace)?,
        (None, None) => return Err("`targets` must contain staticConfig or ingress".to_owned()),
    };
    workshop.job(name, namespace, &scraping, &common, rules, source)
}

fn of_static(
    rules: &mut Vec<Config>,
    targets: &Static,
    prober: &str,
    namespace: &str,
) -> Result<Source, String> {
    rules.push(copy(&["__address__"], "__param_target", ANY));
    rules.push(copy(&["__param_target"], "instance", ANY));
    rules.push(set_literally("__address__", prober));
    rules.extend(written("relabelingConfigs", &targets.relabeling_configs)?);
    let target = |address: &String| -> Labels {
        let own = targets.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        [("namespace", namespace)].into_iter().chain(own).chain([("__address__", address.as_str())]).collect()
    };
    Ok(Source::Static(targets.targets.iter().map(target).collect()))
}

fn of_ingress(
    rules: &mut Vec<Config>,
    ingress: &ProbeIngress,
    prober: &str,
    namespace: &str,
) -> Result<Source, String> {
    let chosen = Chosen::new(&ingress.selector, &ingress.namespace_selector, namespace)?;
    let parts = ["__meta_kubernetes_ingress_scheme", "__address__", "__meta_kubernetes_ingress_path"];
    let url = Config {
        replacement: "${1}://${2}${3}".to_owned(),
        ..copy(&parts, "__param_target", "(.+);(.+);(.+)")
    };
    rules.push(url);
    rules.push(copy(&["__meta_kubernetes_namespace"], "namespace", ANY));
    rules.push(copy(&["__meta_kubernetes_ingress_name"], "ingress", ANY));
    rules.push(copy(&["__address__"], "__tmp_ingress_address", SOME));
    rules.push(copy(&["__param_target"], "instance", ANY));
    rules.push(set_literally("__address__", prober));
    rules.extend(written("relabelingConfigs", &ingress.relabeling_configs)?);
    Ok(Source::Objects(chosen))
}
