package admit

import (
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"muster/api"
	"muster/conf/settings"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/slurm/field"
	"muster/slurm/opt"
	"muster/state/auditfields"
	"muster/test/framework/handlertest"
)

// fixedOptions are options that a job starts with. Their checks read fields that an update can set.
var fixedOptions = []string{
	"", "", "--checkpoint-signal=none@300", "--elastic --nodes=1-2", "--elastic --segment=2 --nodes=2-4",
	"--hang-timeout=3", "--on-node-fail=requeue", "--max-restarts=0", "--spare-nodes=1 --nodes=1", "--array=0-2",
	"--tres-per-task=license/foo=1", "--mem-per-gpu=100 --gres=gpu:1", "--overcommit", "--exclusive",
}

// settable maps the fields that owners may update to their options and some values, of which not all are valid.
var settable = map[string]struct{ option, values string }{
	"Account":         {"account", "phys PHYS bio"},
	"Comment":         {"comment", "a " + strings.Repeat("b", 2000)},
	"CPUsPerTask":     {"cpus-per-task", "1 2 9"},
	"ExcNodeList":     {"exclude", "n1 n9"},
	"Features":        {"constraint", "fast slow"},
	"JobName":         {"job-name", "a a\nb"},
	"Licenses":        {"licenses", "foo foo:5"},
	"MailType":        {"mail-type", "END"},
	"MinCPUsNode":     {"mincpus", "2 9"},
	"MinMemoryNode":   {"mem", "0 100 9000"},
	"MinTmpDiskNode":  {"tmp", "1"},
	"Nice":            {"nice", "5 -5"},
	"NumNodes":        {"nodes", "1 2 1-2 2-6 3"},
	"NumTasks":        {"ntasks", "1 2 6"},
	"Partition":       {"partition", "one debug,one closed rootonly bio none"},
	"QOS":             {"qos", "high short none"},
	"ReqCores":        {"cores-per-socket", "8 9"},
	"ReqNodeList":     {"nodelist", "n1 n2"},
	"Requeue":         {"no-requeue", "0"},
	"ReservationName": {"reservation", "none"},
	"StdOut":          {"output", "/out /dev/null"},
	"TimeLimit":       {"time", "2 5 90"},
	"TimeMin":         {"time-min", "2 70"},
	"TresPerNode":     {"gres", "gpu:2 gpu:5 fpga:1"},
	"WCKey":           {"wckey", "key *key"},

	"CheckpointSignal": {"checkpoint-signal", "B:USR1@200 KILL"},
	"Elastic":          {"elastic", "yes"},
	"HangTimeout":      {"hang-timeout", "30s 10"},
	"MaxRestarts":      {"max-restarts", "0 1000000"},
	"NodeChangeSignal": {"node-change-signal", "USR2"},
	"OnNodeFail":       {"on-node-fail", "requeue restart-job continue fail"},
	"OnStraggler":      {"on-straggler", "report ignore"},
	"Progress":         {"progress", "notify file:beat"},
	"RestartOnFailure": {"restart-on-failure", "yes"},
	"SpareNodes":       {"spare-nodes", "0 1 9"},
	"SpareWait":        {"spare-wait", "0 5m"},
	"StageIn":          {"stage-in", "/a /a/x,/b/x"},
	"StartupTimeout":   {"startup-timeout", "1 20"},
}

// submitOptions submits a job as alice. It omits what sbatch itself checks and derives, which scontrol update
// lacks in Slurm too (_opt_verify in src/sbatch/opt.c).
func submitOptions(t *testing.T, c *handlertest.Core, options ...string) (job.ID, error) {
	t.Helper()
	return c.Submit(t, 1000, func(j *api.SubmitJob) {
		for _, option := range options {
			name, value, _ := strings.Cut(option[2:], "=")
			switch name {
			case "array":
				j.Array = value
			case "hold":
				j.Hold = true
			case "no-requeue":
				j.Requeue = job.No
			case "mem", "mem-per-gpu":
				j.Request.Memory = parseMemory(t, option)
			default:
				if err := opt.Set(&j.Request, name, value); err != nil {
					t.Fatalf("%s: %v", option, err)
				}
			}
		}
	})
}

func parseMemory(t *testing.T, option string) job.Memory {
	t.Helper()
	o := opt.NewOptions(&opt.Input{Program: opt.Sbatch, Now: time.Unix(0, 0)})
	given, _, err := opt.Getopt([]string{option, "--gpus=1"}, opt.Flags(opt.Sbatch), true)
	if err != nil || o.Apply(given, opt.FromCommandLine) != nil || o.Finish() != nil {
		t.Fatalf("cannot parse %s", option)
	}
	return o.Job.Memory
}

