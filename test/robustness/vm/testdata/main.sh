#!/bin/sh
# Runs as root in a virtual machine with systemd, only cgroup v2, and the installed packages. It starts
# a cluster and runs the scripts that /scripts lists in it.
set -eux
exec >/dev/ttyS0 2>&1
cd /home/alice

as_user() { runuser -u alice -- "$@"; }
create_ssh_key() { as_user sh -c "mkdir -m 700 .ssh && ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519 && cp .ssh/id_ed25519.pub .ssh/authorized_keys"; }
login() { as_user ssh -o StrictHostKeyChecking=accept-new vm "$@"; }
await() {
	for _ in $(seq 120); do
		if "$@"; then return; fi
		sleep 1
	done
	return 1
}

test "$(stat -f -c %T /sys/fs/cgroup)" = cgroup2fs

systemctl start dbus systemd-logind systemd-user-sessions ssh
if grep -qw nfs /scripts; then
	# The machine mounts its own export, which only alice can read.
	install -d -m 700 -o alice -g alice /srv/export
	echo '/srv/export 127.0.0.1(rw,root_squash,fsid=0,no_subtree_check)' >/etc/exports
	echo '127.0.0.1:/ /nfs nfs vers=4.2 0 0' >>/etc/fstab
	printf '[nfsd]\ngrace-time=10\nvers3=n\nthreads=2\n' >/etc/nfs.conf
	systemctl start nfs-server
	mount --mkdir /nfs
fi

muster init --node --timeout 10m

# A failing command ends only the subshell. It would not if the subshell were a condition.
set +e
for script in $(cat /scripts); do
	(
		set -e
		trap 'journalctl --no-pager --lines=40' EXIT
		. "/$script.sh"
		trap - EXIT
		echo "RESULT: $script passed"
	)
done
