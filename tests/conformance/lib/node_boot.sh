#!/bin/bash
# The first process of a node of lib/nodes.py, in new mount, network, PID, IPC, UTS and cgroup namespaces.
#
#   node_boot.sh mount NUMBER ROOT SHARED SOURCE:TARGET...    the pairs are read-only mounts
#
# Nothing in a node may act on the host. /sys and /proc/sys are read-only, except for /proc/sys/net. The node has no kernel
# log and no block device, and sees only its own cgroups. It ends when its standard input is closed.
set -euo pipefail
number=$2

mount_root() {
  mount --bind "$1" "$1"
  cd "$1"
  mkdir -p etc/{cni/net.d,containerd,kubernetes/manifests} var/{lib,log} root tmp old
  ln -sfn -t . usr/{bin,sbin,lib,lib64}
  ln -sfn /run var/
  cp -a /etc/{alternatives,ld.so.cache,os-release} etc
  cp "$0" init
  mount -m --bind "$2" mnt/shared
  for pair in /usr:/usr "${@:3}"; do mount -m --bind -o ro "${pair%:*}" ".${pair##*:}"; done
  for place in usr/libexec run dev dev/shm; do mount -m -t tmpfs none "$place"; done
  cp -a /dev/{null,zero,full,random,urandom,tty,fd,stdin,stdout,stderr} dev
  ln -s null dev/kmsg
}

mount_kernel() {
  mount -m -t proc proc proc
  mount -m -t sysfs -o ro sysfs sys
  mount --bind proc/sys/net proc/sys/net
  mount --rbind proc/sys proc/sys
  mount -o remount,bind,ro proc/sys
  # The kubelet would set these on the host. It reads private, read-only files instead.
  for pair in vm/overcommit_memory=1 kernel/panic=10 kernel/panic_on_oops=1; do
    echo "${pair#*=}" > "run/${pair#*/}"
    mount --bind -o ro "run/${pair#*/}" "proc/sys/${pair%=*}"
  done
  mount -t tmpfs none sys/fs/cgroup
  while IFS=: read -r _ name _; do
    [[ -z $name ]] || mount -m -t cgroup -o "${name/name=/none,name=}" cgroup "sys/fs/cgroup/${name#name=}"
  done < proc/self/cgroup
}

configure() {
  hostname "m$number"
  printf '%032d\n' "$number" > /etc/machine-id
  printf '127.0.0.1 localhost\n10.0.0.%s m%s\n' "$number" "$number" > /etc/hosts
  echo root:x:0:0::/root:/bin/bash > /etc/passwd
  printf 'tcp 6\nudp 17\n' > /etc/protocols
  : > /etc/resolv.conf
  ip link set lo up
  ip link set eth0 up
  ip address add "10.0.0.$number/24" dev eth0
  ip route add default dev eth0  # kubeadm takes the node's address from this route; there is no router
  for other in {1..3}; do ((other == number)) || ip route add "10.244.$other.0/24" via "10.0.0.$other"; done
  echo 1 > /proc/sys/net/ipv4/ip_forward
  cat > /etc/cni/net.d/pods.conflist << END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "isGateway": true, "hairpinMode": true, "ipam":
  {"type": "host-local", "dataDir": "/run/ipam", "subnet": "10.244.$number.0/24", "routes": [{"dst": "10.0.0.0/8"}]}}]}
END
  cat > /etc/containerd/config.toml << END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "registry.example.com/shell:1"
restrict_oom_score_adj = true
cni.bin_dir = "/opt/runtime/usr/lib/cni"
END
}

# service FILE COMMAND...: stands in for systemd. It starts the command again and again, once the file exists.
service() {
  for _ in {1..7200}; do
    [[ ! -e $1 ]] || "${@:2}" &>> "/var/log/$2.log" || true
    sleep 1
  done &
}

if [[ $1 == mount ]]; then
  mount_root "${@:3}"
  mount_kernel
  pivot_root . old
  umount -l /old
  mount --make-rshared /
  exec bash /init boot "$number"
fi

[[ $$ == 1 && ! -w /proc/sys/vm/panic_on_oom ]]
echo mounted
read -r  # the test has connected eth0
configure
service /init containerd
service /var/lib/kubelet/config.yaml kubelet --config=/var/lib/kubelet/config.yaml --node-ip="10.0.0.$number" \
  --kubeconfig=/etc/kubernetes/kubelet.conf --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf
# As a pod, kube-proxy would be privileged, and could write the host's settings.
service /mnt/shared/proxy.conf kube-proxy --kubeconfig=/mnt/shared/proxy.conf --proxy-mode=nftables \
  --cluster-cidr=10.244.0.0/16 --oom-score-adj=0 --conntrack-max-per-core=0
read -r || true