// refusedOnlyInUpdates lists the errors that _update_job, in Slurm's src/slurmctld/job_mgr.c, has for jobs that
// could be submitted.
var refusedOnlyInUpdates = []string{
	api.CodeTaskCount.Text(),       // fewer tasks than nodes
	api.CodePartitionConfig.Text(), // more CPUs than the partition has
}

// The test draws no case of these further differences, which are those of _update_job too:
//   - Defaults that the submission has filled in stay, such as the time limit of the former partition.
//   - Only operators may set some fields, or a time limit beyond the partition's, and they may exceed limits.
//   - A new deadline or begin time is not compared with the time limit.
//   - The limits are not applied to the sum of the components of a heterogeneous job.
//
// Verifies: scontrol jobfield CheckpointSignal Elastic HangTimeout MaxRestarts NodeChangeSignal OnNodeFail OnStraggler
// Verifies: scontrol jobfield Progress RestartOnFailure SpareNodes SpareWait StageIn StartupTimeout
func TestUpdates_ReachTheSameJobAsSubmission(t *testing.T) {
	c := newAccountingCore(t)
	if _, err := c.Sacctmgr(t, 0, "modify user alice set qos+=short"); err != nil {
		t.Fatal(err)
	}
	names := slices.Sorted(maps.Keys(settable))
	verdicts := map[bool]int{}
	for seed := range uint64(1000) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(list []string) string { return list[random.IntN(len(list))] }
		options := strings.Fields(pick(fixedOptions) + pick([]string{"", " --hold"}))
		updated, err := submitOptions(t, c, options...)
		if err != nil {
			t.Fatalf("%q: %v", options, err)
		}
		for range 6 {
			var fields []string
			next := slices.Clone(options)
			for range 1 + random.IntN(2) {
				name := pick(names)
				value := pick(strings.Split(settable[name].values, " "))
				if !strings.Contains(strings.Join(fields, " "), name+"=") {
					fields = append(fields, name+"="+value)
					next = append(next, "--"+settable[name].option+"="+value)
				}
			}
			failure := updateAsOwner(t, c, updated.String(), fields...)
			if slices.Contains(refusedOnlyInUpdates, failure) {
				continue
			}
			submitted, err := submitOptions(t, c, next...)
			verdicts[err == nil]++
			if (err == nil) != (failure == "") {
				t.Errorf("%.40q, then %.40q: the update gives %q, the submission %v", options, fields, failure, err)
				break
			}
			if err != nil {
				continue
			}
			if diff := diffJobs(c.Snapshot().Job(submitted), c.Snapshot().Job(updated)); diff != "" {
				t.Errorf("%.40q, then %.40q: -submitted +updated:\n%s", options, fields, diff)
				break
			}
			options = next
		}
	}
	if min(verdicts[true], verdicts[false]) < 1000 {
		t.Errorf("%d requests were accepted and %d refused; want many of both", verdicts[true], verdicts[false])
	}
}

func diffJobs(a, b *job.Job) string {
	terms := func(j *job.Job) []any {
		q := *j.Request
		q.GRES.NodeText = q.GRES.PerNodeText()
		return []any{q, j.Account, j.QOS}
	}
	if reflect.DeepEqual(terms(a), terms(b)) { // much faster
		return ""
	}
	return cmp.Diff(terms(a), terms(b), cmpopts.EquateEmpty())
}

func TestUpdate_UnrelatedFieldsIgnoreNewConfiguration(t *testing.T) {
	for _, isRunning := range []bool{false, true} {
		c := newAccountingCore(t)
		cluster := *c.Snapshot().Cluster()
		cluster.Options = []settings.SiteOption{{Name: "site"}}
		cluster.Policy.Requeueing.ExpeditedRequeue = true
		c.Configure(t, cluster)
		id := submitAsOwner(t, c, func(j *api.SubmitJob) {
			j.Request.Options = []job.Option{{Name: "site"}}
			j.Request.Expedite = true
			j.Request.Recovery.HangTimeout = 300
			j.Request.Timing.Limit = 60
		})
		if isRunning {
			startJobs(t, c)
			updateAsRoot(t, c, id, "TimeLimit=2") // less than its --hang-timeout
		}
		cluster.Options = nil
		cluster.Policy.Requeueing.ExpeditedRequeue = false
		cluster.Partitions = slices.Clone(cluster.Partitions)
		cluster.Partitions[0].State = partition.PartitionDrain
		cluster.Partitions[0].MinNodes = 2
		c.Configure(t, cluster)

		want := *c.Snapshot().Job(id).Request
		want.Comment, want.Name, want.Nice = "c", "n", 1
		for _, field := range []string{"Comment=c", "JobName=n", "Nice=1", "Priority=0"} {
			if failure := updateAsOwner(t, c, id.String(), field); failure != "" {
				t.Errorf("running=%t, %s: %s", isRunning, field, failure)
			}
		}
		for _, field := range []string{"JobName=a\nb", "Comment=" + strings.Repeat("c", 2000), "WorkDir=relative", "NumTasks=2"} {
			if updateAsOwner(t, c, id.String(), field) == "" {
				t.Errorf("running=%t: %.20q was accepted", isRunning, field)
			}
		}
		if diff := cmp.Diff(&want, c.Snapshot().Job(id).Request); diff != "" {
			t.Errorf("running=%t: -want +got:\n%s", isRunning, diff)
		}
	}
}

