#!/usr/bin/env python3
"""Network setups, each in namespaces of its own, on kvd and on etcd 3.7. Both must have the outcome that the setup states.
A setup that states another outcome for etcd has a row in docs/api-differences.md.

  short   the setups that take a few seconds
  long    all setups

SETUPS=a,b in the environment selects setups by name.
"""
import multiprocessing
import multiprocessing.connection
import os
import re
import socket
import sys
import traceback

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

from lib import releases, testing  # noqa: E402
from lib.bootstrap import Scratch  # noqa: E402
from lib.certificates import Authority  # noqa: E402
from lib.cluster import die_with_parent, wait_until  # noqa: E402
from lib.network import (NAME_SERVER, PATIENCE, SILENT_V4, SILENT_V6, Network, Proxy, accepts, address, forbid_ipv6,  # noqa: E402
                         outcome, run)

SETUPS = {}
BY_ADDRESS, BY_NAME = "http://192.0.2.{n}:2380", "http://m{n}.kv.test:2380"
BOTH = "IPv4 IPv6"
DEAD_SERVER = "127.0.0.54"
AT_A_TIME = 6


def setup(expected, etcd=None, short=False):
    def register(function):
        SETUPS[function.__name__] = (function, {"kvd": expected, "etcd": etcd or expected}, short)
        return function

    return register


def differs(net, *servers):
    """The outcome of a setup in which etcd is expected to find no quorum."""
    return outcome(*servers, within=PATIENCE if net.runs_kvd else 12)


def await_log(server, pattern):
    wait_until(f"the log has {pattern}", lambda: re.search(pattern, server.log()) or server.process.poll() is not None, PATIENCE)


# Listening.

def families(net, *hosts, flags=(), **options):
    """The address families on which a member that listens on `hosts` has its three ports."""
    ports = {"client": 2379, "peer": 2380, "metrics": 2381}
    server = net.start(1, *(f"--listen-{kind}-urls=" + ",".join(f"http://{host}:{port}" for host in hosts)
                            for kind, port in ports.items()), *flags, **options)
    await_log(server, "ready to serve client requests")
    if server.process.poll() is not None:
        return "exits"

    def found():
        return {" ".join(name for name, host in (("IPv4", "127.0.0.1"), ("IPv6", "::1")) if accepts(host, port))
                for port in ports.values()}

    wait_until("all ports have the same families", lambda: len(found()) == 1, PATIENCE)
    return found().pop()


@setup(BOTH)
def wildcard_of_ipv4(net):
    return families(net, "0.0.0.0")


@setup(BOTH)
def wildcard_of_ipv6(net):
    return families(net, "[::]")


@setup(BOTH)
def wildcard_where_sockets_are_ipv6_only_by_default(net):
    net.write("/proc/sys/net/ipv6/bindv6only", "1")
    return families(net, "[::]")


@setup("IPv4")
def wildcard_where_ipv6_is_switched_off(net):
    net.write("/proc/sys/net/ipv6/conf/all/disable_ipv6", "1")
    return families(net, "0.0.0.0")


@setup("IPv4")
def wildcard_of_ipv4_on_a_kernel_without_ipv6(net):
    return families(net, "0.0.0.0", prepare=forbid_ipv6)


@setup("IPv4", short=True)
def wildcard_of_ipv6_on_a_kernel_without_ipv6(net):
    return families(net, "[::]", prepare=forbid_ipv6)


@setup("IPv6")
def one_address_of_ipv6(net):
    return families(net, "[::1]")


@setup("IPv4")
def address_of_ipv4_in_the_form_of_ipv6(net):
    return families(net, "[::ffff:127.0.0.1]")


@setup("IPv4")
def localhost(net):
    return families(net, "localhost")


@setup("exits")
def address_of_another_machine(net):
    return families(net, SILENT_V4)


@setup("exits")
def port_in_use(net):
    net.occupy("127.0.0.1", 2379, reuse_port=True)
    return families(net, "0.0.0.0")


