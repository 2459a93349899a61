"""A REST server for restic on the loopback interface, with a login and a delay."""

import base64
import json
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from kisscluster.backup.store.restic import Restic
from tests.cli.stores import PASSWORD, REPOSITORY


class Server(ThreadingHTTPServer):
    def __init__(self, etc: Path) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        files = filter(Path.is_file, REPOSITORY.rglob("*"))
        self.files = {f"/{file.relative_to(REPOSITORY)}": file.read_bytes() for file in files}
        self.login, self.delay = "", 0.0
        self.waiting: set[object] = set()
        self.at_once: list[int] = []  # at each request for data
        self.address = f"rest:http://127.0.0.1:{self.server_port}/"
        self.restic = Restic(self.address, "store", str(etc))

    def save(self, file: str, data: bytes) -> str:
        """Return the ID of the only snapshot."""
        command, variables = self.restic.call("--no-cache", "backup", "-q", "--stdin", "--stdin-filename", file)
        subprocess.run(command, env=variables, input=data, check=True)
        return next(name.removeprefix("/snapshots/") for name in self.files if name.startswith("/snapshots/"))


class Handler(BaseHTTPRequestHandler):
    server: Server

    def log_message(self, *_: object) -> None:
        pass

    def reply(self, code: int, data: bytes = b"") -> None:
        with suppress(ConnectionError):
            self.send_response(code)
            self.send_header("Content-Type", "application/vnd.x.restic.rest.v2")
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(b"" if self.command == "HEAD" else data)

    def do_POST(self) -> None:
        self.server.files[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        self.reply(200)

    def do_DELETE(self) -> None:
        del self.server.files[self.path]
        self.reply(200)

    def do_HEAD(self) -> None:
        self.do_GET()

    def do_GET(self) -> None:
        server, files = self.server, dict(self.server.files)
        login = base64.b64decode(self.headers.get("Authorization", "").removeprefix("Basic ")).decode()
        if server.login not in ("", login):
            self.reply(401)
        elif self.path.endswith("/"):
            found = [{"name": Path(one).name, "size": len(files[one])} for one in files if one.startswith(self.path)]
            self.reply(200, json.dumps(found).encode())
        elif self.path not in files:
            self.reply(404)
        else:
            if self.path.startswith("/data/"):
                server.waiting.add(self)
                server.at_once.append(len(server.waiting))
                time.sleep(server.delay)
                server.waiting.remove(self)
            first, _, last = self.headers.get("Range", "bytes=0-").removeprefix("bytes=").partition("-")
            self.reply(206 if last else 200, files[self.path][int(first) : int(last) + 1 if last else None])


@contextmanager
def serving(etc: Path) -> Iterator[Server]:
    (etc / "backup.password").write_text(PASSWORD)
    with Server(etc) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            yield server
        finally:
            server.shutdown()
