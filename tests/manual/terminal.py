"""A Bash on a terminal, beside the cluster of `make run`."""

import fcntl
import os
import re
import select
import signal
import struct
import subprocess
import tempfile
import termios
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

TIMEOUT_SECONDS = 180
COLUMNS = 140
AGENTS = 100
LOGIN = "muster login 127.0.0.1:55000 127.0.0.1:55010 127.0.0.1:55020 --ca .muster/server.pem --password-file .muster/password"

# Clusters start and enroll their agents one at a time, because this needs much more CPU time than the examples do. The agents then
# take about 15 s to load their group files and restart, so clusters wait for them in parallel.
STARTING = threading.Lock()

# Default ports of node 1, and their distance from --base-port.
PORTS = {55000: 0, 1514: 4, 1515: 5, 1516: 6, 1517: 7}

# Runs the commands that arrive on descriptor $1, and prints the exit code after each. The functions are for directives.
SHELL = r"""
set -o pipefail
pid_of_node() { grep -oP "node-$1 pid \K\d+" dev.log; }
agents_are() { muster agents list -o json | jq -e "all($1)"; }
while IFS= read -r -d '' -u "$1" example; do
    (exit "${code:-0}")
    eval "$example"
    code=$?
    printf '\0%d\0' "$code"
done
"""


class ExampleError(Exception):
    pass


class Terminal:
    """Callers see the default ports, as the manual has them, whichever ports the cluster uses."""

    def __init__(self, directory: Path, base_port: int) -> None:
        self.directory = directory
        self.ports = {str(port + node): str(base_port + offset + node) for port, offset in PORTS.items() for node in (0, 10, 20)}
        self.screen, device = os.openpty()
        fcntl.ioctl(device, termios.TIOCSWINSZ, struct.pack("4H", 50, COLUMNS, 0, 0))
        reader, self.commands = os.pipe()
        self.bash = subprocess.Popen(
            ["bash", "-c", SHELL, "bash", str(reader)],
            cwd=directory,
            env={"HOME": str(directory), "PATH": f"{directory}/bin:{os.environ['PATH']}", "TERM": "xterm", "LC_ALL": "C.UTF-8"},
            stdin=device,
            stdout=device,
            stderr=device,
            pass_fds=[reader],
            start_new_session=True,
        )
        os.close(device)
        os.close(reader)

    def close(self) -> None:
        os.killpg(self.bash.pid, signal.SIGKILL)
        self.bash.wait()
        os.close(self.screen)
        os.close(self.commands)

    def run(self, command: str, *, check: bool = True) -> list[str]:
        """Runs a command, answers its questions with yes, and returns the lines that remain on the screen."""
        os.write(self.commands, replace_ports(command, self.ports).encode() + b"\0")
        deadline = time.monotonic() + TIMEOUT_SECONDS
        received = b""
        while received.count(b"\0") < 2:
            if not select.select([self.screen], [], [], max(0, deadline - time.monotonic()))[0]:
                raise ExampleError(f"$ {command}\n{received.decode()}\ndid not end within {TIMEOUT_SECONDS} s")
            received += os.read(self.screen, 65536)
            if received.endswith(b"[y/N] "):
                os.write(self.screen, b"y\n")
        text, code, _ = received.decode().split("\0")
        text = replace_ports(re.sub(r"\x1b\[[0-9;]*[mK]", "", text), {used: default for default, used in self.ports.items()})
        # A progress line overwrites itself after a carriage return.
        text = "\n".join(line.rstrip().rpartition("\r")[2] for line in text.split("\n")).rstrip()
        if check and code != "0":
            raise ExampleError(f"$ {command}\n{text}\nended with exit code {code}")
        return text.splitlines()

    def until(self, condition: str) -> None:
        self.run(f"until {{ {condition}; }} >/dev/null; do sleep 0.5; done")


def replace_ports(text: str, ports: dict[str, str]) -> str:
    def replace(found: re.Match[str]) -> str:
        port = ports.get(found[1], found[1])
        return port.ljust(len(found[0])) if found[2] else port  # columns stay aligned

    return re.sub(r"(?<=127\.0\.0\.1:)(\d+)(  )?", replace, text)


def wait_for_line(dev: subprocess.Popen[bytes], log: Path, text: str) -> None:
    """Waits until `muster dev` has printed the text."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while text not in (printed := log.read_text()):
        if dev.poll() is not None or "could not start" in printed or "not synced" in printed or time.monotonic() > deadline:
            raise ExampleError(f"muster dev did not start:\n{printed}")
        time.sleep(0.1)


@contextmanager
def dev_cluster(program: Path, base_port: int) -> Iterator[Terminal]:
    """Starts a new cluster, and returns a terminal that is logged in. All agents are active, and have their group files."""
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        (directory / "bin").mkdir()
        (directory / "bin/muster").symlink_to(program)
        log = stack.enter_context((directory / "dev.log").open("w"))
        command = [str(program), "dev", f"--agents={AGENTS}", f"--base-port={base_port}"]
        with STARTING:
            dev = stack.enter_context(subprocess.Popen(command, cwd=directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log))
            stack.callback(dev.terminate)
            wait_for_line(dev, directory / "dev.log", "waiting for the agents")
        wait_for_line(dev, directory / "dev.log", "The cluster is ready")
        terminal = Terminal(directory, base_port)
        stack.callback(terminal.close)
        terminal.run(LOGIN)
        terminal.until("""agents_are '.status == "active" and .group_config_status == "synced"'""")
        yield terminal
