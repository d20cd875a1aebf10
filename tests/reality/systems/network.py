"""The two servers that run inside the script: a receiver for spans, and a TCP relay that can add latency."""

import asyncio
import contextlib
import http.server
import threading
import time


class Collector(http.server.ThreadingHTTPServer):
    """Keeps what the exporters send to /INSTANCE/PATH, as (instance, "/PATH", body)."""

    def __init__(self, port):
        super().__init__(("127.0.0.1", port), Export)
        self.batches = []
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Export(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if "Transfer-Encoding" in self.headers:
            while chunk := self.rfile.read(int(self.rfile.readline(), 16) + 2)[:-2]:
                body += chunk
        _, instance, path = self.path.split("/", 2)
        self.server.batches.append((instance, f"/{path}", body))
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


class Relay:
    """Delays what the caller sends by `delay` seconds. It is in the path in every period, including the calm one."""

    def __init__(self, port, target):
        self.port, self.target, self.delay = port, target, 0
        threading.Thread(target=asyncio.run, args=[self.serve()], daemon=True).start()

    async def serve(self):
        server = await asyncio.start_server(self.connect, "127.0.0.1", self.port, backlog=1024)
        await server.serve_forever()

    async def connect(self, from_caller, to_caller):
        with contextlib.closing(to_caller), contextlib.suppress(OSError):
            from_callee, to_callee = await asyncio.open_connection("127.0.0.1", self.target)
            await asyncio.gather(copy(from_caller, to_callee, lambda: self.delay), copy(from_callee, to_caller))


async def copy(reader, writer, delay=lambda: 0):
    in_flight = asyncio.Queue()

    async def receive():
        with contextlib.suppress(OSError):
            while data := await reader.read(65536):
                in_flight.put_nowait((time.monotonic() + delay(), data))
        in_flight.put_nowait((time.monotonic() + delay(), b""))

    async def send():
        while True:
            due, data = await in_flight.get()
            if due > time.monotonic():
                await asyncio.sleep(due - time.monotonic())
            if not data or writer.is_closing():
                return writer.close()
            writer.write(data)

    await asyncio.gather(receive(), send())