func TestUpdate_KeepsTaskLicensesOfEnlargedJob(t *testing.T) {
	c := newCore(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Partitions = slices.Clone(cluster.Partitions)
	cluster.Partitions[0].MinNodes = 2
	c.Configure(t, cluster)
	id, err := submitOptions(t, c, "--tres-per-task=license/foo=1")
	if err != nil {
		t.Fatal(err)
	}
	want := c.Snapshot().Job(id).Request.Licenses
	mustSucceed(t, updateAsOwner(t, c, id.String(), "Comment=c"))
	if got := c.Snapshot().Job(id).Request.Licenses; got != want {
		t.Errorf("a comment changed the licenses from %s to %s", want, got)
	}
}

func TestSubmit_ChecksCheckpointSignalAgainstTimeLimitOfAssociation(t *testing.T) {
	c := newAccountingCore(t)
	if _, err := c.Sacctmgr(t, 0, "modify user alice set maxwall=5"); err != nil {
		t.Fatal(err)
	}
	if _, err := submitOptions(t, c, "--checkpoint-signal=none@300"); err == nil || !strings.Contains(err.Error(), "leaves nothing") {
		t.Errorf("got %v, want a rejection of the time to save", err)
	}
}

func TestReplica_CannotBeElastic(t *testing.T) {
	req := handlertest.MinimalSubmit()
	req.Jobs[0].Request.Recovery.Elastic = true
	if checkReplicaOptions(req) == nil {
		t.Error("accepted")
	}
}

func TestUpdate_ReplacesCPUsOfTRESPerTask(t *testing.T) {
	c := newCore(t)
	id, err := submitOptions(t, c, "--tres-per-task=cpu=2")
	if err != nil {
		t.Fatal(err)
	}
	mustSucceed(t, updateAsOwner(t, c, id.String(), "CPUsPerTask=3"))
	if got := c.Snapshot().Job(id).Request.PerTaskText(); got != "cpu=3" {
		t.Errorf("got TresPerTask=%s, want cpu=3", got)
	}
}

func TestUpdate_IsAudited(t *testing.T) {
	c := newCore(t)
	for _, name := range []string{"ReqSockets", "ReqCores", "ReqThreads", "NumCPUs", "MinTmpDiskNode", "wait-for-switch", "Comment"} {
		id := submitAsOwner(t, c, func(j *api.SubmitJob) { j.Hold = true })
		before := c.Snapshot().Job(id)
		mustSucceed(t, updateAsOwner(t, c, id.String(), name+"=2"))
		if _, after := auditfields.JobChange(before, c.Snapshot().Job(id)); !slices.Contains(after, auditfields.Field{Name: name, Value: "2"}) {
			t.Errorf("%s is not in %v", name, after)
		}
	}
}

func TestCustomSetters_MatchTheDeclarations(t *testing.T) {
	for name := range customSetters {
		if field.ForUpdate(name) == nil {
			t.Errorf("%s is not declared", name)
		}
	}
	for _, f := range field.All {
		if _, isCustom := f.Value.(field.Custom); (isCustom || f.Value == nil) && customSetters[f.Update] == nil {
			t.Errorf("%s has no setter", f.Update)
		}
	}
}

func TestUpdate_MakesImpliedGPUsExplicit(t *testing.T) {
	c := newCore(t)
	id := submitAsOwner(t, c, func(j *api.SubmitJob) {
		j.Request.GRES = job.GRESRequest{PerJob: gres.Spec{{Name: "gpu", Count: 1}}, Implied: true}
	})
	mustSucceed(t, updateAsOwner(t, c, id.String(), "TresPerJob=gpu:2"))
	if c.Snapshot().Job(id).Request.GRES.Implied {
		t.Error("the GPUs still count as derived from --ntasks-per-gpu")
	}
}