@setup(BOTH, short=True)
def port_shared_with_reuse_port(net):
    for port in 2379, 2380, 2381:
        net.occupy("127.0.0.1", port, reuse_port=True)
    return families(net, "0.0.0.0", flags=["--socket-reuse-port"])


@setup(BOTH, etcd="exits", short=True)
def wildcard_beside_an_address_of_ipv6(net):
    return families(net, "0.0.0.0", "[::1]")


@setup(BOTH, etcd="exits")
def both_wildcards(net):
    return families(net, "0.0.0.0", "[::]")


@setup("serves", etcd="exits")
def port_in_use_for_ipv6_only(net):
    net.occupy("::1", 2379)
    return outcome(net.start(1, "--listen-client-urls=http://0.0.0.0:2379"))


# Addresses.

@setup("serves", short=True)
def peers_of_ipv6_that_listen_on_the_wildcard_of_ipv4(net):
    return outcome(*net.cluster("http://[::1]:238{n}", "--listen-peer-urls=http://0.0.0.0:238{n}"))


@setup("serves", short=True)
def link_local_peers_with_a_zone(net):
    run("ip address add fe80::1/64 dev hole nodad")
    return outcome(*net.cluster("http://[fe80::1%25hole]:238{n}", "--listen-peer-urls=http://[::]:238{n}"))


@setup("serves")
def first_address_refuses(net):
    net.hosts(*(f"{host} m{n}.kv.test" for n in (1, 2) for host in ("127.0.0.9", address(n))))
    return outcome(*net.cluster(BY_NAME))


@setup("serves", short=True)
def address_of_ipv6_is_silent(net):
    net.dns(f"--address=/m1.kv.test/{SILENT_V6}", f"--address=/m2.kv.test/{SILENT_V6}")
    return outcome(*net.cluster(BY_NAME))


@setup("serves", etcd="no quorum")
def first_address_of_the_same_family_is_silent(net):
    net.connect_from_elsewhere()
    net.hosts(*(f"{host} m{n}.kv.test" for n in (1, 2) for host in (SILENT_V4, address(n))))
    return differs(net, *net.cluster(BY_NAME))


@setup("serves")
def address_of_a_third_member_is_silent(net):
    net.hosts(f"{address(1)} m1.kv.test", f"{address(2)} m2.kv.test", f"{SILENT_V4} m3.kv.test")
    return outcome(*net.cluster(BY_NAME, size=3))


@setup("probed within 30 s", short=True)
def keep_alive(net):
    assert outcome(*net.cluster(BY_ADDRESS)) == "serves"
    client = socket.create_connection(("127.0.0.1", 2379))

    def timers(which):
        return re.findall(r"timer:\(keepalive,([^,]+),", run(f"ss -Htno state established {which}"))

    for which in "sport = :2379", "sport = :2380", "dport = :2380":
        for timer in wait_until(f"keep-alive on {which}", lambda: timers(which), PATIENCE):  # noqa: B023
            assert "min" not in timer and int(re.match(r"\d+", timer)[0]) <= (999 if "ms" in timer else 30), (which, timer)
    client.close()
    return "probed within 30 s"


# Names.

@setup("serves")
def search_list(net):
    net.resolver(f"nameserver {NAME_SERVER}", "search other.test kv.test")
    net.dns()
    return outcome(*net.cluster("http://m{n}:2380"))


@setup("serves")
def name_with_a_final_dot_in_the_hosts_file(net):
    net.hosts(*(f"{address(n)} m{n}.kv.test" for n in (1, 2)))
    return outcome(*net.cluster("http://m{n}.kv.test.:2380"))


@setup("serves", short=True)
def first_name_server_is_down(net):
    net.resolver(f"nameserver {DEAD_SERVER}", f"nameserver {NAME_SERVER}", "options timeout:3")
    net.slow_dns(DEAD_SERVER)
    net.dns()
    return outcome(*net.cluster(BY_NAME))


