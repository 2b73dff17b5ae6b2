package lab

import (
	"strings"
	"testing"

	"muster/test/framework/lab"
)

const (
	networkTest = "muster health test --test builtin.network gpu2"
	// ownAddresses prints the address of each node's own name in a job.
	ownAddresses = `sbatch -Q --wait -N2 -o out --wrap 'srun sh -c "hostname --ip-address"'; sort out | xargs`
)

func TestOwnName_ResolvesToTheNetworkInJobs(t *testing.T) {
	t.Parallel()
	first, second := startLab(t)
	wantText(t, first.MustRun(t, "bob", ownAddresses), first.Address+" "+second.Address)
	wantText(t, first.MustRun(t, "bob", "! srun -N2 chmod u+w /etc/hosts"), "Operation not permitted")
	wantText(t, first.MustRun(t, "bob", "sbatch -Q --wait -o out --wrap 'hostname --ip-address'; cat out"), "127.0.1.1")
	if report, _ := first.Run("muster doctor"); strings.Contains(report, "/etc/hosts") {
		t.Errorf("muster doctor reports a line that does no harm:\n%s", report)
	}
	second.Await(t, "root", "! find /var/lib/muster* -name 'hosts.*' | grep .")

	// The test's user has no account.
	first.MustRun(t, "root", `muster conf show | sed -e '/^enforce /d' -e '/^\[policy\]/a enforce = ["associations", "limits", "qos"]' >new.toml
		muster conf apply new.toml`)
	wantFailure(t, first, "bob", "sbatch --wrap true", "Invalid account")
	wantText(t, first.MustRun(t, "root", networkTest), "passed")

	// The second server is renamed, in all files.
	second.MustRun(t, "root", "hostname lynx; sed -i s/gpu2/lynx/ /etc/hosts")
	first.MustRun(t, "root", "sed -i s/gpu2/lynx/ /etc/hosts")
	wantFailure(t, first, "root", networkTest, "jobs on gpu1 cannot resolve gpu2")
	report, _ := first.Run("muster doctor")
	wantText(t, report, "the node's name does not resolve on gpu1")
}

func TestOwnName_IsReportedWhereJobsCannotHaveAnother(t *testing.T) {
	t.Parallel()
	l := lab.Start(t, lab.Config{NoCluster: true})
	first, second := l.Servers[0], l.Servers[1]
	for _, server := range l.Servers {
		server.MustRun(t, "root", "mount --make-private /")
	}
	printed, err := l.Init()
	if err != nil {
		t.Fatal(err)
	}
	if report, _ := first.Run("muster doctor"); strings.Contains(report, "/etc/hosts") {
		t.Errorf("muster doctor reports the line of a single server:\n%s", report)
	}
	joined, err := lab.Join(second, printed)
	if err != nil {
		t.Fatal(err)
	}
	wantText(t, joined, `"127.0.1.1 gpu2"`, "its network address")
	first.Await(t, "root", `[ "$(sinfo -h -t idle -o %D)" = 2 ]`)
	report, _ := first.Run("muster doctor")
	wantText(t, report, `"127.0.1.1 gpu1"`, `"127.0.1.1 gpu2"`, "its network address")
	wantFailure(t, first, "root", networkTest, `"127.0.1.1 gpu`, "its network address")

	for _, server := range l.Servers {
		server.MustRun(t, "root", "sed -i s/127.0.1.1/"+server.Address+"/ /etc/hosts")
	}
	wantText(t, first.MustRun(t, "root", networkTest), "passed")
}

func TestOwnName_FollowsANewAddress(t *testing.T) {
	t.Parallel()
	first, second := startLab(t)
	moved := second.Address + "0"
	second.MustRun(t, "root", "ip address del "+second.Address+"/24 dev eth0 && ip address add "+moved+"/24 dev eth0")
	first.MustRun(t, "root", "sed -i s/"+second.Address+"/"+moved+"/ /etc/hosts")
	wantText(t, first.MustRun(t, "bob", ownAddresses), first.Address+" "+moved)
}
