package lab

import (
	"testing"

	"muster/test/framework/lab"
	"muster/test/framework/machines"
)

func TestCloseToLogins_LeavesGPUsToJobsAndServices(t *testing.T) {
	t.Parallel()
	server := lab.Start(t, lab.Config{Servers: 1}).Servers[0]
	// No driver is behind the files, so a permitted open fails with ENXIO.
	const open, isAllowed, isDenied = "head -c0 /dev/nvidia1 2>&1", " | grep 'No such device'", " | grep 'not permitted'"
	const inLogin = "(ssh gpu1 " + open + "; true)"
	const apply = " /etc/muster/cluster.toml; muster conf apply /etc/muster/cluster.toml"
	server.MustRun(t, "bob", inLogin+isAllowed)

	// By default, a GPU is closed only while another user's job holds it.
	const inLoginToBoth = "(ssh gpu1 head -c0 /dev/nvidia0 /dev/nvidia1 2>&1; true)"
	server.MustRun(t, "alice", "sbatch --gpus=1 -o /dev/null --wrap 'sleep 600'")
	server.Await(t, "bob", inLoginToBoth+" | grep -c 'not permitted' | grep -x 1")
	server.MustRun(t, "alice", inLoginToBoth+" | grep -c 'No such device' | grep -x 2")
	server.MustRun(t, "alice", "scancel --me")
	server.Await(t, "bob", inLoginToBoth+" | grep -c 'No such device' | grep -x 2")

	server.MustRun(t, "root", `sed -i '$a [gres]\nclose_to_logins = true'`+apply)
	server.Await(t, "bob", inLogin+isDenied)
	server.Await(t, "bob", "echo exit | ssh -tt gpu1 | grep 'srun --gpus=1'")
	server.MustRun(t, "bob", "(ssh gpu1 head -c0 /dev/nvidiactl 2>&1; true)"+isAllowed)
	server.MustRun(t, "bob", "(ssh gpu1 srun --gpus=2 "+open+"; true)"+isAllowed)
	server.MustRun(t, "root", "(systemd-run -Pq "+open+"; true)"+isAllowed)

	server.MustRun(t, "root", "systemd-run sh -c '"+lab.UseGPU(0, 20000, machines.Compute)+"; exec sleep 600'")
	server.Await(t, "bob", `muster top | grep 'gpu0 on gpu1 is used outside Muster by process [0-9]* ("sleep") of root'`)

	server.MustRun(t, "root", "systemctl daemon-reload; systemctl restart muster-noded")
	server.Await(t, "bob", inLogin+isDenied)
	server.MustRun(t, "root", "sed -i /pam_systemd/s/^/#/ /etc/pam.d/common-session")
	server.Await(t, "root", "(muster doctor; true) | grep 'cannot close the GPUs to logins'")
	server.MustRun(t, "root", "sed -i /pam_systemd/s/^#// /etc/pam.d/common-session")

	server.MustRun(t, "root", "sed -i /close_to_logins/d"+apply)
	server.Await(t, "bob", inLogin+isAllowed)
	server.Await(t, "root", "test ! -e /run/motd.d/muster")
}
