"""Does with gRPC for Python what applications do, and names the first step that fails."""

import argparse
import queue
import sys

import grpc

pb = grpc.protos("etcdserverpb.proto")
services = grpc.services("services.proto")

PREFIX = b"clients/python/"
# Every endpoint gets its share of the calls.
CONFIG = '{"loadBalancingConfig": [{"round_robin": {}}]}'
# Fits into etcd's default limit of a request.
LARGE = b"large " * ((1 << 20) // 6)
TIMEOUT = 60


def connect(endpoints, ca, compressed):
    """Opens a channel to URLs: one of a unix socket, or any number with IPv4 addresses."""
    target = endpoints
    if not endpoints.startswith("unix:"):
        target = "ipv4:" + ",".join(url.split("//")[1] for url in endpoints.split(","))
    compression = grpc.Compression.Gzip if compressed else grpc.Compression.NoCompression
    options = [("grpc.max_receive_message_length", -1), ("grpc.service_config", CONFIG)]
    if ca is None:
        return grpc.insecure_channel(target, options, compression)
    # A list of addresses names no host that a certificate could hold.
    options.append(("grpc.ssl_target_name_override", "localhost"))
    with open(ca, "rb") as file:
        credentials = grpc.ssl_channel_credentials(file.read())
    return grpc.secure_channel(target, credentials, options, compression)


def expect(kv, key, value):
    got = kv.Range(pb.RangeRequest(key=PREFIX + key), timeout=TIMEOUT)
    assert [pair.value for pair in got.kvs] == [value], f"{key} is not what was put"


def put_and_get(channel):
    kv = services.KVStub(channel)
    kv.Put(pb.PutRequest(key=PREFIX + b"a", value=b"1"), timeout=TIMEOUT)
    expect(kv, b"a", b"1")


def transaction(channel):
    key = PREFIX + b"b"
    exists = pb.Compare(key=PREFIX + b"a", target="VERSION", result="GREATER", version=0)
    then = [
        pb.RequestOp(request_put=pb.PutRequest(key=key, value=b"2")),
        pb.RequestOp(request_range=pb.RangeRequest(key=key)),
    ]
    done = services.KVStub(channel).Txn(pb.TxnRequest(compare=[exists], success=then), timeout=TIMEOUT)
    assert done.succeeded and done.responses[1].response_range.count == 1, "did not see its own put"


def lease(channel):
    leases = services.LeaseStub(channel)
    granted = leases.LeaseGrant(pb.LeaseGrantRequest(TTL=60), timeout=TIMEOUT)
    request = pb.LeaseKeepAliveRequest(ID=granted.ID)
    kept = list(leases.LeaseKeepAlive(iter([request, request]), timeout=TIMEOUT))
    assert [answer.TTL for answer in kept] == [60, 60], "keep-alive was not answered"
    leases.LeaseRevoke(pb.LeaseRevokeRequest(ID=granted.ID), timeout=TIMEOUT)


def watch(channel):
    key = PREFIX + b"watched"
    put = services.KVStub(channel).Put(pb.PutRequest(key=key, value=b"4"), timeout=TIMEOUT)
    requests = queue.Queue()
    create = pb.WatchCreateRequest(key=key, start_revision=put.header.revision)
    requests.put(pb.WatchRequest(create_request=create))
    call = services.WatchStub(channel).Watch(iter(requests.get, None), timeout=TIMEOUT)
    created = next(call)
    assert created.created, "the watch was not created"
    events = next(call).events
    assert [event.kv.value for event in events] == [b"4"], "the event is missing"
    requests.put(pb.WatchRequest(cancel_request=pb.WatchCancelRequest(watch_id=created.watch_id)))
    assert next(call).canceled, "the watch was not cancelled"
    call.cancel()


def watch_after_last_request(channel):
    """An iterator of one request ends the requests at once; the events still come."""
    kv, key = services.KVStub(channel), PREFIX + b"followed"
    revision = kv.Put(pb.PutRequest(key=key, value=b"5"), timeout=TIMEOUT).header.revision
    create = pb.WatchCreateRequest(key=key, start_revision=revision)
    call = services.WatchStub(channel).Watch(iter([pb.WatchRequest(create_request=create)]), timeout=TIMEOUT)
    assert next(call).created, "the watch was not created"
    for value in b"5", b"6":
        assert [event.kv.value for event in next(call).events] == [value], "the event is missing"
        kv.Put(pb.PutRequest(key=key, value=b"6"), timeout=TIMEOUT)
    call.cancel()


def large(channel):
    kv = services.KVStub(channel)
    kv.Put(pb.PutRequest(key=PREFIX + b"large", value=LARGE), timeout=TIMEOUT)
    expect(kv, b"large", LARGE)


def status(channel):
    services.MaintenanceStub(channel).Status(pb.StatusRequest(), timeout=TIMEOUT)
    services.ClusterStub(channel).MemberList(pb.MemberListRequest(), timeout=TIMEOUT)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--endpoints", default="http://127.0.0.1:2379", help="URLs, separated by commas")
    parser.add_argument("--cacert")
    parser.add_argument("--compressed", action="store_true")
    arguments = parser.parse_args()
    with connect(arguments.endpoints, arguments.cacert, arguments.compressed) as channel:
        for step in put_and_get, transaction, lease, watch, watch_after_last_request, large, status:
            try:
                step(channel)
            except (grpc.RpcError, AssertionError) as error:
                text = error.details() if isinstance(error, grpc.RpcError) else error
                print("FAILED", f"{step.__name__}: {text}")
                sys.exit(1)
    print("ok")


if __name__ == "__main__":
    main()
