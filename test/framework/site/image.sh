# Turns a Debian image into that of the site's hosts. It runs once, before any host boots.

dpkg --install /packages/muster_*_"$(dpkg --print-architecture)".deb

# The directory. Only the host "ldap" runs it.
update-rc.d slapd disable
cat >/etc/ldap/site.conf <<'END'
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/nis.schema
modulepath /usr/lib/ldap
moduleload back_mdb
sizelimit unlimited
database mdb
dbnosync
directory /var/lib/site-directory
suffix dc=site
rootdn cn=admin,dc=site
rootpw admin
END
# Clients reach slapd through a relay that can delay requests, because not every kernel has netem.
install /dev/stdin /usr/local/sbin/ldap-relay <<'END'
#!/usr/bin/perl
use strict;
use IO::Select;
use IO::Socket::INET;

my $listener = IO::Socket::INET->new(LocalPort => 389, Listen => 64, ReuseAddr => 1) or die "listen: $!";
$SIG{CHLD} = 'IGNORE';
exit if fork;
while (1) {
	my $client = $listener->accept or next;
	next if fork;
	my $server = IO::Socket::INET->new('127.0.0.1:3890') or die "connect: $!";
	$_->setsockopt(Socket::IPPROTO_TCP, Socket::TCP_NODELAY, 1) for $client, $server;
	while (my ($from) = IO::Select->new($client, $server)->can_read) {
		sysread($from, my $data, 65536) or exit;
		if ($from == $client && open(my $latency, '<', '/run/ldap-latency')) {
			select(undef, undef, undef, scalar <$latency>);
		}
		print { $from == $client ? $server : $client } $data;
	}
	exit;
}
END
cat >/etc/systemd/system/directory.service <<'END'
[Service]
Type=forking
ExecStart=sh -c 'slapd -f /etc/ldap/site.conf -h ldap://127.0.0.1:3890 && ldap-relay'
GuessMainPID=no
StateDirectory=site-directory

[Install]
WantedBy=multi-user.target
END

# SSSD keeps its defaults, but notices within seconds instead of minutes that the directory is back.
install -m 600 /dev/stdin /etc/sssd/sssd.conf <<'END'
[sssd]
services = nss, pam
domains = site

[domain/site]
id_provider = ldap
auth_provider = none
ldap_uri = ldap://ldap
ldap_search_base = dc=site
offline_timeout = 5
offline_timeout_max = 5
offline_timeout_random_offset = 0
END
rm -f /etc/systemd/system/sssd.service.wants/*.socket

echo 'StrictHostKeyChecking accept-new
LogLevel error' >/etc/ssh/ssh_config.d/site.conf

mkdir -p /etc/lmod/modules /opt/hello/bin
echo 'prepend_path("PATH", "/opt/hello/bin")' >/etc/lmod/modules/hello.lua
install /dev/stdin /opt/hello/bin/hello <<'END'
#!/bin/sh
echo "Hello from a module"
END

# The network file system. Muster treats it as one because of its subtype, and it caches nothing, so
# that hosts see each other's changes at once.
mkdir /nethome
install /dev/stdin /sbin/mount.sitefs <<'END'
#!/bin/bash
while
	read -r delay <"/srv/site/mount-delay/$HOSTNAME"
	if [ "$delay" = fail ]; then
		echo "mount.sitefs: the server refused $1" >&2
		exit 32
	fi
	((SECONDS < delay))
do sleep 0.25; done
[ -e /dev/fuse ] || mknod /dev/fuse c 10 229
exec bindfs -o subtype=glusterfs,attr_timeout=0,entry_timeout=0,negative_timeout=0 /srv/site/export "$2"
END