@setup("serves")
def name_server_is_slow(net):
    net.resolver("nameserver 127.0.0.55")
    net.slow_dns("127.0.0.55", delay=3)
    net.dns()
    return outcome(*net.cluster(BY_NAME))


@setup("serves", short=True)
def names_of_dead_members_get_no_response(net):
    """Their lookups outlast the test, and the stop does not wait for them."""
    net.resolver(f"nameserver {DEAD_SERVER}", "options timeout:30 attempts:5")
    net.slow_dns(DEAD_SERVER)
    net.hosts(*(f"{address(n)} m{n}.kv.test" for n in (2, 3)))
    servers = net.cluster(BY_NAME, size=3, running=(2, 3))
    result = outcome(*servers)
    servers[0].process.terminate()
    servers[0].process.wait(PATIENCE)
    return result


@setup("serves")
def names_of_peers_appear_late(net):
    net.dns(members=())
    servers = net.cluster(BY_NAME)
    assert outcome(*servers, within=4) == "no quorum"
    net.dns()
    return outcome(*servers)


@setup("serves", short=True)
def own_name_appears_late(net):
    net.dns(members=())
    server = net.start(1, "--initial-cluster=m1=http://m1.kv.test:2380")
    await_log(server, "no such host")
    net.dns()
    return outcome(server)


@setup("exits")
def own_name_never_appears(net):
    net.dns(members=())
    return outcome(net.start(1, "--initial-cluster=m1=http://m1.kv.test:2380"))


@setup("serves")
def names_get_new_addresses(net):
    net.dns()
    first, second = net.cluster(BY_NAME)
    assert outcome(first, second) == "serves"
    second.stop()
    # The new member cannot connect to the first one, so that one must use the new address.
    net.dns(f"--address=/m2.kv.test/{address(4)}", members=())
    return outcome(first, *net.cluster(BY_NAME, f"--listen-peer-urls=http://{address(4)}:2380", running=[2]))


@setup("serves", etcd="no quorum")
def name_server_fails_after_the_start(net):
    net.dns()
    first, second = net.cluster(BY_NAME)
    assert outcome(first, second) == "serves"
    second.stop()
    net.resolver(f"nameserver {DEAD_SERVER}")
    net.dnsmasq.kill()
    return differs(net, first, *net.cluster(BY_NAME, running=[2]))


def service_records(domain):
    return [f"--srv-host=_etcd-server._tcp.{domain},m{n}.kv.test,2380" for n in (1, 2)]


def from_service_records(net, domain):
    return [net.start(n, f"--discovery-srv={domain}", f"--initial-advertise-peer-urls={BY_NAME.format(n=n)}") for n in (1, 2)]


@setup("serves", short=True)
def service_records_by_the_search_list(net):
    """The name server refuses queries for the first domain."""
    net.resolver(f"nameserver {NAME_SERVER}", "search refused.example other.test kv.test", "options ndots:5")
    net.dns(*service_records("etcd.svc.kv.test"))
    return outcome(*from_service_records(net, "etcd.svc"))


@setup("serves")
def service_records_of_a_name_with_enough_dots_come_first(net):
    net.resolver(f"nameserver {NAME_SERVER}", "search other.test")
    net.dns(*service_records("kv.test"), "--srv-host=_etcd-server._tcp.kv.test.other.test,wrong.test,2380")
    return outcome(*from_service_records(net, "kv.test"))


@setup("exits")
def service_records_of_a_name_with_a_final_dot_are_not_searched(net):
    net.resolver(f"nameserver {NAME_SERVER}", "search kv.test")
    net.dns(*service_records("etcd.svc.kv.test"))
    return outcome(*from_service_records(net, "etcd.svc."))


