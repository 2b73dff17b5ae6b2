#!/bin/bash
# Runs a Kubernetes with one node until standard input ends. It is the first process of new namespaces of every kind but
# user, and changes nothing outside of them and its working directory.
set -euo pipefail
[ $$ = 1 ]
dir=$PWD
address=10.99.0.1
export KUBECONFIG=$dir/kubeconfig HOME=$dir

isolate_host() {
	hostname kube
	ip link set lo up
	ip link add eth0 type bridge
	ip address add $address/24 dev eth0
	ip link set eth0 up
	ip route add default dev eth0

	mkdir -p var-lib etc/upper etc/work
	mount --bind var-lib /var/lib
	mount -t overlay -o lowerdir=/etc,upperdir=etc/upper,workdir=etc/work overlay /etc
	for path in /run /dev/shm /var/log; do
		mount -t tmpfs -o mode=755 none $path
	done
	printf '127.0.0.1 localhost\n%s kube\n' $address >/etc/hosts
	rm -f /etc/resolv.conf
	touch /etc/resolv.conf

	# New mounts show only this namespace's interfaces and cgroups.
	local cgroups type options
	cgroups=$(awk '$3 ~ /^cgroup2?$/ { sub(/,release_agent=[^,]*/, "", $4); print $2, $3, $4 }' /proc/mounts)
	umount --recursive /sys/fs/cgroup
	mount -t sysfs sysfs /sys
	mount -t tmpfs -o mode=755 none /sys/fs/cgroup
	while read -r path type options; do
		mount --mkdir -t "$type" -o "$options" cgroup "$path"
	done <<<"$cgroups"

	# The kubelet would set these for the whole machine, unless they seem to have its values.
	for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
		kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
		path=$(mktemp -p /run)
		echo "${setting#*=}" >"$path"
		mount --bind "$path" "/proc/sys/${setting%=*}"
	done
	mount --make-rshared /
}

# start runs a daemon, with its output in logs.
start() {
	"$@" >"logs/$1.log" 2>&1 </dev/null &
}

start_runtime() {
	mkdir cni
	cat >cni/10-pods.conflist <<-END
		{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true,
		  "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.244.0.0/24"}}]}
	END
	cat >containerd.toml <<-END
		version = 2
		disabled_plugins = ["io.containerd.internal.v1.opt"]
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "localhost/pause:1"
		restrict_oom_score_adj = true
		disable_apparmor = true
		cni = { bin_dir = "/usr/lib/cni", conf_dir = "$dir/cni" }
	END
	start containerd --config containerd.toml
}

# import_pause builds the image that holds a pod's namespaces.
import_pause() {
	mkdir pause
	tar -C "$(dirname "$(command -v busybox)")" -cf pause/layer.tar busybox
	cat >pause/config.json <<-END
		{"architecture": "$(dpkg --print-architecture)", "os": "linux", "config": {"Cmd": ["/busybox", "sleep", "999999"]},
		  "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <pause/layer.tar | cut -c1-64)"]}}
	END
	echo '[{"Config": "config.json", "RepoTags": ["localhost/pause:1"], "Layers": ["layer.tar"]}]' >pause/manifest.json
	tar -C pause -c manifest.json config.json layer.tar | ctr --namespace k8s.io images import -
}

start_api() {
	local token
	token=$(openssl rand -hex 16)
	echo "$token,admin,1,system:masters" >tokens
	openssl genrsa -out accounts.key 2048
	cat >kubeconfig <<-END
		apiVersion: v1
		kind: Config
		current-context: test
		contexts: [{name: test, context: {cluster: test, user: admin}}]
		users: [{name: admin, user: {token: "$token"}}]
		clusters: [{name: test, cluster: {server: "https://$address:6443", certificate-authority: "$dir/certs/apiserver.crt"}}]
	END
	start etcd --data-dir /run/etcd
	start kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certs --token-auth-file tokens --authorization-mode RBAC \
		--allow-privileged --advertise-address $address --service-cluster-ip-range 10.96.0.0/24 \
		--service-account-key-file accounts.key --service-account-signing-key-file accounts.key --service-account-issuer https://kube
	until kubectl get --raw /readyz 2>/dev/null; do sleep 1; done
	start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --flex-volume-plugin-dir "$dir/flex" \
		--service-account-private-key-file accounts.key --root-ca-file certs/apiserver.crt
	start kube-scheduler --kubeconfig kubeconfig --leader-elect=false
}

start_node() {
	cat >kubelet.yaml <<-END
		apiVersion: kubelet.config.k8s.io/v1beta1
		kind: KubeletConfiguration
		authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
		authorization: {mode: AlwaysAllow}
		clusterDNS: [$address]
		clusterDomain: cluster.local
		failCgroupV1: false
		failSwapOn: false
		oomScoreAdj: 0
		volumePluginDir: $dir/flex
		imageGCHighThresholdPercent: 100
		evictionHard: {memory.available: 10Mi}
		containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
	END
	start kubelet --config kubelet.yaml --kubeconfig kubeconfig --node-ip $address
	start kube-proxy --kubeconfig kubeconfig --oom-score-adj 0 \
		--conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
}

# start_dns caches answers for 30 seconds, as kubeadm's configuration does.
start_dns() {
	cat >Corefile <<-END
		.:53 {
		  bind $address
		  kubernetes cluster.local in-addr.arpa {
		    kubeconfig $KUBECONFIG test
		    ttl 30
		  }
		  cache 30
		}
	END
	start coredns -conf Corefile
}

# create_volumes serves claims without a storage class. Unlike hostPath, local volumes respect a pod's fsGroup.
create_volumes() {
	for name in volume-{1..12}; do
		mkdir -p "volumes/$name"
		chmod 777 "volumes/$name" # as common provisioners do
		cat <<-END
			---
			apiVersion: v1
			kind: PersistentVolume
			metadata: {name: $name}
			spec:
			  capacity: {storage: 1Ti}
			  accessModes: [ReadWriteOnce, ReadWriteMany]
			  local: {path: "$dir/volumes/$name"}
			  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
		END
	done | kubectl create -f -
}

mkdir logs
isolate_host
start_runtime
start_api
import_pause
start_node
start_dns
create_volumes
until kubectl get node/kube serviceaccount/default >/dev/null 2>&1; do sleep 1; done
kubectl wait --for=condition=Ready node/kube --timeout=3m
touch ready
read -r _
