"""A Docker Engine of one's own, whose containers run the programs of this machine
(https://docs.docker.com/reference/api/engine/version/v1.41/)."""

import http.client
import json
import os
import socket
import subprocess
import sys
import time

GATEWAY = "10.2.114.1"


def until(what, is_so, seconds=120):
    """What `is_so` gives, as soon as that is something."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        try:
            if found := is_so():
                return found
        except OSError:
            pass
        time.sleep(0.2)
    sys.exit(f"not within {seconds} s: {what}")


class Engine:
    def __init__(self, debian, folder):
        # Its bridges, its /run and its containers must end with this process.
        assert os.getpid() == 1 and not open("/proc/net/route").readlines()[1:]
        path = f"{debian}/usr/sbin:{debian}/usr/bin:{os.environ['PATH']}:/usr/sbin"
        subprocess.run("ip link set lo up && mount -t tmpfs none /run", shell=True, check=True, env={"PATH": path})
        self.socket, self.names = f"{folder}/docker.sock", []
        self.cgroup = f"collector-tests{os.path.basename(folder)}"
        with open("/run/daemon.json", "w") as file:
            file.write("{}")
        flags = f"""-H unix://{self.socket} --data-root={folder}/docker --config-file=/run/daemon.json
            --storage-driver=vfs --iptables=false --ip6tables=false --ip-forward=false --ip-masq=false
            --userland-proxy=false --cgroup-parent={self.cgroup} --exec-opt=native.cgroupdriver=cgroupfs"""
        libraries = f"{debian}/usr/lib/x86_64-linux-gnu:{debian}/lib/x86_64-linux-gnu"
        with open(f"{folder}/dockerd.log", "w") as log:
            environment = {"PATH": path, "LD_LIBRARY_PATH": libraries}
            self.process = subprocess.Popen(["dockerd", *flags.split()], env=environment, stderr=log, stdout=log)
        until("the engine answers", lambda: self.ask("GET", "/_ping"))
        self.ask("POST", "/images/create?fromSrc=-&repo=empty", bytes(1024))  # a tar without files
        addresses = {"Config": [{"Subnet": "10.2.114.0/24", "Gateway": GATEWAY}]}
        self.ask("POST", "/networks/create", {"Name": "stack", "IPAM": addresses})

    def ask(self, method, path, body=None):
        connection = http.client.HTTPConnection("docker")
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.connect(self.socket)
        body = json.dumps(body) if isinstance(body, dict) else body
        connection.request(method, path, body, {"Content-Type": "application/json"})
        answer = connection.getresponse()
        text = answer.read()
        assert answer.status < 400, f"{method} {path}: {text}"
        return text

    def run(self, name, address, command, binds, hosts, environment=()):
        system = [path for path in ("/usr", "/bin", "/lib", "/lib64") if os.path.exists(path)]
        binds = [bind if ":" in bind else f"{bind}:{bind}:ro" for bind in {*system, *binds}]
        container = {
            "Image": "empty",
            "Hostname": name,
            "Cmd": command,
            "Env": list(environment),
            "ExposedPorts": {"8080/tcp": {}, "12345/tcp": {}},  # a target for each, and one log for both
            "HostConfig": {"Binds": binds, "NetworkMode": "stack", "ExtraHosts": hosts},
            "NetworkingConfig": {"EndpointsConfig": {"stack": {"IPAMConfig": {"IPv4Address": address}}}},
        }
        self.ask("POST", f"/containers/create?name={name}", container)
        self.names.append(name)
        self.ask("POST", f"/containers/{name}/start")

    def remove(self, name):
        self.names.remove(name)
        self.ask("DELETE", f"/containers/{name}?force=1")

    def end(self):
        for name in list(self.names):
            self.remove(name)
        self.process.terminate()
        self.process.wait()
        for parent, names, _ in os.walk("/sys/fs/cgroup"):
            if self.cgroup in names:  # the engine leaves it behind, empty
                os.rmdir(f"{parent}/{self.cgroup}")
