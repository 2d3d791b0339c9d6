"""Tests the etcd API with Debian's python3-etcd3, python3-etcd3gw and python3-tooz.

Usage: /usr/bin/python3 scripts/etcd/python_clients.py HOST:PORT

The server must be empty. scripts/etcd/nodes.ts starts one. The exit code is 0 if all tests pass.
"""

import os
import sys
import threading
import time

import etcd3
from etcd3gw.client import Etcd3Client
from tooz import coordination

host, port = sys.argv[1].rsplit(":", 1)
grpc = etcd3.client(host=host, port=int(port), timeout=20)
gateway = Etcd3Client(host=host, port=int(port), api_path="/v3/", timeout=20)


def keys():
    grpc.put("keys/a", "1")
    value, meta = grpc.get("keys/a")
    assert value == b"1" and meta.version == 1
    assert grpc.put_if_not_exists("keys/b", "2") and not grpc.put_if_not_exists("keys/b", "3")
    assert [value for value, _ in grpc.get_prefix("keys/")] == [b"1", b"2"]
    assert grpc.replace("keys/a", "1", "3") and not grpc.replace("keys/a", "1", "4")
    assert grpc.delete("keys/b") and not grpc.delete("keys/b")


def transactions():
    grpc.put("transactions/a", "1")
    done, answers = grpc.transaction(
        compare=[grpc.transactions.value("transactions/a") == "1"],
        success=[
            grpc.transactions.put("transactions/b", "2"),
            grpc.transactions.get("transactions/a"),
        ],
        failure=[],
    )
    assert done and answers[1][0][0] == b"1"


def watches():
    events, cancel = grpc.watch_prefix("watches/")
    seen = []
    read = lambda: seen.extend(event for _, event in zip(range(2), events))
    reader = threading.Thread(target=read)
    reader.start()
    grpc.put("watches/a", "1")
    grpc.delete("watches/a")
    reader.join(20)
    cancel()
    assert [type(event).__name__ for event in seen] == ["PutEvent", "DeleteEvent"]


def leases():
    lease = grpc.lease(20)
    grpc.put("leases/a", "1", lease=lease)
    assert 0 < lease.remaining_ttl <= 20 and lease.keys == [b"leases/a"]
    next(iter(lease.refresh()))
    lease.revoke()
    assert grpc.get("leases/a")[0] is None


def cluster():
    assert grpc.status().leader.id and list(grpc.members) and list(grpc.list_alarms()) == []
    grpc.defragment()


def gateway_keys():
    assert gateway.create("gateway/a", "1") and not gateway.create("gateway/a", "2")
    assert gateway.replace("gateway/a", "1", "2") and gateway.get("gateway/a") == [b"2"]
    assert gateway.delete("gateway/a")


def gateway_locks():
    lock = gateway.lock(ttl=20)
    assert lock.acquire() and lock.is_acquired()
    lock.refresh()
    assert lock.release()


def groups():
    address = f"etcd3://{host}:{port}"
    one, two = (coordination.get_coordinator(address, name) for name in (b"1", b"2"))
    one.start(start_heart=True)
    two.start(start_heart=True)
    group = b"%d" % time.time_ns()
    one.create_group(group).get()
    one.join_group(group).get()
    two.join_group(group).get()
    assert len(one.get_members(group).get()) == 2
    lock = one.get_lock(group)
    assert lock.acquire() and not two.get_lock(group).acquire(blocking=False)
    lock.release()
    one.stop()
    two.stop()


failed = 0
for case in (keys, transactions, watches, leases, cluster, gateway_keys, gateway_locks, groups):
    try:
        case()
        print(f"{case.__name__}: passed", flush=True)
    except Exception as error:
        failed += 1
        print(f"{case.__name__}: {type(error).__name__}: {error}", flush=True)
# These clients leave threads running, which would block a normal exit.
os._exit(failed > 0)
