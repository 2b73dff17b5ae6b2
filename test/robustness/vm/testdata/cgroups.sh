# Limits, device rules and freezing hold while systemd reloads and re-executes itself.
# No driver has this major number, so opening an allowed device gives ENXIO, and a denied one EPERM.
mknod -m 666 /dev/accel0 c 400 0
mknod -m 666 /dev/accel1 c 400 1
muster conf show >/root/devices.toml
cat >>/root/devices.toml <<END
[[node]]
names = "vm"
cores = 1
memory = "1G"
gres = ["gpu:2"]
devices = {gpu = "/dev/accel[0-1]"}
END
muster conf apply /root/devices.toml
await sh -c 'test "$(sinfo -h -o %t,%G)" = idle,gpu:2'

cat >/usr/local/bin/open-devices <<'END'
#!/bin/sh
for device in /dev/accel0 /dev/accel1; do
	if LC_ALL=C cat $device 2>&1 | grep -q 'not permitted'; then printf 0; else printf 1; fi
done
END
chmod +x /usr/local/bin/open-devices
mkfifo -m 666 ask answer
id=$(as_user sbatch --parsable --mem=200M --gpus=1 -o /dev/null --wrap '
	echo $$ >holder.new && mv holder.new holder
	while cat ask; do echo "$(open-devices) $(srun --gpus=0 open-devices)" >answer; done')
await test -e holder
job=/sys/fs/cgroup$(sed 's/^0:://; s,\(/job_[^/]*\).*,\1,' "/proc/$(cat holder)/cgroup")

# A scope in user.slice stands for a login of another user.
login_opens() { test "$(systemd-run --quiet --scope --slice=user.slice --uid=nobody open-devices)" = "$1"; }
check_job() {
	: >ask
	test "$(cat answer)" = '10 00'
	login_opens 01
	test "$(cat "$job/memory.max")" = 209715200
	test "$(cat "$job/cpuset.cpus")" = 0
	test "$(cat "$job/pids.max")" != max
}
await login_opens 01
check_job

scontrol suspend "$id"
await grep -qx 'frozen 1' "$job/cgroup.events"
systemctl daemon-reload
systemctl daemon-reexec
grep -x 'frozen 1' "$job/cgroup.events"
scontrol resume "$id"
check_job
systemctl restart muster-noded
await scontrol listpids "$id"
check_job

scancel "$id"
await test ! -e "$job"
await login_opens 11

# A job that starts afterward is confined too.
test "$(as_user srun --mem=100M open-devices)" = 00
if as_user sbatch --wait --mem=50M --job-name=hungry -o /dev/null --wrap 'tail /dev/zero'; then exit 1; fi
test "$(sacct -anXP --name=hungry -o State)" = OUT_OF_MEMORY
