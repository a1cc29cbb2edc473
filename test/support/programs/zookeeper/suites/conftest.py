"""
Runs three Rollcall members for third-party test suites. When pytest loads this file, they replace the ZooKeeper
servers that kazoo's harness would start. As a script, it runs a command with MEMBER replaced by a member's address.
ROLLCALL is the path of the built CLI. The data directories are deleted on exit.
"""
import atexit
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time

MAIN = os.environ["ROLLCALL"]


def free_ports(count):
    sockets = [socket.socket() for _ in range(count)]
    for one in sockets:
        one.bind(("127.0.0.1", 0))
    ports = [one.getsockname()[1] for one in sockets]
    for one in sockets:
        one.close()
    return ports


def ask(port, word):
    try:
        with socket.create_connection(("127.0.0.1", port), 1) as talk:
            talk.sendall(word)
            answer = b""
            while piece := talk.recv(4096):
                answer += piece
            return answer
    except OSError:
        return b""


class Member:
    def __init__(self, name, folder, ports, initial_members):
        client, peer, http, self.port = ports
        self.address = "127.0.0.1:%d" % self.port
        self.process = None
        self.command = ["node", MAIN, "serve", "--name", name, "--data-dir", os.path.join(folder, name),
                        "--initial-members", initial_members, "--client-port", str(client), "--peer-port", str(peer),
                        "--http-port", str(http), "--log-level", "warn", "--exit-with-parent",
                        "--zookeeper", "--zookeeper-port", str(self.port)]

    @property
    def running(self):
        return self.process is not None

    def launch(self):
        self.process = subprocess.Popen(self.command, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL)

    def run(self):
        if not self.running:
            self.launch()
        while b"Mode: " not in ask(self.port, b"srvr"):
            time.sleep(0.05)

    def stop(self):
        if self.running:
            self.process.send_signal(signal.SIGTERM)
            self.process.wait()
            self.process = None


class Cluster(list):
    def __init__(self):
        self.folder = tempfile.mkdtemp(prefix="rollcall-kazoo-")
        ports = free_ports(12)
        names = ["r1", "r2", "r3"]
        initial_members = ",".join("%s=127.0.0.1:%d" % (name, ports[i * 4 + 1]) for i, name in enumerate(names))
        super().__init__(Member(name, self.folder, ports[i * 4:i * 4 + 4], initial_members) for i, name in enumerate(names))

    def start(self):
        for member in self:
            if not member.running:
                member.launch()
        for member in self:
            member.run()

    def terminate(self):
        for member in self:
            if member.running:
                member.process.kill()
        shutil.rmtree(self.folder, ignore_errors=True)


CLUSTER = Cluster()
atexit.register(CLUSTER.terminate)
if __name__ == "__main__":
    CLUSTER.start()
    command = [word.replace("MEMBER", CLUSTER[0].address) for word in sys.argv[1:]]
    sys.exit(subprocess.call(command))

import kazoo.testing.harness as harness  # noqa: E402

harness.get_global_cluster = lambda: CLUSTER
