package sbatch

import (
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/job"
	"muster/slurm"
)

func TestRemoteRequest(t *testing.T) {
	t.Setenv("SBATCH_PARTITION", "server")
	r := Remote{
		Script:      []byte("#!/bin/sh\n#SBATCH -J script -A physics --wait --image=x\ntrue\n"),
		Options:     [][]string{{"--job-name=option", "--chdir=run"}},
		Environment: []string{"A=1", "SBATCH_QOS=high", "SLURM_UMASK=0077"},
		Dir:         "/home/user",
		SiteOptions: func() []api.SiteOption { return []api.SiteOption{{Name: "image", TakesValue: true}} },
	}
	request, warnings, err := r.Request()
	if err != nil {
		t.Fatal(err)
	}
	got := request.Jobs[0].Request
	if got.Name != "option" || got.Account != "physics" || got.QOS != "" || len(got.Partitions) != 0 {
		t.Errorf("name %q, account %q, QOS %q, partitions %q", got.Name, got.Account, got.QOS, got.Partitions)
	}
	if b := got.Batch; b.WorkDir != "/home/user/run" || b.Umask != 0o077 || len(b.Rlimits) != 0 || b.SubmitHost != "" {
		t.Errorf("batch = %+v", b)
	}
	if want := []job.Option{{Name: "image", Value: "x"}}; !slices.Equal(got.Options, want) {
		t.Errorf("site options = %v, want %v", got.Options, want)
	}
	if vars := slurm.SplitEnvironment(request.Environment); !slices.Contains(vars, "A=1") || slices.Contains(vars, "SBATCH_PARTITION=server") {
		t.Errorf("environment = %q", vars)
	}
	if len(warnings) != 1 || !strings.HasPrefix(warnings[0], "--wait has no effect") {
		t.Errorf("warnings = %q", warnings)
	}
}

func TestRemoteErrors(t *testing.T) {
	options := func(args ...string) func(*Remote) {
		return func(r *Remote) { r.Options = [][]string{args} }
	}
	script := func(text string) func(*Remote) {
		return func(r *Remote) { r.Script = []byte(text) }
	}
	for _, test := range []struct {
		change func(*Remote)
		want   string
	}{
		{options("--nodefile=/etc/passwd"), "only the sbatch command can read a file"},
		{options("--nodelist=/etc/passwd"), "only the sbatch command can read a file"},
		{script("#!/bin/sh\n#SBATCH -x /etc/passwd\n"), "only the sbatch command can read a file"},
		{script("#!/bin/sh\n#SBATCH --export-file=3\n"), "--export-file works only"},
		{options("--uid=1"), "--uid works only"},
		{options("--bogus"), "unrecognized option"},
		{options("word"), "is not an option"},
		{options("--mem=1", "--mem-per-cpu=1"), "mutually exclusive"},
		{script("true\n"), "does not look like a batch script"},
		{script("#!/bin/sh" + strings.Repeat("\n#SBATCH hetjob", 1001)), "more than 1000 directives"},
		{script("#!/bin/sh" + strings.Repeat("\n#SBATCH HetJob", MaxComponents)), "at most 128 components"},
		{script("#!/bin/sh\n#SBATCH --comment=" + strings.Repeat("x", 20_000) + strings.Repeat("\n#SBATCH hetjob", 100)), "exceed 1048576 bytes"},
		{options("-" + strings.Repeat("v", maxOptionBytes)), "exceed 1048576 bytes"},
		{script("#!/bin/sh" + strings.Repeat("\n#SBATCH hetjob -x n[1-60000]", 100)), "expanded node lists"},
		{func(r *Remote) { r.Dir = "tmp" }, "absolute path"},
		{func(r *Remote) { r.Environment = []string{"A=1\x00B=2"} }, "invalid environment variable"},
		{func(r *Remote) { r.Environment = []string{"SLURM_UMASK=9"} }, "invalid SLURM_UMASK"},
	} {
		r := Remote{Script: []byte("#!/bin/sh\n"), Dir: "/tmp"}
		test.change(&r)
		if _, _, err := r.Request(); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("error = %v, want %q", err, test.want)
		}
	}
}

func TestRemote_ExpandsTheHomeOfAUserWithoutEnvironment(t *testing.T) {
	r := &Remote{Script: []byte("#!/bin/sh\n#SBATCH -o ~/out\n"), Dir: "/work", Home: func() string { return "/home/ann" }}
	request, _, err := r.Request()
	if err != nil || request.Jobs[0].Request.Batch.Stdout != "/home/ann/out" {
		t.Errorf("got %+v, %v", request, err)
	}
}
