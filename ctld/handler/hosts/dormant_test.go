package hosts

import (
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/handler/accounts"
	"muster/test/framework/handlertest"
)

func TestDormantProblems_ListWhatAClusterDoesNotEnforce(t *testing.T) {
	const partition = "[[partition]]\nname = 'main'\n"
	for text, want := range map[string][]string{
		partition: nil,
		"defaults = 'slurm'\n" + partition + "qos = 'shrot'\n[priority]\nfavor_small = true\n": {
			"[priority]: favor_small", "partition main: qos", "QOS short: MaxWall", "user bob in account lab: MaxJobs,GrpTRES", "account root: QOS",
		},
	} {
		c := handlertest.NewFromConfig(t, text, accounts.Methods())
		for _, line := range []string{"add account lab", "add user bob account=lab maxjobs=1 grptres=cpu=1", "add qos short maxwall=5"} {
			if _, err := c.Sacctmgr(t, 0, line); err != nil {
				t.Fatalf("%s: %v", line, err)
			}
		}
		problems, err := dormantProblems(c.Snapshot())
		if err != nil || !slices.EqualFunc(problems, want, func(p api.HostProblem, prefix string) bool { return strings.HasPrefix(p.Text, prefix+" has no effect") }) {
			t.Errorf("%s: %+v, %v", text, problems, err)
		}
	}
}
