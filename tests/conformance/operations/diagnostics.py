"""What helps to find out why a member is slow: traces for an OpenTelemetry collector, and profiles for `go tool pprof`."""
import json
import os
import queue
import re
import socket
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from concurrent import futures

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import http2, metrics, suites, testing
from lib.cluster import Cluster, free_port, wait_until
from lib.python_packages import install

TRACE = "0af7651916cd43dd8448eb211c80319c"
PARENT = "b7ad6b7169203331"


def collector(spans, port=0, on_export=lambda context: 0):
    """The port of a collector that puts what it gets into `spans`, read with OpenTelemetry's own descriptions.
    `on_export` may fail the request, or return how many of its spans the collector rejects."""
    import grpc
    from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc

    class Service(trace_service_pb2_grpc.TraceServiceServicer):
        def Export(self, request, context):  # its name in the description
            rejected = on_export(context)
            for resource in request.resource_spans:
                attributes = {pair.key: pair.value.string_value for pair in resource.resource.attributes}
                for scope in resource.scope_spans:
                    for span in scope.spans:
                        spans.put((attributes, span))
            return trace_service_pb2.ExportTraceServiceResponse(partial_success={"rejected_spans": rejected})

    server = grpc.server(futures.ThreadPoolExecutor(2))
    trace_service_pb2_grpc.add_TraceServiceServicer_to_server(Service(), server)
    port = server.add_insecure_port(f"127.0.0.1:{port}")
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


def traced(args, port):
    return Cluster(args.implementation, 1, ["--enable-distributed-tracing", f"--distributed-tracing-address=127.0.0.1:{port}",
                                            "--distributed-tracing-sampling-rate=1000000"])


def make_spans(member, count):
    with http2.Connection(member.client_port) as client:
        for done in range(0, count, 512):
            for stream in [client.send("/etcdserverpb.Cluster/MemberList") for _ in range(min(512, count - done))]:
                client.finish(stream)


def spans_by_fate(member):
    with urllib.request.urlopen(member.client_url + "/metrics", timeout=30) as page:
        found = metrics.parse(page.read().decode())
    fates = {labels[0][1]: value for (_, labels), value in found["kvd_trace_spans_dropped_total"].samples.items()}
    fates.update(exported=found["kvd_trace_spans_exported_total"].value(), queued=found["kvd_trace_spans_queued"].value())
    return {fate: count for fate, count in fates.items() if count}


def delivery(args):
    import grpc
    spans, script, times = queue.Queue(), [], []

    def on_export(context):
        times.append(time.monotonic())
        step = script.pop(0) if script else 0
        if step == "throttle":
            retry_info = http2.message((1, b"type.googleapis.com/google.rpc.RetryInfo"),
                                       (2, http2.message((1, http2.message((1, 1), (2, 200_000_000))))))
            context.set_trailing_metadata([("grpc-status-details-bin", http2.message((1, 8), (3, retry_info)))])
            step = grpc.StatusCode.RESOURCE_EXHAUSTED
        return context.abort(step, "not now") if isinstance(step, grpc.StatusCode) else step

    server, port = collector(spans, on_export=on_export)
    with traced(args, port) as cluster:
        member = cluster.members[0]
        expected = {"exported": 0, "rejected": 0}
        # 512 spans are sent at once, in one request.
        for step, requests, pause, rejected in ((grpc.StatusCode.INVALID_ARGUMENT, 1, 0, 512),
                                                (grpc.StatusCode.RESOURCE_EXHAUSTED, 1, 0, 512),
                                                (7, 1, 0, 7), (grpc.StatusCode.UNAVAILABLE, 2, 0.5, 0), ("throttle", 2, 1.2, 0)):
            script[:], times[:] = [step], []
            make_spans(member, 512)
            wait_until("the request has ended", lambda: times and "queued" not in spans_by_fate(member), 30)
            expected = {"exported": expected["exported"] + 512 - rejected, "rejected": expected["rejected"] + rejected}
            assert len(times) == requests and times[-1] - times[0] >= pause, (step, times)
            assert spans_by_fate(member) == {fate: count for fate, count in expected.items() if count}, step
        assert "dropping spans of traces" in member.log()
        testing.step("exports are repeated only if OTLP allows it, and after the pause that the collector asks for")

        server.stop(None).wait()
        spans = queue.Queue()
        server, _ = collector(spans, port)
        make_spans(member, 5000)
        member.stop()
        assert spans.qsize() == 5000 and member.log().count("cannot send traces") == 1, spans.qsize()
    server.stop(None)
    testing.step("all spans arrive, also at a collector that has restarted, and at a stop")


def losses(args):
    port = free_port()
    # It accepts connections, and never responds.
    with socket.create_server(("127.0.0.1", port)), traced(args, port) as cluster:
        member = cluster.members[0]
        make_spans(member, 33_000)
        wait_until("all are counted", lambda: sum(spans_by_fate(member).values()) == 33_000, 30)
        assert spans_by_fate(member)["queue_full"] > 0
        wait_until("the log says it", lambda: "queue_full" in member.log(), 30)
        member.stop()
        assert re.search(r'"spans of traces were dropped".*"dropped": ?33000', member.log()), member.log_tail()
    testing.step("spans that a silent collector does not take are counted, and do not keep the member from stopping")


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
        pprof = suites.go(cluster.directory, "tool", "-n", "pprof")  # Go compiles it at its first use
        raw = subprocess.run([pprof, "-raw", "-symbolize=none", binary, path], capture_output=True, text=True, timeout=120)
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
    delivery(args)
    losses(args)


if __name__ == "__main__":
    main()
