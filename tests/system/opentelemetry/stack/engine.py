"""Runs a private Docker Engine whose containers use the host's binaries
(https://docs.docker.com/reference/api/engine/version/v1.41/)."""

import http.client
import json
import os
import socket
import subprocess
import sys
import time

GATEWAY = "10.2.114.1"


def until(what, condition, seconds=120):
    """Polls `condition` until it returns a truthy value, and returns that value."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        try:
            if found := condition():
                return found
        except OSError:
            pass
        time.sleep(0.2)
    sys.exit(f"timed out after {seconds} s waiting for: {what}")


class Engine:
    def __init__(self, debian, directory):
        # Requires private namespaces, so that the engine's bridges, /run and containers are removed on exit.
        assert os.getpid() == 1 and not open("/proc/net/route").readlines()[1:]
        path = f"{debian}/usr/sbin:{debian}/usr/bin:{os.environ['PATH']}:/usr/sbin"
        subprocess.run("ip link set lo up && mount -t tmpfs none /run", shell=True, check=True, env={"PATH": path})
        self.socket, self.names = f"{directory}/docker.sock", []
        self.cgroup = f"collector-tests{os.path.basename(directory)}"
        with open("/run/daemon.json", "w") as file:
            file.write("{}")
        flags = f"""-H unix://{self.socket} --data-root={directory}/docker --config-file=/run/daemon.json
            --storage-driver=vfs --iptables=false --ip6tables=false --ip-forward=false --ip-masq=false
            --userland-proxy=false --cgroup-parent={self.cgroup} --exec-opt=native.cgroupdriver=cgroupfs"""
        libraries = f"{debian}/usr/lib/x86_64-linux-gnu:{debian}/lib/x86_64-linux-gnu"
        with open(f"{directory}/dockerd.log", "w") as log:
            environment = {"PATH": path, "LD_LIBRARY_PATH": libraries}
            self.process = subprocess.Popen(["dockerd", *flags.split()], env=environment, stderr=log, stdout=log)
        until("the engine responds", lambda: self.request("GET", "/_ping"))
        self.request("POST", "/images/create?fromSrc=-&repo=empty", bytes(1024))  # an empty tar archive
        addresses = {"Config": [{"Subnet": "10.2.114.0/24", "Gateway": GATEWAY}]}
        self.request("POST", "/networks/create", {"Name": "stack", "IPAM": addresses})

    def request(self, method, path, body=None):
        connection = http.client.HTTPConnection("docker")
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.connect(self.socket)
        body = json.dumps(body) if isinstance(body, dict) else body
        connection.request(method, path, body, {"Content-Type": "application/json"})
        response = connection.getresponse()
        text = response.read()
        assert response.status < 400, f"{method} {path}: {text}"
        return text

    def run(self, name, address, command, binds, hosts, environment=()):
        system = [path for path in ("/usr", "/bin", "/lib", "/lib64") if os.path.exists(path)]
        binds = [bind if ":" in bind else f"{bind}:{bind}:ro" for bind in {*system, *binds}]
        container = {
            "Image": "empty",
            "Hostname": name,
            "Cmd": command,
            "Env": list(environment),
            "ExposedPorts": {"8080/tcp": {}, "12345/tcp": {}},  # two targets that share one log
            "HostConfig": {"Binds": binds, "NetworkMode": "stack", "ExtraHosts": hosts},
            "NetworkingConfig": {"EndpointsConfig": {"stack": {"IPAMConfig": {"IPv4Address": address}}}},
        }
        self.request("POST", f"/containers/create?name={name}", container)
        self.names.append(name)
        self.request("POST", f"/containers/{name}/start")

    def remove(self, name):
        self.names.remove(name)
        self.request("DELETE", f"/containers/{name}?force=1")

    def stop(self):
        for name in list(self.names):
            self.remove(name)
        self.process.terminate()
        self.process.wait()
        for parent, names, _ in os.walk("/sys/fs/cgroup"):
            if self.cgroup in names:  # the engine leaves the empty cgroup behind
                os.rmdir(f"{parent}/{self.cgroup}")