@setup("serves")
def service_records_while_the_first_name_server_is_down(net):
    net.resolver(f"nameserver {DEAD_SERVER}", f"nameserver {NAME_SERVER}", "options timeout:1")
    net.slow_dns(DEAD_SERVER)
    net.dns(*service_records("kv.test"))
    return outcome(*from_service_records(net, "kv.test"))


@setup("serves", etcd="exits")
def name_server_of_service_records_starts_late(net):
    servers = from_service_records(net, "kv.test")
    for server in servers:
        await_log(server, "error querying DNS SRV records")
    net.dns(*service_records("kv.test"))
    return outcome(*servers)


def join(net, first, url, *flags, **options):
    """Adds member 2 to the cluster of `first` as a learner, and starts it."""
    request = {"peerURLs": [url.format(n=2)], "isLearner": True}
    wait_until("the member is added", lambda: first.call("cluster/member/add", request), PATIENCE, 0.5)
    return net.cluster(url, "--initial-cluster-state=existing", *flags, running=[2], **options)[0]


def catches_up(server, key="k"):
    wait_until("the member has the key", lambda: server.process.poll() is not None or server.has(key), 2 * PATIENCE, 0.3)
    return "joins" if server.process.poll() is None else "exits"


@setup("joins", etcd="exits")
def name_of_the_cluster_to_join_appears_late(net):
    net.dns(members=[2])
    first, = net.cluster(BY_NAME, size=1, running=[1])
    assert outcome(first) == "serves"
    second = join(net, first, BY_NAME)
    await_log(second, "cannot fetch cluster info")
    net.dns()
    return catches_up(second)


# The address from which a peer with a certificate connects.

def secure_cluster(net, hosts, *flags, host="192.0.2.{n}", listen="192.0.2.{n}:2380", port="2380", **options):
    """`hosts`: what the certificate of each member names."""
    authority = Authority(".")
    for n in 1, 2:
        authority.issue(f"m{n}", hosts=hosts.format(n=n))
    return net.cluster(f"https://{host}:{port}", f"--listen-peer-urls=https://{listen}", "--peer-cert-file=m{n}.pem",
                       "--peer-key-file=m{n}.key", "--peer-trusted-ca-file=ca.pem", "--peer-client-cert-auth", *flags, **options)


def from_elsewhere(net, hosts, *flags):
    net.connect_from_elsewhere()
    return secure_cluster(net, "IP:192.0.2.{n}" + hosts, *flags)


@setup("refused")
def source_address_is_not_in_the_certificate(net):
    net.dns("--ptr-record=99.2.0.192.in-addr.arpa,host.notpods.test")
    servers = from_elsewhere(net, ",DNS:m{n}.kv.test,DNS:*.pods.test")
    await_log(servers[0], "does not match any of DNSNames")
    return "refused" if outcome(*servers, within=3) == "no quorum" else "accepted"


@setup("serves", short=True)
def source_address_is_the_advertised_one(net):
    return outcome(*from_elsewhere(net, "", "--feature-gates=SetMemberLocalAddr=true"))


@setup("serves")
def source_address_of_ipv4_on_a_socket_for_both_families(net):
    return outcome(*secure_cluster(net, "IP:192.0.2.1,IP:192.0.2.2", listen="0.0.0.0:238{n}", port="238{n}"))


@setup("serves", short=True)
def one_of_several_reverse_names_matches_a_wildcard(net):
    net.dns(*(f"--ptr-record=99.2.0.192.in-addr.arpa,{name}" for name in ("a.test", "b.pods.test", "c.test")))
    return outcome(*from_elsewhere(net, ",DNS:*.pods.test"))


@setup("serves")
def reverse_name_is_in_the_certificate(net):
    net.dns("--ptr-record=99.2.0.192.in-addr.arpa,gateway.test")
    return outcome(*from_elsewhere(net, ",DNS:gateway.test"))


