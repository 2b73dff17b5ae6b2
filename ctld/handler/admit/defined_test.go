package admit

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/ctld/handler/accounts"
	"muster/internal/version"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/slurm"
	"muster/slurm/opt"
	"muster/state"
	"muster/test/framework/handlertest"
)

const (
	aliceUID = 1000
	bobUID   = 1001
)

// newSite is a new cluster whose file states no policy, except for the given tables.
type newSite struct {
	*handlertest.Core
	t *testing.T
}

func startNewSite(t *testing.T, tables string, commands ...string) newSite {
	const hardware = "[[node]]\nnames = 'n1'\ncpus = 16\nmemory = 64000\ngres = ['gpu:4']\n[[partition]]\nname = 'debug'\n"
	s := newSite{handlertest.NewFromConfig(t, hardware+tables, Methods(), accounts.Methods()), t}
	s.MustApply(t, &state.RaiseVersion{To: version.Newest})
	s.sacctmgr(commands...)
	return s
}

func (s newSite) sacctmgr(commands ...string) {
	s.t.Helper()
	for _, line := range commands {
		if reply, err := s.Sacctmgr(s.t, 0, line); err != nil || reply.Warning != "" {
			s.t.Fatalf("%s: %v %s", line, err, reply.Warning)
		}
	}
}

// sbatch returns the new job and the messages for its user.
func (s newSite) sbatch(uid uint32, options string) (*job.Job, string, error) {
	s.t.Helper()
	o := opt.NewOptions(&opt.Input{Program: opt.Sbatch, Now: time.Unix(0, 0)})
	given, _, err := opt.Getopt(strings.Fields(options), opt.Flags(opt.Sbatch), true)
	if err = errors.Join(err, o.Apply(given, opt.FromCommandLine), o.Finish()); err != nil {
		s.t.Fatalf("%s: %v", options, err)
	}
	req := handlertest.MinimalSubmit()
	req.Jobs[0].Request = o.Job
	req.Jobs[0].Request.Batch.WorkDir = "/tmp"
	var reply api.SubmitReply
	if err := s.Call(s.t, uid, api.MethodSubmit, req, &reply); err != nil {
		return nil, "", err
	}
	return s.Snapshot().Job(reply.Jobs[0]), strings.Join(reply.Messages, "\n"), nil
}

func (s newSite) submit(uid uint32, options ...string) (ids []job.ID) {
	s.t.Helper()
	for _, line := range options {
		j, _, err := s.sbatch(uid, line)
		if err != nil {
			s.t.Fatalf("%s: %v", line, err)
		}
		ids = append(ids, j.ID)
	}
	return ids
}

// schedule runs a cycle, and returns the number of jobs that it starts.
func (s newSite) schedule() int {
	snap := s.Snapshot()
	plan := sched.Schedule(feed.New().Update(snap), s.Time, sched.Budget{})
	for _, command := range feed.Commands(plan, snap) {
		s.MustApply(s.t, command)
	}
	return len(plan.Starts)
}

func (s newSite) names(id job.ID) string {
	j := s.Snapshot().Job(id)
	return j.Account + "/" + j.QOS
}

var twoTeams = []string{"add account lab vision", "add user bob account=lab", "add qos high priority=10"}

func TestNewCluster_EnforcesLimits(t *testing.T) {
	for name, tc := range map[string]struct {
		commands, jobs []string
	}{
		"of a user":                {append(twoTeams, "modify user bob set maxjobs=1 grptres=gres/gpu=1"), []string{"-G1", "-G1", "-G1"}},
		"of an account":            {append(twoTeams, "modify account lab set grptres=gres/gpu=1"), []string{"-G1", "-G1 -A LAB"}},
		"of a QOS, despite labels": {[]string{"modify qos normal set maxjobsperuser=1"}, []string{"", "-q other", "-A other"}},
		"of root, for each user":   {[]string{"modify account root set maxjobs=1"}, []string{"", "-A a", "-A b"}},
		"of root, for all users":   {[]string{"add account lab", "modify account root set grpjobs=1"}, []string{"", ""}},
		"of a user in root":        {[]string{"add user bob account=root maxjobs=1"}, []string{"", "-A a", "-A b"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := startNewSite(t, "", tc.commands...)
			s.submit(bobUID, tc.jobs...)
			if started := s.schedule() + s.schedule(); started != 1 {
				t.Errorf("%d jobs run, want 1", started)
			}
		})
	}
}

