#!/bin/sh
# Runs as root in a virtual machine with systemd, only cgroup v2, and the installed packages. It starts
# a cluster and runs the other scripts in it.
set -eux
exec >/dev/ttyS0 2>&1
cd /home/alice

as_user() { runuser -u alice -- "$@"; }
await() {
	for _ in $(seq 120); do
		if "$@"; then return; fi
		sleep 1
	done
	return 1
}

test "$(stat -f -c %T /sys/fs/cgroup)" = cgroup2fs

# The machine mounts its own export, which only alice can read.
install -d -m 700 -o alice -g alice /srv/export
echo '/srv/export 127.0.0.1(rw,root_squash,fsid=0,no_subtree_check)' >/etc/exports
echo '127.0.0.1:/ /nfs nfs vers=4.2 0 0' >>/etc/fstab
printf '[nfsd]\ngrace-time=10\nvers3=n\nthreads=2\n' >/etc/nfs.conf
systemctl start nfs-server dbus systemd-logind systemd-user-sessions ssh
mount --mkdir /nfs

muster init --node --timeout 10m

# A failing command ends only the subshell. It would not if the subshell were a condition.
set +e
for script in nfs restart ssh; do
	(
		set -e
		trap 'journalctl --no-pager --lines=40' EXIT
		. "/$script.sh"
		trap - EXIT
		echo "RESULT: $script passed"
	)
done
