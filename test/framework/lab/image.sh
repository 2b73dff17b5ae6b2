# Turns a Debian image into that of a lab's servers. It runs once, before any of them boots.

for user in bob carol; do useradd --create-home --shell /bin/bash $user; done
for user in alice bob carol; do
	su $user -c 'ssh-keygen -q -t ed25519 -N "" -f ~/.ssh/id_ed25519 && cp ~/.ssh/id_ed25519.pub ~/.ssh/authorized_keys'
done
printf 'StrictHostKeyChecking accept-new\nLogLevel error\n' >/etc/ssh/ssh_config.d/lab.conf

# The GPU driver. At each boot, it replaces the buses of the test's machine with the imitated ones.
cp /opt/hardware/*.so.1 /usr/local/lib
ldconfig
install /dev/stdin /usr/local/sbin/imitate-hardware <<'END'
#!/bin/sh -e
for dir in /sys/bus /sys/devices /proc/driver; do
	mount -t tmpfs -o mode=755 tmpfs $dir
	cp -a /opt/hardware$dir/. $dir
done
for dir in system virtual; do mount --mkdir --bind -o ro /run/uncovered/sys/devices/$dir /sys/devices/$dir; done
cp -a /opt/hardware/dev/* /dev
online=/sys/devices/system/cpu/online
if [ -f /opt/hardware$online ]; then
	# A cpuset refuses CPUs that do not exist.
	[ "$(cut -d- -f2 /opt/hardware$online)" -lt "$(nproc)" ] || umount /sys/fs/cgroup/cpuset
	mount --bind /opt/hardware$online $online
fi
END
cat >/etc/systemd/system/imitate-hardware.service <<'END'
[Unit]
DefaultDependencies=no
After=unrestrict.service
Before=sysinit.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=imitate-hardware

[Install]
RequiredBy=sysinit.target
END
systemctl enable imitate-hardware.service

apt-get install -y /packages/muster_*_"$(dpkg --print-architecture)".deb
