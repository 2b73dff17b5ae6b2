package sim

import (
	"strings"
	"testing"
)

func TestSimRun_Accounts(t *testing.T) {
	const nodes = "[[node]]\nnames = \"n1\"\ncpus = 4\nmemory = \"8G\"\ngres = [\"gpu:4\"]\n"
	const enforce = "[policy]\ndef_mem_per_cpu = \"1G\"\nenforce = [\"associations\", \"limits\", \"qos\"]\n"
	const header = "Cluster - 'prod'\nParent - 'root'\n"
	scenario := writeTempFile(t, "s.txt", "run=10m count=2 user=ann -- -A lab --gres=gpu:2\n")
	for _, tt := range []struct {
		name, policy, dump string
		makespan           float64
		wantErr            string
	}{
		{name: "no limits", policy: enforce, dump: "Account - 'lab'", makespan: 600},
		{name: "quota in a new cluster", dump: "Account - 'lab':GrpTRES=gres/gpu=2", makespan: 1200},
		{name: "quota", policy: enforce, dump: "Account - 'lab':GrpTRES=gres/gpu=2", makespan: 1200},
		{name: "limit of a user", policy: enforce, dump: "Account - 'lab'\nParent - 'lab'\nUser - 'ann':MaxJobs=1", makespan: 1200},
		{name: "MaxWall is the default time limit", policy: enforce, dump: "Account - 'lab':MaxWallDurationPerJob=5", makespan: 300},
		{name: "guarantee exceeds the parent's", policy: enforce, wantErr: "guarantee",
			dump: "Account - 'org':GuaranteedTRES=gres/gpu=2\nParent - 'org'\nAccount - 'lab':GuaranteedTRES=gres/gpu=4"},
		{name: "not enforced", policy: "[policy]\nenforce = []\n", dump: "Account - 'lab'", wantErr: "set enforce"},
		{name: "unknown option", policy: enforce, dump: "Account - 'lab':Colour=red", wantErr: "line(3)"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			args := []string{"run", "--trace", scenario, "--format", "json",
				"--conf", writeTempFile(t, "cluster.toml", nodes+tt.policy),
				"--accounts", writeTempFile(t, "accounts.cfg", header+tt.dump+"\n")}
			if tt.wantErr != "" {
				if _, err := runSim(t, args...); err == nil || !strings.Contains(err.Error(), tt.wantErr) {
					t.Fatalf("error %v, want %q", err, tt.wantErr)
				}
				return
			}
			if got := runSimJSON(t, args...); got["jobs"] != 2.0 || got["makespan_seconds"] != tt.makespan {
				t.Errorf("got %v, want 2 jobs and a makespan of %g s", got, tt.makespan)
			}
		})
	}
}
