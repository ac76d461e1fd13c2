"""kvd, kvutl and kvctl against an object store on loopback, in a network of the test's own.

`store`: the rules and faults of real stores. `network`: CA certificates, proxies and host names. `credentials`: those that
expire, from a file, from STS and from a container's agent."""
import base64
import contextlib
import itertools
import json
import os
import select
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.certificates import Authority, run
from lib.cluster import Cluster, wait_until
from lib.s3_server import LoopbackServer, Response, S3Server, document, element, error, fields

WAIT = 90


@contextlib.contextmanager
def variables(**values):
    os.environ.update(values)
    try:
        yield
    finally:
        for name in values:
            del os.environ[name]


@contextlib.contextmanager
def switches(store, **values):
    before = {name: getattr(store, name) for name in values}
    vars(store).update(values)
    try:
        yield
    finally:
        vars(store).update(before)


def write_file(path, text):
    with open(path + ".next", "w") as file:
        file.write(text)
    os.replace(path + ".next", path)


def first(count, matches, response):
    """An `intercept` that gives `response` to the first `count` requests that match."""
    numbers = itertools.count()
    return lambda request: response if matches(request) and next(numbers) < count else None


def put(member, key, value=b"v"):
    body = json.dumps({"key": base64.b64encode(key.encode()).decode(), "value": base64.b64encode(value).decode()})
    with urllib.request.urlopen(member.client_url + "/v3/kv/put", body.encode(), timeout=WAIT) as response:
        return int(json.load(response)["header"]["revision"])


def metric(member, name):
    with urllib.request.urlopen(member.client_url + "/metrics", timeout=WAIT) as page:
        return next(float(line.split()[1]) for line in page.read().decode().splitlines() if line.startswith(name + " "))


def archive_a_write(member):
    put(member, f"at {time.time()}")
    start = time.monotonic()
    # The clock is read first: a slow response must not make the age look smaller than the time since the write.
    wait_until("the write is in the archive",
               lambda: time.monotonic() - start > metric(member, "kvd_backup_newest_restorable_age_seconds"), WAIT)


class Programs:
    def __init__(self, args, directory):
        self.args, self.directory = args, directory

    def path(self, name):
        return os.path.join(self.directory, name)

    def run(self, program, *words):
        return run([os.path.join(self.args.bin_dir, program), *words], dict(os.environ), WAIT)

    def cluster(self, url, *flags):
        return Cluster(self.args.implementation, 1, ["--backup-to", url, "--backup-sync-interval", "1s", *flags])

    def fill(self, url, writes):
        """Makes an archive with a segment for each write, and returns the member's HashKV."""
        with self.cluster(url) as cluster:
            for _ in range(writes):
                archive_a_write(cluster.members[0])
            found = cluster.members[0].hash_kv()["hash"]
            cluster.members[0].stop()
            return found

    def restored_hash(self, url, *flags):
        data = self.path("restored")
        shutil.rmtree(data, ignore_errors=True)
        done = self.run("kvutl", "restore", "--from", url, "--data-dir", data, "--bump-revision=0", *flags)
        assert done.returncode == 0, done.stderr
        return json.loads(self.run("kvutl", "hashkv", data, "-w", "json").stdout)["hash"]

    def restore_fails(self, url, *texts):
        done = self.run("kvutl", "restore", "--from", url, "--data-dir", self.path("refused"))
        assert done.returncode == 1 and all(text in done.stderr for text in texts), (texts, done.returncode, done.stderr)
        assert not os.path.exists(self.path("refused"))
        return done.stderr

    def lists(self, url):
        done = self.run("kvctl", "backup", "list", "--from", url, "-w", "json")
        assert done.returncode == 0 and json.loads(done.stdout), done.stderr


