//! Prepares the collector under test: its image archive, and its binary for commands outside the cluster.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use crate::cluster::{output, script};

/// The image name that the installation guide uses. The image is imported, never pulled.
const COLLECTOR_IMAGE: &str = concat!("registry.example/collector:", env!("CARGO_PKG_VERSION"));
const MOCK_IMAGE: &str = "localhost/e2e-mock:1";

/// The form in which the collector is provided.
pub enum Collector {
    Binary(PathBuf),
    /// An OCI archive from `cargo xtask release`.
    Image(PathBuf),
}

/// Creates `collector` and the image archives in `directory`, and returns the archives.
pub fn prepare(collector: &Collector, directory: &Path) -> Result<[PathBuf; 2]> {
    let build = |kind: &str, name: &str, binary: &Path, archive: &Path| {
        output(script("image.sh").args([kind, name]).arg(binary).arg(archive))
    };
    let (archive, mock) = (directory.join("collector.tar"), directory.join("mock.tar"));
    match collector {
        Collector::Binary(binary) => {
            std::os::unix::fs::symlink(binary, directory.join("collector"))?;
            build("collector", COLLECTOR_IMAGE, binary, &archive)?;
        }
        Collector::Image(source) => rename_and_extract(source, &archive, directory).with_context(|| {
            format!("--image: cannot use {}; create it with `cargo xtask release`", source.display())
        })?,
    }
    build("mock", MOCK_IMAGE, &std::env::current_exe()?, &mock)?;
    Ok([archive, mock])
}

