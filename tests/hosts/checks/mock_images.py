"""Creates mocks of the images that the repository's files name, because the guest has no registry."""
import re
import tempfile
from pathlib import Path

from guest import sh

REPOSITORY = "/root/repository"
BUSYBOX = "mkdir bin; cp /usr/bin/busybox bin; for name in sh cp install ln mkdir sleep; do ln -s busybox bin/$name; done"
# The host has compiled the binary. The mock of Cargo only moves it to where Cargo would write it.
CARGO = 'echo Compiling: "$@"; mkdir -p target/$PROFILE; cp collector target/$PROFILE'


def create(name: str, populate: str, *instructions: str) -> None:
    """Imports the directory that the script `populate` fills, unless the image exists."""
    if sh(f"docker images --quiet {name}"):
        return

    changes = " ".join(f"--change '{instruction}'" for instruction in instructions)
    with tempfile.TemporaryDirectory() as root:
        sh(f"cd {root}; chmod 755 .; {populate}; tar -c . | docker import {changes} - {name}")


def script(name: str, body: str) -> str:
    return f"printf '%s\\n' '#!/bin/sh' '{body}' >bin/{name}; chmod +x bin/{name}"


def name_in(file: str, prefix: str) -> str:
    return re.search(rf"{prefix}\S+", Path(REPOSITORY, file).read_text())[0]


def create_busybox() -> None:
    # Without the tag, the image of the Compose check would count as this one.
    create("busybox:latest", BUSYBOX)


def prepare_build() -> None:
    """Creates the build context and the base images of the Dockerfile."""
    sh(f"rm -rf {REPOSITORY}; cp -r /share/repository {REPOSITORY}; cp -p /share/quick {REPOSITORY}/collector")

    create(name_in("Dockerfile", "rust:"), f"{BUSYBOX}; {script('apk', 'true')}; {script('cargo', CARGO)}")
    create(
        name_in("Dockerfile", "gcr.io/"),
        "mkdir -p usr/bin var/lib home; ln -s usr/bin bin; install -d -m 1777 tmp; install -d -m 700 -o 65532 home/nonroot",
        "USER 65532",
        "WORKDIR /home/nonroot",
    )


def create_compose_services() -> None:
    """Creates an exporter with a static page, and images with the real BusyBox and Prometheus."""
    create(name_in("docker-compose.yml", "busybox:"), f"{BUSYBOX}; ln -s busybox bin/nc")

    exporter = script("exporter", "exec busybox httpd -f -p 9100 -h /www")
    create(
        name_in("docker-compose.yml", "prom/node-exporter"),
        f"{BUSYBOX}; {exporter}; mkdir www; echo node_load1 1 >www/metrics",
        'ENTRYPOINT ["/bin/exporter"]',
    )
    create(name_in("docker-compose.yml", "prom/prometheus"), "mkdir bin; cp /share/prometheus bin", 'ENTRYPOINT ["/bin/prometheus"]')
