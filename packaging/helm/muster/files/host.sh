#!/bin/bash
# Usage: host.sh compute|login FLAG...
# Runs a node or a login host with the users from the values. The flags are passed to muster up.
set -euo pipefail
role=$1
shift
chart=/etc/muster-chart

# merge_accounts replaces /etc/passwd or /etc/group. An entry of the image gives way to one with its name or ID.
merge_accounts() {
	[ -e "/etc/$1.image" ] || cp "/etc/$1" "/etc/$1.image"
	awk -F: 'FILENAME == ARGV[1] { names[$1]; ids[$3]; print; next } !($1 in names || $3 in ids)' \
		"$chart/$1" "/etc/$1.image" >"/etc/$1.new" && mv "/etc/$1.new" "/etc/$1"
}

# A user who can write to /home could replace the home of another, and act as them. Provisioners make new volumes
# writable by all, and an existing one may belong to a user.
protect_homes() {
	local owner mode
	owner=$(stat -Lc %u /home) && mode=$(stat -Lc 0%a /home) || return
	! grep -q "^[^:]*:[^:]*:$owner:" $chart/passwd || chown 0 /home || return
	((!(mode & 022))) || chmod go-w /home
}

# update_users fails if any part did, but does the others.
update_users() {
	local status=0 file volume name uid gid home
	# This comes first, because the name of a removed user may return as an account of the image.
	for file in /etc/ssh/keys/*; do
		[ -e "$chart/keys.${file##*/}" ] || rm -f "$file" || status=1
	done
	merge_accounts group && merge_accounts passwd || status=1
	[ "$role" = login ] || return $status
	if ! protect_homes; then
		echo "Nobody can log in until only root can write to /home." >&2
		rm -f /etc/ssh/keys/*
		return 1
	fi
	# As in /tmp, users of the chart's other volumes cannot replace each other's files.
	for volume in $(<$chart/volumes); do
		[ ! -d "$volume" ] || find "$volume" -maxdepth 0 -perm -o+w ! -perm -+t -exec chmod +t {} + || status=1
	done
	while IFS=: read -r name _ uid gid _ home _; do
		[ -e "$chart/keys.$name" ] || continue # a system account
		[ -e "$home" ] || { cp -rT /etc/skel "$home" && chmod 700 "$home" && chown -R "$uid:$gid" "$home"; } || status=1
		if [ "$(stat -Lc %u "$home")" != "$uid" ]; then
			echo "$name cannot log in until $home belongs to the UID $uid." >&2
			rm -f "/etc/ssh/keys/$name"
			status=1
			continue
		fi
		install -D -m 644 "$chart/keys.$name" "/etc/ssh/keys/$name" || status=1
	done <$chart/passwd
	return $status
}

# The kubelet points the link ..data at each new version of the ConfigMap.
follow_users() {
	local applied='' version
	while sleep 5; do
		version=$(readlink $chart/..data)
		if [ "$version" != "$applied" ] && update_users; then
			applied=$version
		fi
	done
}

run_sshd() {
	while :; do "$(command -v sshd)" -D -e -f $chart/sshd_config || sleep 1; done
}

# keep_running calls a function, and starts again if that ends. Bash exits when it cannot fork, which any user can bring
# about, so another process could not be relied on to restart it.
keep_running() {
	trap "exec bash $0 $role --keep-running $1" EXIT
	"$1"
	exit
}
[ "${1-}" != --keep-running ] || keep_running "$2"

# The image's link to a development cluster leads to a path that any user could take, and so pose as the agent.
rm -f /run/muster/agent.sock
chmod 755 /etc/muster /var/lib/muster # everyone may write to a new emptyDir
update_users || echo "Could not set up all users; trying again in the background." >&2
keep_running follow_users &

if [ "$role" = login ]; then
	mkdir -p /run/sshd
	sshd -t -f $chart/sshd_config
	keep_running run_sshd &
fi
exec muster up --role "$role" --secrets /etc/muster-secrets --foreground "$@"
