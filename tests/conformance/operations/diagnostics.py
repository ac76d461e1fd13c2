"""What helps to find out why a member is slow: traces for an OpenTelemetry collector, and profiles for `go tool pprof`."""
import json
import os
import queue
import re
import subprocess
import sys
import threading
import urllib.error
import urllib.request
from concurrent import futures

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import releases, testing
from lib.cluster import Cluster, wait_until
from lib.python_packages import install

TRACE = "0af7651916cd43dd8448eb211c80319c"
PARENT = "b7ad6b7169203331"


def collector(spans):
    """The port of a collector that puts what it gets into `spans`, read with OpenTelemetry's own descriptions."""
    os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"  # members start while the collector runs
    import grpc
    from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc

    class Service(trace_service_pb2_grpc.TraceServiceServicer):
        def Export(self, request, context):  # its name in the description
            for resource in request.resource_spans:
                attributes = {pair.key: pair.value.string_value for pair in resource.resource.attributes}
                for scope in resource.scope_spans:
                    for span in scope.spans:
                        spans.put((attributes, span))
            return trace_service_pb2.ExportTraceServiceResponse()

    server = grpc.server(futures.ThreadPoolExecutor(2))
    trace_service_pb2_grpc.add_TraceServiceServicer_to_server(Service(), server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    return server, port


def post(url, path, body, headers=None):
    request = urllib.request.Request(f"{url}/v3/{path}", body.encode(), headers or {})
    with urllib.request.urlopen(request, timeout=30) as response:
        return response.read()


def traces(args):
    spans = queue.Queue()
    server, port = collector(spans)
    flags = ["--enable-distributed-tracing", f"--distributed-tracing-address=127.0.0.1:{port}",
             "--distributed-tracing-service-name=store", "--distributed-tracing-instance-id=one"]
    with Cluster(args.implementation, 1, flags) as cluster:
        url = cluster.members[0].client_url
        post(url, "kv/put", '{"key":"YQ=="}')
        post(url, "kv/range", '{"key":"YQ=="}', {"Grpc-Metadata-Traceparent": f"00-{TRACE}-{PARENT}-00"})
        post(url, "kv/range", '{"key":"YQ=="}', {"Grpc-Metadata-Traceparent": f"00-{TRACE}-{PARENT}-01"})
        attributes, span = spans.get(timeout=30)
        assert attributes == {"service.name": "store", "service.instance.id": "one"}, attributes
        assert (span.trace_id.hex(), span.parent_span_id.hex()) == (TRACE, PARENT), span
        assert span.name == "etcdserverpb.KV/Range" and span.kind == span.SPAN_KIND_SERVER, span
        assert len(span.span_id) == 8 and 0 < span.end_time_unix_nano - span.start_time_unix_nano < 30e9, span
        values = {pair.key: pair.value.string_value or pair.value.int_value for pair in span.attributes}
        assert values["rpc.method"] == "Range" and values["rpc.grpc.status_code"] == 0, values
        assert spans.empty(), "only what the client samples is sent"
        testing.step("a call belongs to the trace of its client")
    server.stop(None)
    with Cluster(args.implementation, 1, flags + ["--distributed-tracing-sampling-rate=1000000"]) as cluster:
        for _ in range(3000):
            post(cluster.members[0].client_url, "kv/put", '{"key":"YQ=="}')
        with open(cluster.members[0].log_path) as log:
            assert wait_until("the log says it", lambda: "cannot send traces to the collector" in log.read(), 30)
    testing.step("calls do not wait for a collector that is down")


def profile(args):
    with Cluster(args.implementation, 1, ["--enable-pprof"]) as cluster:
        url = cluster.members[0].client_url
        stop = threading.Event()

        # Most of the work is in the applier, so that the few samples of a busy machine show it. Each comparison visits
        # all keys.
        puts = [{"requestPut": {"key": f"a{i:03}"}} for i in range(128)]
        comparisons = 128 * [{"key": "AA==", "range_end": "AA==", "target": "VALUE", "result": "EQUAL", "value": ""}]
        post(url, "kv/txn", json.dumps({"success": puts}))

        def load():
            while not stop.is_set():
                post(url, "kv/txn", json.dumps({"compare": comparisons, "success": puts[:1]}))

        thread = threading.Thread(target=load)
        thread.start()
        try:
            with urllib.request.urlopen(f"{url}/debug/pprof/profile?seconds=3", timeout=30) as response:
                file = response.read()
        finally:
            stop.set()
            thread.join()
        path = os.path.join(cluster.directory, "profile")
        with open(path, "wb") as out:
            out.write(file)
        try:
            urllib.request.urlopen(f"{url}/debug/pprof/profile?seconds=x", timeout=30)
            raise AssertionError("an invalid time was accepted")
        except urllib.error.HTTPError as error:
            assert error.code == 400, error
        binary = os.path.join(args.bin_dir, "kvd")
        raw = subprocess.run([releases.go(), "tool", "pprof", "-raw", binary, path], capture_output=True, text=True,
                             timeout=120)
        # Go's reader of debug information names only some functions of a C++ program, depending on its layout.
        base = int(re.search(rb"([0-9a-f]+)-[0-9a-f]+ r..p 00000000 .*/kvd\n", file)[1], 16)
        addresses = [hex(int(found, 16) - base) for found in re.findall(r"^ *\d+: 0x(\w+) M=1\b", raw.stdout, re.M)]
        assert addresses, (raw.stdout[:3000], raw.stderr[:1000])
        names = subprocess.check_output(["addr2line", "-f", "-i", "-C", "-e", binary, *addresses], text=True, timeout=120)
        assert "ApplyEntries" in names, names[:3000]
    testing.step("a profile names the functions that are busy")


def main():
    args = testing.arguments(__doc__)
    profile(args)
    sys.path.insert(0, install(args, "grpcio==1.86.1", "opentelemetry-proto==1.46.2"))
    traces(args)


if __name__ == "__main__":
    main()
