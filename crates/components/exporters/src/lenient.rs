//! An adapter for exporters whose invalid arguments must not keep the other components from loading.
//!
//! If the exporter cannot be created, the configuration still loads. The component is then unhealthy and
//! exports no targets.

use component::exporter::{Exporter, Families, Scrape};
use component::{BuildError, ClassifiedError, Setup, Target};
use syntax::Stability;

/// An exporter, or the reason why it is disabled.
pub(crate) struct Lenient<E>(Result<E, ClassifiedError>);

fn disabled(cause: &str) -> String {
    format!("the exporter is disabled and exports no targets: {cause}")
}

/// Converts the result of an argument check to a warning at the component's block.
pub(crate) fn warnings(check: Result<(), String>) -> Vec<(&'static str, String)> {
    check.err().map(|error| ("", disabled(&error))).into_iter().collect()
}

impl<E: Exporter> Exporter for Lenient<E> {
    const NAME: &'static str = E::NAME;
    const STABILITY: Stability = E::STABILITY;
    type Arguments = E::Arguments;

    fn new(arguments: &E::Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let exporter = E::new(arguments, setup).map_err(ClassifiedError::from);

        Ok(Self(exporter.map_err(|error| error.kind.error(disabled(&error.message)))))
    }

    fn instance(&self, setup: &Setup) -> String {
        self.0.as_ref().map_or_else(|_| setup.id().to_owned(), |exporter| exporter.instance(setup))
    }

    fn degradation(&self) -> Option<String> {
        self.0.as_ref().ok()?.degradation()
    }

    fn targets(&self, base: Target) -> Vec<Target> {
        self.0.as_ref().map(|exporter| exporter.targets(base)).unwrap_or_default()
    }

    async fn run(&self) -> Result<(), ClassifiedError> {
        match &self.0 {
            Ok(exporter) => exporter.run().await,
            Err(reason) => Err(reason.clone()),
        }
    }

    async fn collect(&self, scrape: &Scrape, families: &mut Families) -> Result<(), ClassifiedError> {
        match &self.0 {
            Ok(exporter) => exporter.collect(scrape, families).await,
            Err(reason) => Err(reason.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use component::Services;

    use super::*;
    use crate::gcp::{Arguments, Gcp};

    #[tokio::test]
    async fn invalid_arguments_disable_the_exporter() {
        let source = "project_ids = []\nmetrics_prefixes = []";
        let arguments: Arguments = syntax::decode_str(source, &syntax::Scope::new()).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let setup = Setup::detached("prometheus.exporter.gcp.x", directory.path(), Services::default());
        let exporter = Lenient::<Gcp>::new(&arguments, &setup).unwrap();
        assert!(exporter.targets(component::exporter::target("x", "x", "x", "x")).is_empty());
        assert!(exporter.run().await.unwrap_err().message.contains("project_ids"));
    }
}