/// Copies an OCI archive under the guide's image name, which changes no digest, and extracts its binary.
fn rename_and_extract(source: &Path, archive: &Path, directory: &Path) -> Result<()> {
    let layout = directory.join("image");
    fs::create_dir_all(&layout)?;
    let tar = |directory: &Path, mode: &str, file: &Path, arguments: &[&str]| {
        output(Command::new("tar").current_dir(directory).arg(mode).arg(file).args(arguments))
    };
    let read = |path: &Path| -> Result<Value> {
        Ok(serde_json::from_slice(
            &fs::read(path).with_context(|| format!("cannot read {}", path.display()))?,
        )?)
    };
    let blob = |descriptor: &Value| -> Result<PathBuf> {
        let digest = descriptor["digest"].as_str().context("a descriptor has no digest")?;
        Ok(layout.join("blobs").join(digest.replace(':', "/")))
    };
    tar(&layout, "-xf", source, &[])?;

    let mut index = read(&layout.join("index.json"))?;
    let platforms = read(&blob(&index["manifests"][0])?)?;
    let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    let mut manifests = platforms["manifests"].as_array().into_iter().flatten();
    let manifest = manifests.find(|manifest| manifest["platform"]["architecture"] == architecture);
    let manifest =
        read(&blob(manifest.with_context(|| format!("the archive has no {architecture} image"))?)?)?;
    tar(directory, "-xf", &blob(&manifest["layers"][0])?, &["--strip-components=3", "./usr/bin/collector"])?;

    index["manifests"][0]["annotations"] = json!({"io.containerd.image.name": COLLECTOR_IMAGE});
    fs::write(layout.join("index.json"), index.to_string())?;
    let path =
        |descriptor: &Value| blob(descriptor).and_then(|path| Ok(path.strip_prefix(&layout)?.to_owned()));
    let (config, layer) = (path(&manifest["config"])?, path(&manifest["layers"][0])?);
    let docker = json!([{"Config": config, "RepoTags": [COLLECTOR_IMAGE], "Layers": [layer]}]);
    fs::write(layout.join("manifest.json"), docker.to_string())?;
    tar(&layout, "-cf", archive, &["oci-layout", "index.json", "manifest.json", "blobs"])?;
    Ok(fs::remove_dir_all(&layout)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A pod that names another version cannot start, because the cluster has only the imported image.
    #[test]
    fn installations_use_the_current_version() {
        let version = env!("CARGO_PKG_VERSION");

        for (file, expected) in [
            ("deploy/helm/collector/Chart.yaml", format!("appVersion: \"{version}\"")),
            ("deploy/k8s-monitoring/values.yaml", format!("tag: {version}")),
            ("deploy/kubernetes/cluster.yaml", format!("image: \"collector:{version}\"")),
            ("docs/migrate/alloy.md", format!("tag: {version}")),
            ("tests/e2e/fixtures/alloy-chart/templates/alloy.yaml", format!("image: {COLLECTOR_IMAGE}")),
        ] {
            let text = fs::read_to_string(crate::repository(file)).unwrap();
            assert!(text.lines().any(|line| line.trim() == expected), "{file} has no line `{expected}`");
        }
    }

    #[test]
    fn release_image_is_reproducible_and_yields_its_binary() {
        let directory = std::env::temp_dir().join(format!("e2e-image-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        let [first, second] = ["first.tar", "second.tar"].map(|name| {
            let (mut script, archive) =
                (Command::new(crate::repository("deploy/image.sh")), directory.join(name));
            output(script.arg("localhost/collector:1").arg(&archive).arg("/bin/true")).unwrap();
            archive
        });
        assert!(fs::read(&first).unwrap() == fs::read(second).unwrap());

        let renamed = directory.join("renamed.tar");
        rename_and_extract(&first, &renamed, &directory).unwrap();
        assert!(fs::read(directory.join("collector")).unwrap() == fs::read("/bin/true").unwrap());
        let index = output(Command::new("tar").arg("-xOf").arg(renamed).arg("index.json")).unwrap();
        assert!(index.contains(COLLECTOR_IMAGE), "{index}");
        fs::remove_dir_all(directory).unwrap();
    }

    /// A Compose file for Alloy does not set `--storage.path`, whose default is a relative path.
    #[test]
    fn every_user_can_write_to_the_working_directory() {
        let directory = std::env::temp_dir().join(format!("e2e-image-user-{}", std::process::id()));
        let archive = directory.join("image.tar");
        fs::create_dir_all(&directory).unwrap();

        let mut script = Command::new(crate::repository("deploy/image.sh"));
        output(script.arg("localhost/collector:1").arg(&archive).arg("/bin/true")).unwrap();
        output(Command::new("tar").current_dir(&directory).arg("-xf").arg(&archive)).unwrap();

        let read = |path: &str| -> Value {
            serde_json::from_slice(&fs::read(directory.join(path)).unwrap()).unwrap()
        };
        let manifest = &read("manifest.json")[0];
        let config = &read(manifest["Config"].as_str().unwrap())["config"];
        let working_directory = format!(".{}", config["WorkingDir"].as_str().unwrap());

        let layer = directory.join(manifest["Layers"][0].as_str().unwrap());
        let listing = output(Command::new("tar").arg("-tvf").arg(layer).arg(working_directory)).unwrap();
        assert!(listing.starts_with("drwxrwxrwt"), "{listing}");

        fs::remove_dir_all(directory).unwrap();
    }

    #[test]
    fn only_the_root_variant_runs_as_root() {
        let directory = std::env::temp_dir().join(format!("e2e-image-root-{}", std::process::id()));
        let archive = directory.join("image.tar");
        fs::create_dir_all(&directory).unwrap();

        let read = |path: &str| -> Value {
            let text = output(Command::new("tar").arg("-xOf").arg(&archive).arg(path)).unwrap();
            serde_json::from_str(&text).unwrap()
        };

        for (flag, user) in [(None, "473:473"), (Some("--root"), "0:0")] {
            let mut script = Command::new(crate::repository("deploy/image.sh"));
            output(script.args(flag).arg("localhost/collector:1").arg(&archive).arg("/bin/true")).unwrap();

            let manifest = read("manifest.json");
            let image = read(manifest[0]["Config"].as_str().unwrap());
            assert_eq!(image["config"]["User"], user);
        }

        fs::remove_dir_all(directory).unwrap();
    }
}