def large_base(programs):
    """Encrypted, in a bucket with Object Lock that wants equal parts, while single requests fail."""
    write_file(programs.path("key"), os.urandom(32).hex())
    key = ["--backup-encryption-key-file", programs.path("key")]
    with S3Server() as store, Cluster(programs.args.implementation, 1) as cluster:
        member = cluster.members[0]
        for i in range(18):
            put(member, f"large{i}", os.urandom(1_000_000))
        member.stop()

        def completes(request):
            return request.method == "POST" and "uploadId" in request.query

        slow_down = first(3, lambda request: request.query.get("partNumber") == "2", error(503, "SlowDown"))
        late_error = first(1, completes, error(200, "InternalError"))
        lost = first(1, completes, True)
        store.object_lock = store.equal_parts = True
        store.intercept = lambda request: slow_down(request) or late_error(request)
        store.amend = lambda request, response: None if lost(request) else response
        member.extra_args = ["--backup-to", store.url + "&sse-kms-key-id=alias/kvd", "--backup-sync-interval", "1s", *key]
        member.start()
        member.wait_healthy()
        archive_a_write(member)
        assert metric(member, "kvd_backup_failures_total") == 0
        begun = [request for request in store.requests if request.method == "POST" and "uploads" in request.query]
        assert len(begun) == 1 and not store.uploads, [(request.method, request.target) for request in store.requests]
        for request in begun + [request for request in store.requests if request.method == "PUT" and not request.query]:
            assert request.headers["x-amz-server-side-encryption"] == "aws:kms"
            assert request.headers["x-amz-server-side-encryption-aws-kms-key-id"] == "alias/kvd"
        expected = member.hash_kv()["hash"]
        member.stop()
        assert programs.restored_hash(store.url, *key) == expected
        testing.step("a base in three equal parts passes Object Lock, 503, an error with status 200 and a lost response")

        def without_confirmation(request, response):
            if request.query:
                response.headers.pop("x-amz-server-side-encryption", None)
            return response

        store.objects.clear()
        store.intercept, store.amend = None, without_confirmation
        member.start()
        wait_until("a warning", lambda: "does not confirm the server-side encryption" in member.log(), WAIT)
        assert not store.keys("/base-") and metric(member, "kvd_backup_restorable") == 0
        wait_until("the problem", lambda: "cannot be restored" in cluster.kvctl("status", check=False).stdout, WAIT)
    testing.step("a base in parts is not stored unless the store confirms its encryption")


def housekeeping(programs):
    """Unfinished uploads on several pages, and deletions that are refused."""
    with S3Server() as store, programs.cluster(store.url) as cluster:
        member = cluster.members[0]
        archive_a_write(member)
        member.stop()
        timeline = store.keys("/base-")[0].rpartition("/")[0]
        store.uploads.update({f"left&{i}": (f"{timeline}/base-{i // 2}", {}) for i in range(5)}, other=("other/file", {}))
        old = f"kvd/20200101T{timeline.partition('T')[2]}/file"  # a timeline beyond the retention
        store.objects[old] = b""
        store.page_size, store.object_lock = 2, True
        member.extra_args = [*member.extra_args, "--backup-retention=2s"]  # otherwise it deletes nothing for ten minutes
        member.start()
        member.wait_healthy()

        def deletion_was_refused():
            archive_a_write(member)
            return any(request.method == "DELETE" and request.key == old for request in store.requests)

        wait_until("a deletion", deletion_was_refused, WAIT)
        archive_a_write(member)
        assert list(store.uploads) == ["other"], store.uploads
    testing.step("unfinished uploads on three pages are aborted; the archive goes on when deletions are refused")


def no_store(programs):
    page = Response(200, b"<html>welcome</html>")
    with LoopbackServer(lambda *_: page) as server, programs.cluster(f"s3://bucket?endpoint={server.endpoint}") as cluster:
        member = cluster.members[0]
        wait_until("a warning", lambda: "check the endpoint" in member.log(), WAIT)
        wait_until("a failure", lambda: metric(member, "kvd_backup_failures_total") > 0, WAIT)
        assert metric(member, "kvd_backup_written_bytes_total") == 0
    testing.step("a web server is not taken for a store")


def bad_lists(programs, store, url, expected):
    for cut in None, "no token", "silent":
        with switches(store, page_size=2, cut_lists=cut):
            assert programs.restored_hash(url) == expected, cut
    for cut, text in ("stuck", "repeats"), ("body", "cut off"):
        with switches(store, page_size=2, cut_lists=cut), variables(AWS_MAX_ATTEMPTS="2"):
            programs.restore_fails(url, text)
    testing.step("a list in pages gives the whole archive, or an error")


