"""A client of the HTTP API with safe retries, a compare-and-set and a watch.

Usage: python3 http_client.py URL...

It needs only the standard library, and expects the key app/color to exist.
See docs/guides/http-api.md.
"""

import http.client, itertools, json, sys, time, urllib.error, urllib.request, uuid

nodes = itertools.cycle(sys.argv[1:])


def send(method, path, body=None, headers={}):
    """Returns the response. All attempts have the same key, so a write is applied once."""
    headers = {"Idempotency-Key": str(uuid.uuid4()), **headers}
    for _ in range(20):
        request = urllib.request.Request(next(nodes) + path, body, headers, method=method)
        try:
            return urllib.request.urlopen(request, timeout=30)
        except urllib.error.HTTPError as error:
            if error.code not in (429, 502, 503, 504):
                raise
        except (OSError, http.client.HTTPException):
            pass
        time.sleep(0.5)
    raise TimeoutError(f"{method} {path}: the outcome is unknown")


def update(key, change):
    """Compare-and-set: starts again if another client has written the key in between."""
    while True:
        with send("GET", f"/v1/kv/{key}") as old:
            value, etag = old.read(), old.headers["ETag"]
        try:
            return json.load(send("PUT", f"/v1/kv/{key}", change(value), {"If-Match": etag}))
        except urllib.error.HTTPError as error:
            if error.code != 412:
                raise


def watch(prefix, last_id):
    """Yields each change once, and reconnects if the stream ends."""
    while True:
        with send("GET", f"/v1/watch?prefix={prefix}", None, {"Last-Event-ID": last_id}) as stream:
            event = {}
            try:
                for line in stream:
                    if line != b"\n":
                        name, _, text = line.partition(b": ")
                        event[name] = text.strip()
                        continue
                    last_id = event.get(b"id", last_id)
                    if event.get(b"event") in (b"put", b"delete", b"expire"):
                        yield json.loads(event[b"data"])
                    event = {}
            except (OSError, http.client.HTTPException):
                pass
        time.sleep(0.5)


start = json.load(send("GET", "/v1/kv?prefix=app/"))["revision"]
update("app/color", lambda value: value.upper())
print("hits:", json.load(send("POST", "/v1/increment/app/hits"))["value"])
for change in itertools.islice(watch("app/", str(start)), 2):
    print(change["op"], change["key"], change["value"])
