#!/bin/bash
# Usage: configure.sh prepare|finish
# Applies cluster.toml in two steps, as a login host.
#
# prepare runs before Helm changes anything. It applies everything but the removal of nodes, so that new pods can join
# at once, and jobs on the nodes that leave get their grace period. finish removes those nodes when they have no jobs.
#
# $POOLS lists the pools as NAME=REPLICAS. The names of their nodes begin with $PREFIX.
set -euo pipefail
step=$1
final=/etc/muster-chart/cluster.toml
export MUSTER_SOCKET=/tmp/host/agent.sock

join_cluster() {
	local timeout=2m
	[ "$step" = prepare ] || timeout=10m # new controllers may wait for volumes and images
	muster up --role login --name "$PREFIX-$step" --controllers "$CONTROLLERS" --secrets /etc/muster-secrets \
		--dir /tmp/host --foreground --timeout "$timeout" 2>&1 | tee /tmp/log | grep --line-buffered '^Waiting' &
	until [ -S $MUSTER_SOCKET ]; do
		if ! kill -0 $! 2>/dev/null; then
			cat /tmp/log
			echo "The configuration was not applied. To change the release while the controllers are down, add --no-hooks."
			exit 1
		fi
		sleep 0.2
	done
}

# keep_node adds a node to its pool's table in cluster.toml, or gives it its own.
keep_node() {
	local node=$1 pool=$2
	sed -i "s/^names = \"$PREFIX-$pool-\[0-[0-9]*\]/&,$node/" cluster.toml
	grep -q "^names = .*,${node}[,\"]" cluster.toml || printf '\n[[node]]\nnames = "%s"\nfeatures = ["%s"]\n' "$node" "$pool" >>cluster.toml
}

cd /tmp
cat $final >cluster.toml
muster conf check cluster.toml
[ "$step" = finish ] || [ -e /etc/muster-created/notice ] || exit 0 # the installation has failed, and this retries it
join_cluster

declare -A replicas
for pool in $POOLS; do
	replicas[${pool%=*}]=${pool#*=}
done
nodes=$(scontrol --oneliner show nodes)
leaving=
pattern="^NodeName=($PREFIX-([^ ]+)-([0-9]+)) .* AvailableFeatures=([^ ]*)"
while read -r line; do
	[[ $line =~ $pattern ]] || continue
	node=${BASH_REMATCH[1]} pool=${BASH_REMATCH[2]} ordinal=${BASH_REMATCH[3]} features=${BASH_REMATCH[4]}
	# A machine outside of Kubernetes may have such a name, but lacks the pool's feature.
	if [[ ,$features, == *,$pool,* ]] && ((10#$ordinal >= ${replicas[$pool]:-0})); then
		leaving+=${leaving:+,}$node
		keep_node "$node" "$pool"
	fi
done <<<"$nodes"

# check_reservations fails if removing the nodes would end a reservation.
check_reservations() {
	local reservations reserved
	reservations=$(scontrol --oneliner show reservations)
	for reserved in $(grep -oP ' Nodes=\K[^ (]+' <<<"$reservations"); do
		if scontrol show hostnames "$reserved" | grep -Fx "${leaving//,/$'\n'}"; then
			echo "These nodes would leave, but are in a reservation. Update or delete it first."
			exit 1
		fi
	done
}

[ -z "$leaving" ] || check_reservations
# Until an upgrade from release 0.1.0 is finalized, applying a file resets the states of partitions.
preview=$(muster conf diff cluster.toml)
if grep -E '^~ partition .*: State: .* -> UP \(was set with scontrol\)$' <<<"$preview"; then
	echo "This would reopen these partitions. Give them their state in config.partition, and upgrade again."
	exit 1
fi
muster conf apply cluster.toml
[ "$step" = finish ] && [ -n "$leaving" ] || exit 0
applied=$(muster conf show)

echo "Waiting for the jobs on $leaving to leave."
scontrol update nodename="$leaving" state=drain reason="removed from its pool"
while :; do
	jobs=$(squeue --all --noheader --nodelist="$leaving" --format=%i)
	[ -n "$jobs" ] || break
	sleep 2
done
check_reservations
if [ "$(muster conf show)" != "$applied" ]; then
	echo "The configuration has changed in the meantime, so $leaving stay. The next helm upgrade removes them."
	exit 1
fi
muster conf apply cluster.toml # fails if somebody has made changes with scontrol, which --force would drop
# The file differs from the applied one only in drained nodes without jobs, so this only revokes their certificates.
muster conf apply --force $final
