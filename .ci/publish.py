#!/usr/bin/env python3
"""Tests `packaging/crates publish` on a small workspace, against a rate-limited registry on loopback."""

import hashlib
import json
import os
import shutil
import subprocess
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, ClassVar

# Each depends on the one before, so the order of publication is not alphabetical.
CRATES = {"core": "serf-core", **{f"lib-{n}": f"lib-{n}" for n in range(5, 0, -1)}, "agent": "serf"}
TOO_MANY = "You have published too many new crates in a short period of time. Please try again later."


class Registry(BaseHTTPRequestHandler):
    """A sparse index that accepts five crates, and then answers with `refusals` in turn."""

    index: ClassVar[dict[str, dict[str, Any]]] = {}
    files: ClassVar[dict[str, bytes]] = {}
    refusals: ClassVar[list[int]] = [429, 429, 200, 500, 429, 200]

    def answer(self, status: int, body: object) -> None:
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def do_GET(self) -> None:
        name, url = self.path.rsplit("/", 1)[1], f"http://{self.headers['Host']}"
        if name == "config.json":
            self.answer(200, {"dl": url + "/files/{crate}", "api": url})
        else:
            found = (self.files if self.path.startswith("/files/") else self.index).get(name)
            self.answer(200 if found else 404, found)

    def do_PUT(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        end = 4 + int.from_bytes(body[:4], "little")
        crate, file = json.loads(body[4:end]), body[end + 4 :]
        status = self.refusals.pop(0) if len(self.index) >= 5 else 200
        if status != 200:
            return self.answer(status, {"errors": [{"detail": TOO_MANY if status == 429 else "out of order"}]})
        assert crate["name"] not in self.index and all(it["name"] in self.index for it in crate["deps"])
        checksum = hashlib.sha256(file).hexdigest()
        self.files[crate["name"]] = file
        self.index[crate["name"]] = {"name": crate["name"], "vers": "0.1.0", "deps": [], "features": {}, "cksum": checksum}
        return self.answer(200, {})

    def log_message(self, format: str, *args: object) -> None:
        pass


def create_workspace(root: Path) -> None:
    manifest = f'[workspace]\nresolver = "3"\nmembers = {json.dumps(list(CRATES))}\n[workspace.dependencies]\n'
    dependency = ""
    for folder, name in CRATES.items():
        (root / folder / "src").mkdir(parents=True)
        (root / folder / "src/lib.rs").touch()
        package = f'[package]\nname = "{name}"\nversion = "0.1.0"\nedition = "2024"\n'
        (root / folder / "Cargo.toml").write_text(f"{package}[dependencies]\n{dependency}")
        manifest += f'{name} = {{ path = "{folder}", version = "0.1.0", registry = "mock" }}\n'
        dependency = f"{name}.workspace = true\n"
    (root / "Cargo.toml").write_text(manifest)
    (root / "Cargo.lock").write_text("version = 4\n")
    (root / ".gitignore").write_text("/target\n")
    (root / "packaging").mkdir()
    shutil.copy(Path(__file__).parent.parent / "packaging/crates", root / "packaging")
    subprocess.check_call(["git", "init", "-q", root])


def main() -> None:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Registry)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with tempfile.TemporaryDirectory() as temporary:
        root = Path(temporary, "workspace")
        create_workspace(root)
        # A home without credentials, so that no other registry can be written to.
        environment = {name: value for name, value in os.environ.items() if not name.startswith("CARGO_")} | {
            "CARGO_HOME": f"{temporary}/cargo",
            "CARGO_REGISTRIES_MOCK_INDEX": f"sparse+http://127.0.0.1:{server.server_port}/",
            "CARGO_REGISTRIES_MOCK_TOKEN": "mock",
            "CARGO_HTTP_PROXY": "",
            "PUBLISH_PAUSE": "0",
        }
        command = [f"{root}/packaging/crates", "publish", "--registry", "mock"]
        # The first run outlasts the limit and meets an outage, the second resumes, and the third has nothing to do.
        for succeeds, published in [(False, 6), (True, 7), (True, 7)]:
            run = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=300, check=False)
            assert (run.returncode == 0, len(Registry.index)) == (succeeds, published), run.stdout + run.stderr
    assert list(Registry.index) == ["serf-protocol", "lib-5", "lib-4", "lib-3", "lib-2", "lib-1", "serf-agent"]
    print("publishing waits for the rate limit, and resumes after a failure")


if __name__ == "__main__":
    main()
