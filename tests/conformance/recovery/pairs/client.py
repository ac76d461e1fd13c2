"""Calls to one member. A process of kvctl for each call would take more CPU time than the members do."""
from lib import testing

try:
    import grpc
    from etcd3 import etcdrpc as rpc
except ImportError:
    testing.skip("there is no python3-etcd3")

TIMEOUT = 5


class Client:
    """Each method returns the response, or None after an error."""

    def __init__(self, pem_files):
        self._tls = pem_files and grpc.ssl_channel_credentials(*(path.read_bytes() for path in pem_files))
        self.password = None
        self.last_error = None

    def put(self, machine, key):
        return self._call(machine, rpc.KVStub, "Put", rpc.PutRequest(key=key.encode(), value=key.encode()))

    def read_all(self, machine):
        return self._call(machine, rpc.KVStub, "Range", rpc.RangeRequest(key=b"\0", range_end=b"\0"))

    def members(self, machine):
        return self._call(machine, rpc.ClusterStub, "MemberList", rpc.MemberListRequest())

    def _call(self, machine, stub, method, request):
        # A new connection has no pause that is left from the time when the member was down.
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
        with (grpc.secure_channel(machine.endpoint, self._tls, options) if self._tls
              else grpc.insecure_channel(machine.endpoint, options)) as channel:
            try:
                metadata = []
                if self.password:
                    login = rpc.AuthenticateRequest(name="root", password=self.password)
                    metadata = [("token", rpc.AuthStub(channel).Authenticate(login, TIMEOUT).token)]
                return getattr(stub(channel), method)(request, TIMEOUT, metadata)
            except grpc.RpcError as error:
                self.last_error = f"{method} at {machine}: {error.details()}"
                return None