@setup("serves")
def alias_in_the_hosts_file_matches_a_wildcard(net):
    net.hosts(f"{address(99)} a.test", f"{address(99)} b.test c.pods.test")
    return outcome(*from_elsewhere(net, ",DNS:*.pods.test"))


@setup("serves")
def first_name_of_the_certificate_gets_no_response(net):
    net.resolver(f"nameserver {NAME_SERVER}", "options timeout:3")
    net.slow_dns(DEAD_SERVER)
    net.dns(f"--server=/dead.test/{DEAD_SERVER}", f"--host-record=gateway.test,{address(99)}")
    return outcome(*from_elsewhere(net, ",DNS:a.dead.test,DNS:gateway.test"))


# Proxy variables.

BEHIND = "http://m{n}.behind.test:2380"


def through(proxy, servers):
    return f"{outcome(*servers)} by {' '.join(sorted(proxy.ways)) or 'no proxy'}"


@setup("serves by forward", short=True)
def http_proxy(net):
    return through(Proxy(), net.cluster(BEHIND, environment={"http_proxy": Proxy.login}))


@setup("serves by CONNECT")
def https_proxy(net):
    return through(Proxy(), secure_cluster(net, "DNS:m{n}.behind.test", "--peer-skip-client-san-verification",
                                           host="m{n}.behind.test", environment={"HTTPS_PROXY": "http://" + Proxy.login}))


@setup("serves by SOCKS", short=True)
def socks_proxy(net):
    return through(Proxy(), net.cluster(BEHIND, environment={"HTTP_PROXY": "socks5://" + Proxy.login}))


@setup("serves by no proxy")
def no_proxy_names_the_network(net):
    return through(Proxy(), net.cluster(BY_ADDRESS, environment={"HTTP_PROXY": Proxy.login, "no_proxy": "a.test, 192.0.2.0/24"}))


@setup("serves by no proxy")
def https_proxy_is_not_for_peers_without_tls(net):
    return through(Proxy(), net.cluster(BY_ADDRESS, environment={"HTTPS_PROXY": Proxy.login}))


@setup("joins")
def snapshot_through_a_proxy(net):
    proxy, environment = Proxy(), {"HTTP_PROXY": Proxy.login}
    first, = net.cluster(BEHIND, "--snapshot-count=5", "--snapshot-catchup-entries=1", size=1, running=[1],
                         environment=environment)
    assert outcome(first) == "serves"
    for _ in range(10):
        first.put()
    # kvd trims its log in steps of some hundred entries.
    for _ in range(1100 if net.runs_kvd else 0):
        first.put()
    result = catches_up(join(net, first, BEHIND, environment=environment))
    assert {"/members", "/raft/snapshot"} <= proxy.paths, proxy.paths
    return result


@setup("serves by CONNECT")
def discovery_service_behind_a_proxy(net):
    service = net.start(3, f"--listen-client-urls=http://127.0.0.3:2379,http://{address(3)}:2379")
    assert outcome(service) == "serves" and service.put("/_etcd/registry/t/_config/size", b"1")
    return through(Proxy(), [net.start(1, f"--discovery-endpoints=http://{address(3)}:2379", "--discovery-token=t",
                                       environment={"HTTPS_PROXY": Proxy.login})])


@setup("no quorum")
def proxy_is_down(net):
    return outcome(*net.cluster(BY_ADDRESS, environment={"HTTP_PROXY": Proxy.login}), within=12)


@setup("stays out")
def proxy_refuses_the_members(net):
    Proxy(refuses=True)
    environment = {"HTTP_PROXY": Proxy.login}
    first, = net.cluster(BY_ADDRESS, size=1, running=[1], environment=environment)
    assert outcome(first) == "serves"
    second = join(net, first, BY_ADDRESS, environment=environment)
    await_log(second, "cannot fetch cluster info")
    assert not net.runs_kvd or "proxy: HTTP status 403" in second.log(), second.log()
    return "joins" if second.has("k") else "stays out"