func TestNewCluster_RefusesNamesThatAreNotTheUsers(t *testing.T) {
	s := startNewSite(t, "[[partition]]\nname = 'gpu'\n", append(twoTeams, "add user carol account=lab partition=gpu")...)
	pending := map[uint32]job.ID{aliceUID: s.submit(aliceUID, "")[0], bobUID: s.submit(bobUID, "")[0]}
	if got := s.names(pending[aliceUID]) + " " + s.names(pending[bobUID]); got != "/normal lab/normal" {
		t.Errorf("the defaults are %s", got)
	}
	for uid, id := range pending {
		for _, tc := range []struct {
			field, value string
			want         api.Code
		}{
			{"Account", "vision", api.CodeAccount}, {"Account", "visoin", api.CodeAccount}, {"QOS", "high", api.CodeQOS}, {"QOS", "hihg", api.CodeQOS},
		} {
			if _, _, err := s.sbatch(uid, "--"+strings.ToLower(tc.field)+"="+tc.value); api.CodeOf(err) != tc.want {
				t.Errorf("user %d submits with %v: %v", uid, tc, err)
			}
			var reply api.ChangeReply
			update := &api.UpdateRequest{Pairs: []api.Pair{{Name: "JobId", Value: id.String()}, {Name: tc.field, Value: tc.value}}}
			if err := s.Call(t, uid, api.MethodUpdateJob, update, &reply); err != nil || len(reply.Failures) != 1 || reply.Failures[0].Errno != tc.want {
				t.Errorf("user %d updates with %v: %+v, %v", uid, tc, reply, err)
			}
		}
	}
	if _, _, err := s.sbatch(bobUID, "-A root"); api.CodeOf(err) != api.CodeAccount {
		t.Errorf("a user leaves the limits of their account: %v", err)
	}
	if _, _, err := s.sbatch(1002, "-p debug"); api.CodeOf(err) != api.CodeAccount {
		t.Errorf("a user leaves the partition of their association: %v", err)
	}
	if started := s.schedule(); started != 2 {
		t.Errorf("%d jobs run, want those of both users", started)
	}
}

func TestNewCluster_FirstAccountAdoptsLabeledJobs(t *testing.T) {
	s := startNewSite(t, "")
	running, messages, err := s.sbatch(bobUID, "-A vision -q elsewhere")
	if err != nil || s.names(running.ID) != "vision/elsewhere" || strings.Count(messages, "only a label") != 2 || s.schedule() != 1 {
		t.Fatalf("a job with labels: %q, %v", messages, err)
	}
	ids := slices.Concat(s.submit(bobUID, "-A vision -q elsewhere", "-A other", ""), s.submit(aliceUID, "-A vision"))
	check := func(want string) {
		t.Helper()
		var got []string
		for _, id := range ids {
			got = append(got, s.names(id))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("the pending jobs have %q, want %q", got, want)
		}
	}
	s.sacctmgr("add account lab vision")
	check("/normal /normal /normal /normal")
	s.sacctmgr("add user bob account=lab,vision defaultaccount=lab")
	check("vision/normal lab/normal lab/normal /normal")
	if started := s.schedule(); started != len(ids) || s.Snapshot().Job(running.ID).State != job.Running {
		t.Errorf("%d of %d jobs start, and the running one is %v", started, len(ids), s.Snapshot().Job(running.ID).State)
	}
}

func TestNewCluster_QOSPriorityOrdersJobs(t *testing.T) {
	s := startNewSite(t, "", "add qos high priority=10")
	ids := slices.Concat(s.submit(aliceUID, "--exclusive"), s.submit(bobUID, "--exclusive -q high"))
	if s.schedule(); s.Snapshot().Job(ids[1]).State != job.Running {
		t.Error("the job in the higher QOS waits")
	}
}

func TestNewCluster_RefusesJobsUntilThePartitionsQOSExists(t *testing.T) {
	s := startNewSite(t, "qos = 'short'\n")
	if _, _, err := s.sbatch(bobUID, ""); api.CodeOf(err) != api.CodeQOS {
		t.Errorf("without the QOS: %v", err)
	}
	s.sacctmgr("add qos short maxjobsperuser=1")
	if s.submit(bobUID, "", ""); s.schedule() != 1 {
		t.Error("the partition's QOS does not limit the user")
	}
}

func TestSubmit_EmptyEnforceLeavesLimitsDormant(t *testing.T) {
	s := startNewSite(t, "[policy]\nenforce = []\n", "add account lab", "add user bob account=lab")
	if reply, err := s.Sacctmgr(t, 0, "modify user bob set maxjobs=1"); err != nil || !strings.Contains(reply.Warning, "not enforced") {
		t.Errorf("setting a limit: %+v, %v", reply, err)
	}
	if s.submit(bobUID, "", "-A other"); s.schedule() != 2 {
		t.Error("a limit is enforced")
	}
}