def outages(programs, store, url, expected):
    responses = [error(503, "SlowDown"), error(429, "TooManyRequests"), error(400, "RequestTimeout"),
                 Response(206, b"0123456789", cut_after=5)]
    store.intercept = lambda request: responses.pop() if "/base-" in request.key and responses else None
    assert programs.restored_hash(url) == expected and not responses
    store.intercept = None
    store.requests.clear()
    with switches(store, slow_down=True), variables(AWS_MAX_ATTEMPTS="3"):
        programs.restore_fails(url, "503 SlowDown", "3 attempts")
    assert len(store.requests) == 3
    testing.step("503, 429, RequestTimeout and a broken connection are retried, a limited number of times")


def redirects(programs, store, url, expected):
    with switches(store, region="eu-west-1"):
        assert programs.restored_hash(url) == expected

    def to(status, origin):
        return lambda handler, _: error(status, "Redirect", headers={"Location": origin() + handler.path})

    with LoopbackServer(to(307, lambda: store.endpoint)) as old:
        assert programs.restored_hash(url.replace(store.endpoint, old.endpoint)) == expected
    with LoopbackServer(to(307, lambda: circle.endpoint)) as circle:
        programs.restore_fails(url.replace(store.endpoint, circle.endpoint), "307", "Location: " + circle.endpoint)
    moved = error(301, "PermanentRedirect", headers={"x-amz-bucket-region": "eu-north-1"})
    with switches(store, intercept=lambda _: moved):
        programs.restore_fails(url, "the bucket is in the region eu-north-1")
    testing.step("another region and a redirect are followed; the error names those that cannot be")


def store_case(programs):
    with variables(AWS_ACCESS_KEY_ID="id", AWS_SECRET_ACCESS_KEY="secret"):
        with S3Server() as store:
            store.base_path = "/storage"
            url = f"s3://bucket/a%26b <c>?endpoint={store.endpoint}/storage"
            expected = programs.fill(url, 3)
            store.requests.clear()
            assert programs.restored_hash(url) == expected
            assert len(store.requests) > 4 and len({request.connection for request in store.requests}) == 1
            testing.step("an endpoint with a path, and a prefix with XML's special characters; a restore needs one connection")
            bad_lists(programs, store, url, expected)
            outages(programs, store, url, expected)
            redirects(programs, store, url, expected)
        no_store(programs)
        large_base(programs)
        housekeeping(programs)


class Proxy(LoopbackServer):
    """Passes everything on to the loopback port that a request names, if it has the password."""

    def __init__(self):
        super().__init__(self._serve)
        self.targets = []

    def _serve(self, handler, body):
        if handler.headers["Proxy-Authorization"] != "Basic " + base64.b64encode(b"user:p@ss").decode():
            return Response(407)
        tunnel = handler.command == "CONNECT"
        target = urllib.parse.urlsplit("//" + handler.path if tunnel else handler.path)
        self.targets.append(target.netloc)
        with socket.create_connection(("127.0.0.1", target.port)) as server:
            if tunnel:
                handler.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            else:
                head = "".join(f"{name}: {value}\r\n" for name, value in handler.headers.items())
                server.sendall(f"{handler.requestline}\r\n{head}\r\n".encode() + body)
            other = {server: handler.connection, handler.connection: server}
            while (ready := select.select(list(other), [], [], WAIT)[0]) and (data := ready[0].recv(65536)):
                other[ready[0]].sendall(data)
        return None


def system_cas(programs, authority, certificate, store):
    """The mounts are seen only by this test."""
    for folder in "/etc/ssl", "/etc/pki", "/usr/lib/ssl":
        if os.path.isdir(folder):
            subprocess.run(["mount", "-t", "tmpfs", "none", folder], check=True)
    programs.restore_fails(store.url, "unable to get local issuer certificate", "AWS_CA_BUNDLE")
    os.mkdir("/etc/ssl/certs")
    with open(authority.ca) as file:
        bundle = "# a comment\n-----BEGIN CERTIFICATE-----\ndamaged\n-----END CERTIFICATE-----\n" + file.read()
    for path in "/etc/ssl/certs/ca-certificates.crt", "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem", "/etc/ssl/certs/own.crt":
        write_file(path, bundle)
        programs.lists(store.url)
        os.remove(path)
    for name, value in ("SSL_CERT_FILE", authority.ca), ("SSL_CERT_DIR", "/missing:" + authority.directory):
        with variables(**{name: value}):
            programs.lists(store.url)
    with variables(AWS_CA_BUNDLE=programs.path("missing.pem")):
        programs.restore_fails(store.url, "AWS_CA_BUNDLE", "missing.pem")

    cluster = Cluster(programs.args.implementation, 1)
    secure = "https://127.0.0.1:2379"
    cluster.args = ["--listen-client-urls", f"{cluster.members[0].client_url},{secure}", "--cert-file", certificate[0],
                    "--key-file", certificate[1]]
    with cluster, variables(SSL_CERT_FILE=authority.ca):
        done = programs.run("kvctl", "--endpoints", secure, "--dial-timeout=30s", "--command-timeout=30s", "put", "a", "1")
        assert done.returncode == 0, done.stderr
    testing.step("the system's CAs are found in the places of several distributions, also by kvctl's gRPC client")


