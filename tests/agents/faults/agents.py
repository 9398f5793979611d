"""Real agents with the packaged settings, each in a network namespace of its own."""

import json
import re
import signal
import subprocess
from pathlib import Path

from testbed.hosts import Failure, add_host, inside, ip, wait

PACKAGED = Path(__file__).resolve().parents[3] / "packaging" / "agent.json"

# The first agents are the seeds, which all agents have in `retry_join`.
SEEDS = 2

# Seconds for a command, a start or a stop.
TIMEOUT = 60


class Agent:
    """A host, whose address and files outlive each of its processes."""

    def __init__(self, index: int, program: Path, out: Path) -> None:
        self.name, self.program, self.dir = f"n{index}", program, out / f"n{index}"
        self.process: subprocess.Popen[bytes] | None = None
        self.dir.mkdir()
        for file in ("job", "deploy", "log"):
            (self.dir / file).touch()
        add_host(self.name, f"10.0.0.{index + 1}/24", "side0")

    def move_to(self, side: int) -> None:
        ip(f"link set {self.name} master side{side}")

    def start(self, leaves: bool) -> None:
        """Starts the agent. Unless it `leaves`, SIGTERM stops it without a leave."""
        config = json.loads(PACKAGED.read_text().replace("/var/lib/serf", str(self.dir)))
        config |= {
            "node_name": self.name,
            "rpc_addr": f"/run/{self.name}.sock",
            "retry_join": [f"10.0.0.{n + 1}" for n in range(SEEDS)],
            "leave_on_terminate": leaves,
            "event_handlers": [
                f"user:{name}=echo $SERF_USER_LTIME $(cat) >>{self.dir / name}" for name in ("job", "deploy")
            ],
        }
        (self.dir / "agent.json").write_text(json.dumps(config, indent=2))
        command = [*inside(self.name), str(self.program), "agent"]
        command += [f"-config-file={self.dir / 'agent.json'}"]
        with (self.dir / "log").open("a") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        wait(f"the start of {self.name}", lambda: self.ask("info"), TIMEOUT, pause=0.4)

    def signal(self, number: signal.Signals) -> None:
        assert self.process, "the agent runs"
        self.process.send_signal(number)

    def wait_for_exit(self) -> None:
        assert self.process, "the agent runs"
        status = self.process.wait(TIMEOUT)
        self.process = None
        if status not in (0, 1, -signal.SIGKILL):
            raise Failure(f"{self.name} ended with status {status}")

    def ask(self, command: str, *arguments: str) -> str | None:
        """Runs a command against the agent. Returns its output, or `None` if it failed."""
        if self.process and self.process.poll() is not None:
            raise Failure(f"{self.name} ended by itself with status {self.process.returncode}")
        line = [str(self.program), command, f"-rpc-addr=/run/{self.name}.sock", *arguments]
        result = subprocess.run(line, capture_output=True, text=True, timeout=TIMEOUT, check=False)
        return result.stdout if result.returncode == 0 else None

    def alive(self) -> set[str]:
        return {line.split()[0] for line in (self.ask("members", "-status=alive") or "").splitlines() if line}

    def keys(self) -> dict[str, str]:
        return dict(json.loads(self.ask("state", "-export") or "{}"))

    def handled(self, name: str) -> list[tuple[int, int]]:
        """Returns the Lamport time and the number of each event that a handler has run, in order."""
        lines = re.findall(r"^(\d+) (\d+)$", (self.dir / name).read_text(), re.MULTILINE)
        return [(int(ltime), int(number)) for ltime, number in lines]

    def log(self) -> str:
        return (self.dir / "log").read_text(errors="replace")

    def losses(self) -> list[range]:
        """Returns the Lamport times of the events that the log reports as lost."""
        missed = re.findall(r"Missed .*user events.*? (\d+) to (\d+)", self.log())
        return [range(int(first), int(last) + 1) for first, last in missed]

    def interruptions(self, name: str) -> int:
        """Returns how many runs of a handler the log reports as interrupted."""
        return self.log().count(f"was interrupted on 'user-event: {name}'")
