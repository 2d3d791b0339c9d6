"""A distributed lock over the HTTP API, with only Python's standard library.

    python3 http_lock.py NAME URL... [--tls DIRECTORY]

The program acquires the lock NAME, makes one fenced write, and releases the lock. To use the lock
in your own program, import Cluster and Lock.
"""

import argparse
import http.client
import json
import os
import queue
import socket
import ssl
import threading
import time
import urllib.parse
import uuid


class ApiError(Exception):
    """An error response that a retry cannot fix. `code` is its error code."""

    def __init__(self, problem):
        super().__init__(f"{problem['code']}: {problem['detail']}")
        self.code = problem["code"]


def now():
    """Seconds on a monotonic clock. On Linux, it also counts while the host is suspended."""
    if hasattr(time, "CLOCK_BOOTTIME"):
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    return time.monotonic()


class Attempt:
    """One request to one node. `is_final` becomes true unless a retry could do better."""

    def __init__(self, node, connection):
        self.node, self.connection, self.sent = node, connection, now()
        self.is_final, self.failure = False, "no response"
        self.response = self.text = self.error = None

    def run(self, request, outcomes):
        """Sends the request, and puts this attempt into the queue `outcomes` after it has ended."""
        try:
            self.connection.request(*request)
            self.response = self.connection.getresponse()
            self.text = self.response.read()
            self.is_final = self.response.status not in (408, 429, 502, 503, 504)
            self.failure = self.text.decode(errors="replace").strip()
        except ssl.SSLCertVerificationError as error:
            self.is_final, self.error = True, error
        except (OSError, http.client.HTTPException) as error:
            self.failure = repr(error)
        except Exception as error:  # The caller's thread raises it.
            self.is_final, self.error = True, error
        finally:
            self.connection.close()
            outcomes.put(self)

    def result(self):
        """Returns the JSON response of a final attempt, or raises its error."""
        if self.error is not None:
            raise self.error
        if self.response.status < 400:
            return json.loads(self.text)
        if "json" in self.response.getheader("Content-Type", ""):
            raise ApiError(json.loads(self.text))
        raise ApiError({"code": "proxy_error", "detail": self.response.reason})


class Cluster:
    """Sends requests to any node. `tls` is a directory that `raft tls client` has created."""

    def __init__(self, urls, tls=None):
        self.urls = [urllib.parse.urlsplit(url) for url in urls]
        self.preferred = 0
        self.context = None
        if tls is not None:
            if any(url.scheme != "https" for url in self.urls):
                raise ValueError("With TLS, every URL must start with https://")
            self.context = ssl.create_default_context(cafile=f"{tls}/ca.crt")
            self.context.load_cert_chain(f"{tls}/client.crt", f"{tls}/client.key")

    def send(self, method, path, body=None, **limits):
        """Returns the JSON response. `limits` are those of `send_timed`."""
        return self.send_timed(method, path, body, **limits)[0]

    def send_timed(self, method, path, body=None, timeout=6, retry_for=30, keep_open=0):
        """Returns the first JSON response, and the time at which its attempt was sent.

        Tries the next node after `timeout` seconds. The earlier attempt stays open, for at least
        `keep_open` seconds in total, and its response still counts.
        """
        headers = {"Idempotency-Key": str(uuid.uuid4())}  # All attempts are applied once.
        # A disconnect gives up the queue position of a lock request. An attempt therefore stays
        # open until the other nodes have received the request.
        keep_open = max(keep_open, timeout * (len(self.urls) + 1))
        deadline, at, outcomes = now() + retry_for, self.preferred, queue.SimpleQueue()
        while True:
            attempt = Attempt(at, self._connection(self.urls[at], keep_open))
            request = (method, path, body, headers)
            threading.Thread(target=attempt.run, args=(request, outcomes), daemon=True).start()
            retry_at = now() + timeout
            while (remaining := retry_at - now()) > 0:
                try:
                    finished = outcomes.get(timeout=remaining)
                except queue.Empty:
                    break
                if finished.is_final:
                    self.preferred = finished.node
                    return finished.result(), finished.sent
                if finished is attempt:
                    retry_at = now() + 0.1
            if now() >= deadline:
                raise TimeoutError(f"{method} {path}: the outcome is unknown: {attempt.failure}")
            at = (at + 1) % len(self.urls)

    def _connection(self, url, timeout):
        if url.scheme == "https":
            return http.client.HTTPSConnection(url.netloc, timeout=timeout, context=self.context)
        return http.client.HTTPConnection(url.netloc, timeout=timeout)


