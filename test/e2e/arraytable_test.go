package e2e

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	v1 "muster/api/v1"
	"muster/test/framework/poll"
)

func TestArray_IsShownAsAWhole(t *testing.T) {
	t.Parallel()
	c := upForParts(t)
	dir := newJobDir(t, map[string]string{"job.sh": `#!/bin/bash
printf 'first\n\033[31mloss\t%d\n\n' $SLURM_ARRAY_TASK_ID
echo "error $SLURM_ARRAY_TASK_ID" >&2
[ $SLURM_ARRAY_TASK_ID != 1 ]
`})
	run := func(name string, args ...string) string { return c.MustRun(string(dir), name, args...) }
	id := strings.TrimSpace(run("sbatch", "--parsable", "--array=0-2", "--mem=100", "--error=%a.err", "job.sh"))
	poll.Until(t, "the array has ended", func() bool { return run("squeue", "-h") == "" })
	held := strings.TrimSpace(run("sbatch", "--parsable", "--array=0-99", "--hold", "job.sh"))
	for _, test := range []struct{ command, want string }{
		{"muster logs " + id, `^INDEX.*\n0 +COMPLETED .* loss 0\n1 +FAILED .* error 1\n2 +COMPLETED .* loss 2\n$`},
		{"muster logs --tail=1 --file=stdout " + id, `\n1 +FAILED .* loss 1\n`},
		{"muster logs " + held, `\n0-99 +PENDING`},
		{"seff " + id, `(?s)^Job ID: .*has 2 COMPLETED, 1 FAILED.\nRun time of ended tasks: min `},
		{"seff " + held, `has 100 PENDING.\n$`},
		{"muster jobs", `\n` + held + ` .*100 pending\n` + id + ` .*2 completed, 1 failed\n$`},
		{"muster jobs --state=failed --array=" + id, `^JOB.*\n` + id + `_1 .*FAILED.*\n$`},
	} {
		args := strings.Fields(test.command)
		if got := run(args[0], args[1:]...); !regexp.MustCompile(test.want).MatchString(got) {
			t.Errorf("%s printed:\n%s\nwant a match of %s", test.command, got, test.want)
		}
	}
	if out := c.Run(t.Context(), string(dir), "", "muster", "logs", "--tail=5", id); !strings.Contains(out.Stderr, "as in "+id+"_1") {
		t.Errorf("muster logs --tail=5 does not suggest the failed task: %s", out.Stderr)
	}
	var tasks v1.List[v1.TaskOutput]
	if err := json.Unmarshal([]byte(run("muster", "logs", "--json", id)), &tasks); err != nil || len(tasks.Items) != 3 || tasks.Items[2].LastLine != "loss 2" {
		t.Errorf("got the tasks %+v, %v", tasks, err)
	}
	var first, second v1.List[v1.JobSummary]
	if err := json.Unmarshal([]byte(run("muster", "jobs", "--json", "--limit=1")), &first); err != nil {
		t.Fatal(err)
	}
	err := json.Unmarshal([]byte(run("muster", "jobs", "--json", "--cursor", first.NextCursor)), &second)
	if err != nil || len(first.Items) != 1 || len(second.Items) != 1 || second.Items[0].ID != id {
		t.Errorf("got the pages %+v and %+v, %v", first, second, err)
	}
}