def proxies(programs, secure, plain):
    with Proxy() as proxy:
        address = f"http://user:p%40ss@127.0.0.1:{proxy.port}"
        for store, name in (secure, "HTTPS_PROXY"), (plain, "http_proxy"):
            url = store.url.replace("127.0.0.1", "store.test")
            with variables(**{name: address}):
                programs.lists(url)
                assert proxy.targets == [f"store.test:{store.port}"], proxy.targets
                proxy.targets.clear()
                with variables(NO_PROXY="other.test,.test"):
                    programs.lists(url)
                assert not proxy.targets
            with variables(**{name: address.replace("p%40ss", "hidden")}):
                assert "hidden" not in programs.restore_fails(url, "407")
    testing.step("HTTPS_PROXY, HTTP_PROXY and NO_PROXY")


def network_case(programs):
    write_file(programs.path("hosts"), "127.0.0.1 localhost store.test bucket.store.test\n")
    subprocess.run(["mount", "--bind", programs.path("hosts"), "/etc/hosts"], check=True)
    authority = Authority(programs.directory)
    certificate = authority.issue("store", hosts="IP:127.0.0.1,DNS:store.test,DNS:bucket.store.test")
    with S3Server(certificate=certificate) as store, S3Server() as plain, variables(**store.environment):
        plain.objects = store.objects
        with variables(AWS_CA_BUNDLE=authority.ca):
            expected = programs.fill(store.url.replace("127.0.0.1", "store.test") + "&addressing=virtual", 1)
            assert {request.headers["Host"] for request in store.requests} == {f"bucket.store.test:{store.port}"}
            assert programs.restored_hash(store.url) == expected
            testing.step("AWS_CA_BUNDLE; the bucket in the host's name")
            downgrade = error(307, "Redirect", headers={"Location": plain.endpoint + "/bucket"})
            with switches(store, intercept=lambda _: downgrade):
                programs.restore_fails(store.url, "307")
            assert not plain.requests, "a redirect has led from https to http"
            with variables(AWS_ENDPOINT_URL=plain.endpoint):
                programs.lists("s3://bucket/kvd")
            assert plain.requests
            proxies(programs, store, plain)
        system_cas(programs, authority, certificate, store)


class Issuer:
    """Makes credentials that `store` accepts until `revoke`."""

    def __init__(self, store):
        self.store, self.numbers = store, itertools.count()
        self.seconds = 3600

    def issue(self):
        number = next(self.numbers)
        key_id, secret, token = f"id{number}", f"secret/{number}", f"token+{number}="
        with self.store.lock:
            self.store.credentials[key_id] = (secret, token)
        return key_id, secret, token, time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + self.seconds))

    def revoke(self):
        with self.store.lock:
            self.store.credentials = {key_id: (secret, "expired") for key_id, (secret, _) in self.store.credentials.items()}


def survives_expiry(programs, issuer, rotate):
    """`rotate()` changes the files as the environment of a real program would."""
    store = issuer.store
    store.empty()

    def expire():
        with store.lock:
            issuer.revoke()
            rotate()

    rotate()
    with programs.cluster(store.url) as cluster:
        member = cluster.members[0]
        archive_a_write(member)
        expire()
        archive_a_write(member)
        assert metric(member, "kvd_backup_failures_total") == 0
        expected = member.hash_kv()["hash"]
        member.stop()
        assert "secret/" not in member.log() and "token+" not in member.log()
    due = first(1, lambda request: "/base-" in request.key, True)
    with switches(store, intercept=lambda request: due(request) and expire()):
        assert programs.restored_hash(store.url) == expected