func TestSacctmgr_NewClusterRefusesSettingsWithoutEffect(t *testing.T) {
	s := startNewSite(t, "qos = 'high'\n[priority]\nage = 10\n", "add account lab", "add qos high low")
	for line, missing := range map[string]string{
		"modify qos high set preempt=low":            `preempt = "qos"`,
		"modify qos low set preemptmode=cancel":      `preempt = "qos"`,
		"modify qos low set gracetime=60":            "GuaranteedTRES",
		"modify qos low set preemptexempttime=5":     "preempt in [policy]",
		"modify qos high set priority=5":             "the weight qos",
		"modify account lab set priority=5":          "the weight association",
		"modify qos low set usagethreshold=0.5":      "EnforceUsageThreshold",
		"modify qos low set flags=usagefactorsafe":   `"safe"`,
		"modify account lab set grptres=gres/gpus=1": "gres/gpus",
		"modify qos low set maxtrespu=gres/gpu:h1=1": "gres/gpu:h1",
		"add user bob account=lab partition=gup":     `"gup"`,
		"delete qos high":                            "partition debug",
	} {
		if _, err := s.Sacctmgr(t, 0, line); err == nil || !strings.Contains(err.Error(), missing) {
			t.Errorf("%s: %v, want a refusal that names %s", line, err, missing)
		}
	}
}

func TestSubmit_WarnsOfOptionsWithoutEffect(t *testing.T) {
	for _, tc := range []struct{ tables, options, want string }{
		{"[policy]\nmail_prog = '/nonexistent/mail'", "--mail-type=END", "no mail will be sent"},
		{"[policy]\nmail_prog = ''", "--mail-type=END", "no mail will be sent"},
		{"[policy]\nmail_prog = '/bin/sh'", "--mail-type=END", ""},
		{"[policy]\nmail_prog = ''", "--mail-type=NONE", ""},
		{"", "--switches=1", "no topology"},
		{"topology = 'default'\n[[switch]]\nname = 's'\nnodes = 'n1'", "--switches=1", ""},
		{"", "--oversubscribe", "share cores"},
		{"oversubscribe = 'YES:2'", "--oversubscribe", ""},
		{"[priority]\nmultifactor = false", "--nice=5", "multifactor"},
		{"", "--nice=5 --oom-kill-step=1", ""},
		{"[policy]\nconstrain_memory = false", "--oom-kill-step=1", "constrain_memory"},
	} {
		_, messages, err := startNewSite(t, tc.tables).sbatch(bobUID, tc.options)
		if err != nil || !strings.Contains(messages, tc.want) || tc.want == "" && messages != "" {
			t.Errorf("%+v: %q, %v", tc, messages, err)
		}
	}
}

func TestSubmit_MemoryPerGPUObeysTheLimitPerCPU(t *testing.T) {
	for _, options := range []string{"-G1", "-G2", "-G1 -c2", "-G2 -n2 -c1", "-G1 --cpus-per-gpu=1", "-G1 --ntasks-per-gpu=2"} {
		s := startNewSite(t, "[policy]\nmax_mem_per_cpu = 1000\n")
		id := s.submit(bobUID, options+" --mem-per-gpu=6000")[0]
		s.schedule()
		if a := s.Snapshot().Job(id).Alloc; a == nil || a.MemoryMB < 6000 || a.MemoryMB > 1000*uint64(a.CPUs) {
			t.Errorf("%s gets %+v", options, a)
		}
	}
}

func TestSubmit_PropagatesLimits(t *testing.T) {
	for _, tc := range []struct {
		tables, propagate string
		hasMemlock        bool
	}{
		{"", "", false}, {"", "MEMLOCK", true}, {"[policy]\npropagate_except = ['ALL']", "", false}, {"[policy]\npropagate_except = []", "", true},
	} {
		s := startNewSite(t, tc.tables)
		names, _ := slurm.PropagatedLimits(tc.propagate)
		id, err := s.Submit(t, bobUID, func(j *api.SubmitJob) {
			j.Request.Batch.Rlimits, _ = slurm.ReadLimits(names, func(int) (uint64, error) { return 64, nil })
		})
		if err != nil || slices.Contains(s.Snapshot().Job(id).Request.Batch.Rlimits, job.Rlimit{Name: "MEMLOCK", Value: 64}) != tc.hasMemlock {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}
