"""gRPC core with its defaults, and JSON over HTTP, as a program for the drill.

They know nothing of etcd, so the login is done here. No call is repeated, except after its token was refused."""
import asyncio
import base64
import concurrent.futures
import json
import urllib.error
import urllib.request

import grpc
from etcd3 import etcdrpc as pb
from serve import serve

RENEWAL_SECONDS = 2
_threads = concurrent.futures.ThreadPoolExecutor(10_000)  # for urllib


def end_of(prefix):
    return prefix[:-1] + bytes([prefix[-1] + 1])


def metadata(token):
    return [("token", token)] if token else []


class Session:
    """A subclass has log_in, and send_update, send_watch and send_keep, which take the token first."""

    def __init__(self, user, password, timeout):
        self.user, self.password, self.timeout = user, password, timeout
        self.token = None
        self.is_closed = False

    async def with_token(self, send, *arguments):
        if self.user == "-":
            return await send(None, *arguments)
        if self.token:
            try:
                return await send(self.token, *arguments)
            except (grpc.RpcError, OSError) as error:
                if "invalid auth token" not in str(error):
                    raise
        self.token = await self.log_in()
        return await send(self.token, *arguments)

    async def update(self, key, revision, value):
        return await self.with_token(self.send_update, key, revision, value)

    async def watch(self, prefix, revision, report):
        await self.with_token(self.send_watch, prefix, revision, report)

    async def keep(self, lease):
        await self.with_token(self.send_keep, lease)

    async def close(self):
        self.is_closed = True


class Core(Session):
    def __init__(self, policy, endpoints, *login):
        super().__init__(*login)
        target = "ipv4:" + ",".join(endpoint.removeprefix("http://") for endpoint in endpoints)
        # Otherwise the sessions of this process would share their connections.
        self.channel = grpc.aio.insecure_channel(target, [("grpc.lb_policy_name", policy), ("grpc.use_local_subchannel_pool", 1)])

    async def log_in(self):
        request = pb.AuthenticateRequest(name=self.user, password=self.password)
        return (await pb.AuthStub(self.channel).Authenticate(request, timeout=self.timeout)).token

    async def send_update(self, token, key, revision, value):
        response = await pb.KVStub(self.channel).Txn(pb.TxnRequest(
            compare=[pb.Compare(key=key, target=pb.Compare.MOD, result=pb.Compare.EQUAL, mod_revision=revision)],
            success=[pb.RequestOp(request_put=pb.PutRequest(key=key, value=value))],
            failure=[pb.RequestOp(request_range=pb.RangeRequest(key=key))]), timeout=self.timeout, metadata=metadata(token))
        if response.succeeded:
            return response.header.revision, value
        return next(((kv.mod_revision, kv.value) for kv in response.responses[0].response_range.kvs), (0, b""))

    async def send_watch(self, token, prefix, revision, report):
        create = pb.WatchCreateRequest(key=prefix, range_end=end_of(prefix), start_revision=revision)
        stream = pb.WatchStub(self.channel).Watch(iter([pb.WatchRequest(create_request=create)]), metadata=metadata(token))
        async for response in stream:
            if response.canceled:
                stream.cancel()
                raise OSError(response.cancel_reason)
            for event in response.events:
                report(event.kv.mod_revision)

    async def send_keep(self, token, lease):
        async def renewals():
            while not self.is_closed:
                yield pb.LeaseKeepAliveRequest(ID=lease)
                await asyncio.sleep(RENEWAL_SECONDS)

        async for _ in pb.LeaseStub(self.channel).LeaseKeepAlive(renewals(), metadata=metadata(token)):
            pass

    async def list(self, prefix):
        return await self.with_token(self.send_list, prefix)

    async def send_list(self, token, prefix):
        request = pb.RangeRequest(key=prefix, range_end=end_of(prefix))
        return len((await pb.KVStub(self.channel).Range(request, timeout=10 * self.timeout, metadata=metadata(token))).kvs)

    async def burst(self, prefix, puts, cancels):
        await self.with_token(self.send_burst, prefix, puts, cancels)

    async def send_burst(self, token, prefix, puts, cancels):
        options = {"timeout": self.timeout, "metadata": metadata(token)}
        watch, put = self.channel.unary_stream("/etcdserverpb.Watch/Watch"), pb.KVStub(self.channel).Put
        create = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=prefix)).SerializeToString()
        streams = [watch(create, **options) for _ in range(puts * cancels)]
        for stream in streams:
            await stream.read()
        calls = []
        for number in range(puts):
            calls.append(put(pb.PutRequest(key=b"%s%d" % (prefix, number), value=b"value"), **options))
            await asyncio.sleep(0)  # the call begins
            for stream in streams[number::puts]:
                stream.cancel()
        await asyncio.gather(*calls)

    async def close(self):
        await super().close()
        await self.channel.close()


def encode(data):
    return base64.b64encode(data).decode()


class Json(Session):
    def __init__(self, _kind, endpoints, *login):
        super().__init__(*login)
        (self.url,) = endpoints

    def post(self, token, path, body, timeout):
        request = urllib.request.Request(f"{self.url}/v3/{path}", json.dumps(body).encode(),
                                         {"Authorization": token} if token else {})
        try:
            with urllib.request.urlopen(request, timeout=timeout) as response:
                for message in map(json.loads, response):
                    if "error" in message:
                        raise OSError(message["error"])
                    yield message.get("result", message)
        except urllib.error.HTTPError as refused:
            raise OSError(refused.read().decode()) from None

    async def ask(self, token, path, **body):
        (response,) = await asyncio.wrap_future(_threads.submit(list, self.post(token, path, body, self.timeout)))
        return response

    async def log_in(self):
        return (await self.ask(None, "auth/authenticate", name=self.user, password=self.password))["token"]

    async def send_update(self, token, key, revision, value):
        named = {"key": encode(key)}
        response = await self.ask(
            token, "kv/txn", compare=[{**named, "target": "MOD", "mod_revision": revision}],
            success=[{"request_put": {**named, "value": encode(value)}}], failure=[{"request_range": named}])
        if response.get("succeeded"):
            return response["header"]["revision"], value
        found = response["responses"][0]["response_range"].get("kvs", [])
        return next(((kv["mod_revision"], base64.b64decode(kv["value"])) for kv in found), (0, b""))

    async def send_watch(self, token, prefix, revision, report):
        create = {"key": encode(prefix), "range_end": encode(end_of(prefix)), "start_revision": revision}

        def read():
            for response in self.post(token, "watch", {"create_request": create}, None):
                if response.get("canceled"):
                    raise OSError(response.get("cancel_reason"))
                for event in response.get("events", []):
                    report(event["kv"]["mod_revision"])

        await asyncio.wrap_future(_threads.submit(read))

    async def send_keep(self, token, lease):
        while not self.is_closed:
            await self.ask(token, "lease/keepalive", ID=lease)
            await asyncio.sleep(RENEWAL_SECONDS)


asyncio.run(serve(lambda kind, *rest: (Json if kind == "json" else Core)(kind, *rest)))