def shared_file(programs, issuer):
    os.mkdir(programs.path(".aws"))

    def rotate():
        key_id, secret, token, _ = issuer.issue()
        write_file(programs.path(".aws/credentials"),
                   "[default]\naws_access_key_id = other\naws_secret_access_key = other\n\n[backup]\n"
                   f"aws_access_key_id = {key_id}\naws_secret_access_key = {secret}\naws_session_token = {token}\n")

    with variables(AWS_PROFILE="backup"):
        survives_expiry(programs, issuer, rotate)
    programs.restore_fails(issuer.store.url, "InvalidAccessKeyId")
    shutil.rmtree(programs.path(".aws"))
    programs.restore_fails(issuer.store.url, "no credentials")
    testing.step("a profile in the shared credentials file is renewed in kvd and in kvutl")


class Token:
    """A file whose content changes; only the newest one is valid."""

    def __init__(self, path):
        self.path, self.value = path, None

    def rotate(self):
        self.value = os.urandom(8).hex() + "+/="
        write_file(self.path, self.value + "\n")


def web_identity(programs, issuer):
    token = Token(programs.path("identity"))
    role = "arn:aws:iam::123456789012:role/kvd"
    outage = [Response(503)]

    def sts(_, body):
        form = dict(urllib.parse.parse_qsl(body.decode()))
        if outage:
            return outage.pop()
        if (form["Action"], form["RoleArn"], form["WebIdentityToken"]) != ("AssumeRoleWithWebIdentity", role, token.value):
            return Response(403, element("ErrorResponse", element("Error", fields(Code="AccessDenied"))).encode())
        key_id, secret, session, expiration = issuer.issue()
        found = fields(AccessKeyId=key_id, SecretAccessKey=secret, SessionToken=session, Expiration=expiration)
        return document("AssumeRoleWithWebIdentityResponse",
                        element("AssumeRoleWithWebIdentityResult", element("Credentials", found)))

    with LoopbackServer(sts) as server, variables(AWS_ENDPOINT_URL_STS=server.endpoint, AWS_ROLE_ARN=role,
                                                  AWS_WEB_IDENTITY_TOKEN_FILE=token.path):
        survives_expiry(programs, issuer, token.rotate)
        write_file(token.path, "wrong")
        programs.restore_fails(issuer.store.url, "web identity", "403 AccessDenied")
    testing.step("credentials of a web identity are renewed, with a rotated token")


def container(programs, issuer):
    token = Token(programs.path("authorization"))
    fetches = []

    def agent(handler, _):
        if handler.path != "/credentials?id=1" or handler.headers["Authorization"] != token.value:
            return Response(401, b'{"code": "Unauthorized", "message": "wrong token"}')
        fetches.append(issuer.issue())
        return Response(200, json.dumps(dict(zip(("AccessKeyId", "SecretAccessKey", "Token", "Expiration"), fetches[-1],
                                                 strict=True))).encode())

    with LoopbackServer(agent) as server, variables(AWS_CONTAINER_CREDENTIALS_FULL_URI=server.endpoint + "/credentials?id=1"):
        with variables(AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=token.path, AWS_CONTAINER_AUTHORIZATION_TOKEN="not this one"):
            survives_expiry(programs, issuer, token.rotate)
        programs.restore_fails(issuer.store.url, "container credentials", "401 Unauthorized: wrong token")
        issuer.seconds = 3
        fetches.clear()
        issuer.store.objects.clear()
        with variables(AWS_CONTAINER_AUTHORIZATION_TOKEN=token.value), programs.cluster(issuer.store.url):
            wait_until("a renewal that no refusal has caused", lambda: len(fetches) > 1, WAIT)
    testing.step("credentials of a container are renewed after a refusal, and before they expire")


def credentials_case(programs):
    with S3Server() as store:
        for source in shared_file, web_identity, container:
            source(programs, Issuer(store))


def main():
    cases = {"store": store_case, "network": network_case, "credentials": credentials_case}
    args = testing.arguments(__doc__, case=tuple(cases))
    testing.enter_own_network()
    for name in list(os.environ):
        if name.startswith(("AWS_", "SSL_CERT_", "GRPC_")) or name.lower().endswith("_proxy"):
            del os.environ[name]
    with tempfile.TemporaryDirectory(prefix="kvd-s3-") as directory:
        os.environ["HOME"] = directory
        cases[args.case](Programs(args, directory))


if __name__ == "__main__":
    main()