class Lock:
    """Holds a lock in a `with` block. `ttl` and `wait` are in seconds.

    Raises TimeoutError if the lock is not acquired within `wait`.
    Check `held()` before each step of your work, and fence each write with `token`.
    """

    def __init__(self, cluster, name, ttl=10, wait=3600):
        self.cluster, self.name, self.ttl, self.wait = cluster, name, ttl, wait
        self.lease = self.key = self.token = None

    def __enter__(self):
        # Each acquisition has its own lease. Revoking it also cancels any delayed request.
        self.lease = self.cluster.send("POST", f"/v1/leases?ttl={round(self.ttl * 1000)}ms")["id"]
        self._ended = threading.Event()
        self._valid_until = 0
        self._start(self._keep_alive)
        try:
            entry = self._acquire()
            self.key, self.token = entry["key"], entry["token"]
            self._start(self._watch_for_break)
            # After a long wait, the last renewal may be too old to start work.
            if not self.held():
                self._renew(retry_for=30)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self._ended.set()
        self.key = self.token = None
        try:
            self.cluster.send("DELETE", f"/v1/leases/{self.lease}", timeout=self.ttl / 4)
        except TimeoutError:
            pass  # The lease expires by itself.

    def held(self):
        """True if no other client can acquire the lock for another third of the TTL.

        `raft lock break` overrides this guarantee, and allows only a few seconds to stop.
        """
        return not self._ended.is_set() and now() < self._valid_until - self.ttl / 3

    def put(self, key, value):
        """Writes a key only if this lock is still held. Returns False otherwise."""
        return self._transact([], [{"put": key, "value": value}])

    def _transact(self, compare, then, **options):
        is_held = {"key": self.key, "createRevision": self.token}
        body = json.dumps({"compare": [is_held, *compare], "then": then})
        return self.cluster.send("POST", "/v1/txn", body, **options)["succeeded"]

    def _acquire(self):
        path = f"/v1/locks/{urllib.parse.quote(self.name, safe='')}?lease={self.lease}"
        holder = f"process {os.getpid()} on {socket.gethostname()}".encode()
        path += f"&wait={round(self.wait * 1000)}ms"
        try:
            # A node that hangs looks like a long wait, so the request moves on after each TTL.
            return self.cluster.send("POST", path, holder, timeout=self.ttl, retry_for=self.wait)
        except ApiError as error:
            if error.code == "lock_not_acquired":
                raise TimeoutError(str(error)) from None
            raise

    def _start(self, loop):
        threading.Thread(target=loop, args=(self._ended,), daemon=True).start()

    def _renew(self, retry_for):
        lease = self.lease
        limits = {"timeout": self.ttl / 8, "retry_for": retry_for, "keep_open": self.ttl * 2 / 3}
        _, sent = self.cluster.send_timed("POST", f"/v1/leases/{lease}", **limits)
        if lease == self.lease:  # This object may have been used for another acquisition since.
            # The TTL counts from before the request, and not from the response.
            self._valid_until = max(self._valid_until, sent + self.ttl)

    def _keep_alive(self, ended):
        while not ended.is_set():
            due_in = self._valid_until - self.ttl * 3 / 4 - now()
            if due_in > 0:
                # Unlike `now`, a wait does not count the time while the host is suspended.
                ended.wait(min(1, due_in))
                continue
            try:
                self._renew(retry_for=self.ttl / 2)
            except TimeoutError:
                pass  # A lease does not expire while the cluster has no leader.
            except ApiError:
                ended.set()

    def _watch_for_break(self, ended):
        # `raft lock break` creates this key, and revokes the lease 5 seconds later.
        not_broken = {"key": f"{self.key}/break", "exists": False}
        interval = min(1, self.ttl / 8)
        limits = {"timeout": interval, "retry_for": self.ttl / 2, "keep_open": self.ttl * 2 / 3}
        while not ended.wait(interval):
            try:
                if not self._transact([not_broken], [], **limits):
                    ended.set()
            except TimeoutError:
                pass
            except ApiError:
                ended.set()


def main():
    parser = argparse.ArgumentParser(description="Makes one fenced write under a lock.")
    parser.add_argument("name", help="the name of the lock")
    parser.add_argument("urls", nargs="+", help="the HTTP API of each node")
    parser.add_argument("--tls", help="a directory with ca.crt, client.crt and client.key")
    args = parser.parse_args()
    with Lock(Cluster(args.urls, args.tls), args.name) as lock:
        print("acquired with token", lock.token)
        if not (lock.held() and lock.put(f"{args.name}/result", "written by Python")):
            raise SystemExit("the lock was lost")
        print("written")


if __name__ == "__main__":
    main()
