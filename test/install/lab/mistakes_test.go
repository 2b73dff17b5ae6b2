package lab

import "testing"

func TestClusterFile_ClusterReturnsFromARebootDespiteATypo(t *testing.T) {
	t.Parallel()
	first, _ := startLab(t)
	first.MustRun(t, "root", "echo '[gres' >>/etc/muster/cluster.toml")
	if err := first.Reboot(); err != nil {
		t.Fatal(err)
	}
	first.Await(t, "bob", "srun -w gpu2 true")
	wantFailure(t, first, "root", "muster doctor", "the cluster file is invalid")
}

func TestAdministration_SaysWhereItWorks(t *testing.T) {
	t.Parallel()
	first, second := startLab(t)
	const remedy = "as root on a controller host"
	for _, command := range []string{"conf show", "conf undo", "token create", "controllers transfer", "certs revoke --role compute gpu2"} {
		wantFailure(t, first, "alice", "muster "+command, remedy)
	}
	wantFailure(t, second, "root", "muster conf show", remedy)
}
