"""Does on a machine what cloud-init and systemd would do with the custom data.

Of a unit, it follows the commands, the user, the environment, the state directory and the services
that it waits for. It shows the memory limit without enforcing it. It does not apply the unit's
sandbox, and its pauses are shorter.
"""

import base64
import shlex
import subprocess
import threading
from pathlib import Path

from cloud.machine import DISK_LINKS, MEMORY_BYTES, PATH, Machine
from parameters import Json

PAUSE_SECONDS = 1


def read_unit(machine: Machine, name: str) -> dict[str, list[str]]:
    """The values of each setting in a unit and its drop-ins. An empty value resets the list."""
    unit = machine.path(f"/etc/systemd/system/{name}")
    settings: dict[str, list[str]] = {}
    for file in [unit, *sorted(unit.parent.glob(f"{name}.d/*.conf"))]:
        for line in file.read_text().splitlines():
            key, equals, value = line.partition("=")
            if equals and not key.startswith("#"):
                settings[key] = [*settings.get(key, []), value] if value else []
    return settings


class Host:
    """A machine of a scale set, from its first boot."""

    def __init__(self, machine: Machine, config: Json, log: Path) -> None:
        self.machine = machine
        self.config = config
        self.log = log
        self.lock = threading.Lock()
        self.stopping = threading.Event()
        self.process: subprocess.Popen[bytes] | None = None
        log.touch()

        assert config.keys() == {"write_files", "runcmd"}, "only these parts of cloud-init are run"
        for file in config["write_files"]:
            assert file["encoding"] == "b64"
            mode = int(file.get("permissions", "0644"), 8)
            machine.write(file["path"], base64.b64decode(file["content"]), mode)

        self.started: list[str] = []
        for words in config["runcmd"]:
            if words[0] != "systemctl":
                machine.run(words)
            elif "--now" in words:
                self.started += [word for word in words[2:] if not word.startswith("--")]
        assert "meridian.service" in self.started
        self.unit = read_unit(machine, "meridian.service")
        for limit in self.unit.get("MemoryMax", []):
            machine.limit_memory(MEMORY_BYTES * int(limit.removesuffix("%")) // 100)
        self.start()

    def start(self) -> None:
        self.stopping.clear()
        self.supervisor = threading.Thread(target=self.supervise, daemon=True)
        self.supervisor.start()

    def stop(self) -> None:
        with self.lock:
            self.stopping.set()
            if self.process:
                self.process.terminate()
        self.supervisor.join()

    def environment(self) -> dict[str, str]:
        (name,) = self.unit["EnvironmentFile"]
        file = self.machine.path(name.removeprefix("-"))
        assignments = shlex.split(file.read_text()) if file.exists() else []
        assignments = [*self.unit.get("Environment", []), *assignments]
        return {"PATH": PATH} | dict(one.split("=", 1) for one in assignments)

    def execute(self, line: str) -> int:
        words = shlex.split(line.removeprefix("+"))
        environment = self.environment()
        if not line.startswith("+"):
            assert environment["COSMOS_DISABLE_IMDS"] == "1"
            user = ["--reuid", *self.unit["User"], "--regid", *self.unit["Group"]]
            words = ["setpriv", *user, "--clear-groups", "--no-new-privs", *words]

        with self.lock, self.log.open("ab") as log:
            if self.stopping.is_set():
                return 1
            self.process = subprocess.Popen(
                self.machine.command(words),
                env=environment,
                stdout=log,
                stderr=log,
                umask=int(self.unit["UMask"][-1], 8),
            )
        return self.process.wait()

    def run_wanted_services(self) -> None:
        """Their failure does not keep a unit from starting."""
        variables = {"PATH": PATH, "DISK_LINKS": DISK_LINKS, "DISK_WAIT_SECONDS": "1"}
        for name in self.unit["Wants"]:
            if name.endswith(".service") and name in self.unit["After"]:
                (line,) = read_unit(self.machine, name)["ExecStart"]
                command = self.machine.command(shlex.split(line))
                with self.log.open("ab") as log:
                    subprocess.run(command, env=variables, stdout=log, stderr=log)

    def make_state_directory(self) -> None:
        owner = ["-o", *self.unit["User"], "-g", *self.unit["Group"]]
        folder = f"/var/lib/{self.unit['StateDirectory'][0]}"
        self.machine.run(["install", "-d", *owner, "-m", *self.unit["StateDirectoryMode"], folder])

    def supervise(self) -> None:
        (command,) = self.unit["ExecStart"]
        assert self.unit["StartLimitIntervalSec"][-1] == "0", "systemd would give the unit up"
        while True:
            self.run_wanted_services()
            self.make_state_directory()
            if all(self.execute(line) == 0 for line in self.unit["ExecStartPre"]):
                status = self.execute(command)
                if status == 0 or str(status) in self.unit["RestartPreventExitStatus"]:
                    return
            if self.stopping.wait(PAUSE_SECONDS):
                return

    def an_hour_passes(self) -> None:
        """Runs the services of the timers."""
        for timer in (name for name in self.started if name.endswith(".timer")):
            (command,) = read_unit(self.machine, timer.replace(".timer", ".service"))["ExecStart"]
            self.machine.run(shlex.split(command))