@setup("serves")
def proxy_fails_for_members_with_tls(net):
    proxy = Proxy()
    servers = secure_cluster(net, "IP:192.0.2.{n}", "--peer-skip-client-san-verification",
                             environment={"HTTPS_PROXY": Proxy.login})
    assert outcome(*servers) == "serves"
    if net.runs_kvd:
        proxy.fails = True
        os.utime("m1.pem")  # the member then tries a new connection
        wait_until("the member has tried several times", lambda: proxy.failures >= 3, PATIENCE)
        verdict = servers[0].call("kvd/problems", {"with_verdict": True}, PATIENCE)["verdict"]
        assert "peerTlsFails" not in str(verdict) and "trusted CAs" not in str(verdict), verdict
    return outcome(*servers)


# A slow link.

def catch_up_slowly(net, rate, entries):
    first, = net.cluster(BY_ADDRESS, size=1, running=[1])
    assert outcome(first) == "serves"
    size = 100_000
    for i in range(entries):
        assert first.put(f"large{i}", os.urandom(size))
    run("ip link set dev lo mtu 1500")
    run(f"tc qdisc add dev lo root tbf rate {rate} burst 32k latency 400ms")
    assert catches_up(join(net, first, BY_ADDRESS), f"large{entries - 1}") == "joins"
    copies = int(re.search(r"Sent (\d+) bytes", run("tc -s qdisc show dev lo"))[1]) / (entries * size)
    print(f"{os.path.basename(net.binary)} has sent {copies:.2f} times the entries at {rate}", flush=True)
    return "once" if copies < 1.6 else "repeatedly"


@setup("once", etcd="repeatedly")
def catching_up_over_a_slow_link(net):
    return catch_up_slowly(net, "8mbit", 30)


def run_setup(name, which, binary):
    """In a new process, which exits with 1 after an unexpected outcome."""
    function, expected, _ = SETUPS[name]
    die_with_parent()
    with Scratch() as directory:
        net = Network(binary, directory)
        try:
            found = function(net)
        except Exception:
            found = traceback.format_exc()
        net.close()
        testing.step(f"{name} on {which}: {found}")
        if found != expected[which]:
            logs = "".join(f"--- m{server.n}\n{server.log()[-2000:]}" for server in net.servers)
            sys.exit(f"{name} on {which}: expected {expected[which]}, found {found}\n{logs}")


def failures_of(jobs):
    """Not multiprocessing.Pool: a thread forks its workers, so die_with_parent kills a worker when that thread exits. If the
    worker still holds the lock of the results, the pool never closes."""
    started = []
    for name, which, binary in jobs:
        while len(running := [process.sentinel for process in started if process.is_alive()]) >= AT_A_TIME:
            multiprocessing.connection.wait(running)
        started.append(multiprocessing.get_context("fork").Process(target=run_setup, args=(name, which, binary),
                                                                   name=f"{name} on {which}"))
        started[-1].start()
    for process in started:
        process.join()
    return [f"{process.name} has exited with {process.exitcode}" for process in started if process.exitcode != 0]


def main():
    args = testing.arguments(__doc__, length=("short", "long"))
    for program in "dnsmasq", "openssl", "ss", "tc":
        testing.need_program(program)
    testing.enter_own_network()
    binaries = {"kvd": os.path.abspath(args.implementation.binary), "etcd": releases.program("3.7", "etcd", build=False)}
    names = [name for name, (_, _, short) in SETUPS.items() if short or args.length == "long"]
    if os.environ.get("SETUPS"):
        names = os.environ["SETUPS"].split(",")
    jobs = [(name, which, binary) for name in names for which, binary in binaries.items()]
    if wrong := failures_of(jobs):
        sys.exit("\n".join(wrong))
    same = sum(len(set(SETUPS[name][1].values())) == 1 for name in names)
    testing.step(f"{same} setups have the same outcome on both, and {len(names) - same} differ on purpose")


if __name__ == "__main__":
    main()
