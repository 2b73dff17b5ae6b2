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

# update_users fails if any part did, but does the others.
update_users() {
	local status=0 name uid gid home
	merge_accounts group && merge_accounts passwd || status=1
	[ "$role" = login ] || return $status
	# Provisioners make new volumes writable by all. One user could then replace the home of another, and act as them.
	if [ -n "$(find /home -maxdepth 0 -perm /go+w)" ] && ! chmod go-w /home; then
		echo "Nobody can log in until only root can write to /home." >&2
		return 1
	fi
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

# The image's link to a development cluster leads to a path that any user could take, and so pose as the agent.
rm -f /run/muster/agent.sock
chmod 755 /etc/muster /var/lib/muster # everyone may write to a new emptyDir
update_users || echo "Could not set up all users; trying again in the background." >&2
follow_users &

if [ "$role" = login ]; then
	mkdir -p /run/sshd
	sshd=$(command -v sshd)
	"$sshd" -t -f $chart/sshd_config
	while :; do "$sshd" -D -e -f $chart/sshd_config || sleep 1; done &
fi
exec muster up --role "$role" --secrets /etc/muster-secrets --foreground "$@"
