package released

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"muster/ctld/store/restore"
	"muster/internal/released"
	"muster/internal/version"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// The files of a cluster that has been in use are in this subdirectory of a release: its backupFile, its
// controllerArchive, and what the programs of the release printed.
const (
	clusterDir = "cluster"
	outputFile = "output.txt"
	errorsFile = "errors.txt" // the errors that muster why quoted from the output of the failed jobs
)

// draftDir holds the same files from the build before release 0.1.0.
const draftDir = "../../testdata/released/draft"

// firstPort is the same in every run, because the stored configuration has it. It is below those of package ports.
const firstPort = 9980

// siteTables replaces the beginning of the policy table in a generated cluster file. Usage does not decay, so that it
// does not depend on the date.
const siteTables = `
[[nodeset]]
name = "gpus"
feature = "a100"

[[partition]]
name = "gpu"
nodes = "gpus"

[limits]
max_node_count = 10

[priority]
half_life = "0s"

[power]
suspend_program = "/bin/true"
resume_program = "/bin/true"

[policy]
`

// site is a cluster with the declared node n1 and the joined node x1.
type site struct {
	*cluster.Cluster
	t *testing.T
}

func startSite(t *testing.T) *site {
	poll.UntilWithin(t, 10*time.Minute, "no other test uses the ports", func() bool {
		claim, err := net.Listen("unix", fmt.Sprint("@muster-test-ports-", firstPort))
		if err == nil {
			t.Cleanup(func() { claim.Close() })
		}
		return err == nil
	})
	s := &site{t: t, Cluster: cluster.Up(t, "--controllers=1", "--nodes=1", "--cpus=4", "--mem=1000", "--gres=gpu:2",
		"--ctld=--snapshot-commands=25", fmt.Sprint("--port=", firstPort))}
	s.Cluster = s.WithEnv("TZ=UTC")
	text, err := os.ReadFile(s.path("cluster.toml"))
	must(t, err)
	must(t, os.WriteFile(s.path("cluster.toml"), []byte(strings.Replace(string(text), "\n[policy]\n", siteTables, 1)), 0o644))
	s.run("muster", "conf", "apply", s.path("cluster.toml"))
	s.join("x1", "--features=a100,ib", "--gres=gpu:a100:2")
	return s
}

func (s *site) path(name string) string { return filepath.Join(s.Dir, name) }

func (s *site) run(name string, args ...string) string {
	s.t.Helper()
	return s.MustRun("/", name, args...)
}

func (s *site) join(node string, options ...string) {
	s.t.Helper()
	s.run("muster", slices.Concat([]string{"dev", "start", "--dir", s.Dir, "--dynamic", "--cpus=2", "--mem=500"}, options, []string{"node/" + node})...)
}

// queries print the queue, the history, the accounts, the usage and the hosts, but nothing that changes with the date or
// while the nodes are away. Each release is asked those that its outputFile has, so more can be added.
var queries = []string{
	"squeue -h -r -t PD -S i -o %i|%j|%u|%a|%q|%P|%l|%D|%C|%m|%b|%k|%E|%v|%V",
	"sacct -a -D -P -S 2020-01-01 -E 2099-01-01 -o JobID,JobName,User,Account,QOS,Partition,State,ExitCode,Submit,Start,End,ElapsedRaw,NodeList,ReqTRES,AllocTRES,Comment",
	"sacctmgr -P show assoc format=Account,User,ParentName,Share,MaxJobs,GrpTRES,MaxWall,QOS",
	"sacctmgr -P show qos format=Name,Priority,MaxWall,MaxTRESPU",
	"sacctmgr -P show user format=User,DefaultAccount,AdminLevel",
	"sshare -a -P -o Account,User,RawShares,RawUsage",
	"sinfo -h -N -o %N|%R|%c|%z|%m|%f|%G|%w",
	"sinfo -h -R -n x2 -o %N|%E",
	`scontrol --future show node x4 ~ \b(CPUTot|RealMemory|AvailableFeatures|Weight|State)=\S+`,
	`scontrol show config ~ (SuspendExcNodes|ResumeProgram|MaxNodeCount) += \S+`,
	`muster service list ~ chat +\S+`,
	"scontrol show reservation",
	"muster certs revoked",
	"muster conf history",
}

// ask returns the output of commands, each under a heading. Of "COMMAND ~ REGEXP", it returns only the matches.
func (s *site) ask(commands []string) (output string) {
	s.t.Helper()
	for _, command := range commands {
		line, pattern, isFiltered := strings.Cut(command, " ~ ")
		words := strings.Fields(line)
		text := s.run(words[0], words[1:]...)
		if isFiltered {
			text = strings.Join(regexp.MustCompile(pattern).FindAllString(text, -1), "\n") + "\n"
		}
		output += "$ " + command + "\n" + text
	}
	return output
}

// quotedErrors lists the errors of failingScript in the explanations of the failed jobs.
func (s *site) quotedErrors() (list []string) {
	s.t.Helper()
	for _, id := range strings.Fields(s.run("sacct", "-anX", "-S", "2020-01-01", "-E", "now", "-s", "FAILED", "-o", "JobID")) {
		for _, message := range regexp.MustCompile(`the \w+ problem`).FindAllString(s.run("muster", "why", id), -1) {
			list = append(list, id+" "+message)
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// failingScript prints errors before and after the one that explains its end.
const failingScript = `echo "error: the first problem"; /usr/bin/seq 30; echo "No space left on device: the main problem"; echo "error: the last problem"; exit 3`

// use gives the cluster records of every kind, and leaves no job running.
func (s *site) use() {
	s.join("x2", "--features=a100", "--gres=gpu:a100:1")
	s.join("x3")
	for _, command := range []string{
		"scontrol update NodeName=x2 State=DRAIN Reason=repair",
		"scontrol delete NodeName=x3",
		"scontrol create NodeName=x4 CPUs=8 RealMemory=2000 Features=planned Weight=7 State=FUTURE",
		"scontrol update SuspendExcNodes=n1",
		"scontrol create reservation ReservationName=later StartTime=2098-01-01T00:00:00 Duration=60 Users=root Nodes=n1",
		"sacctmgr -i add qos short Priority=10 MaxWall=30 MaxTRESPU=cpu=6",
		"sacctmgr -i add account physics FairShare=3 MaxJobs=5 GrpTRES=cpu=20 QOS=normal,short",
		"sacctmgr -i add account optics Parent=physics MaxWall=120",
		"sacctmgr -i add user root Account=physics,optics",
		"sacctmgr -i add user nobody Account=optics AdminLevel=Operator",
		"muster certs revoke --role compute stolen",
		"muster web",
	} {
		s.ask([]string{command})
	}
	s.Kill("noded/x2")
	s.Kill("noded/x3")
	common := []string{"--export=NIL", "--mem=50", "--time=10", "--output=job-%j.out", "--chdir=" + s.Dir}
	submit := func(name, script string, options ...string) string {
		return strings.TrimSpace(s.run("sbatch", slices.Concat(common, options, []string{"--parsable", "--job-name=" + name, "--wrap", script})...))
	}
	srun := filepath.Join(s.Bin, "srun")
	submit("array", "true", "--array=1-3", "--account=optics")
	submit("steps", srun+" /bin/sleep 2; "+srun+" -N1 -n1 /bin/true", "--nodes=2", "--account=physics", "--qos=short", "--comment=wide")
	submit("gpu", "/bin/sleep 2", "--partition=gpu", "--gpus=a100:2", "--account=optics")
	submit("script-fails", failingScript, "--account=physics")
	submit("step-fails", srun+" /bin/sh -c '"+failingScript+"'", "--nodes=2", "--account=physics")
	poll.Until(s.t, "the jobs have ended", func() bool { return s.run("squeue", "-h") == "" })
	held := submit("held", "true", "--hold", "--comment=kept", "--account=optics", "--gpus=1")
	submit("dependent", "true", "--dependency=afterok:"+held, "--array=1-2", "--account=physics", "--qos=short")
	submit("reserved", "true", "--reservation=later", "--account=physics")
	s.run("scancel", submit("canceled", "true", "--hold", "--account=physics"))
	must(s.t, os.WriteFile(s.path("serve.sh"), []byte("#!/bin/sh\nexec /bin/sleep 600\n"), 0o755))
	s.run("muster", "service", "create", "chat", "--export=NIL", "--mem=50", "--nodelist=x2", "--account=physics", s.path("serve.sh"))
	poll.Until(s.t, "the service has a replica", func() bool { return s.run("squeue", "-h", "-n", "chat") != "" })
}

// TestRecordCluster uses a cluster, and archives its files with what its programs print. With MUSTER_FREEZE set, they
// become files of the newest cluster version. MUSTER_RECORD_DIR names a new directory for them instead, which serves to
// record the programs in MUSTER_BIN.
func TestRecordCluster(t *testing.T) {
	dir := cmp.Or(os.Getenv("MUSTER_RECORD_DIR"), filepath.Join(recordingDir(t), clusterDir))
	must(t, os.Mkdir(dir, 0o755))
	s := startSite(t)
	s.use()
	poll.Until(t, "the finished jobs are in the history", func() bool {
		s.run("muster", "backup", "--no-certs", "--force", filepath.Join(dir, backupFile))
		return countJobRecords(t, filepath.Join(dir, backupFile)) == 8
	})
	quoted := s.quotedErrors()
	if len(quoted) < 2 {
		t.Errorf("muster why quotes only %q", quoted)
	}
	must(t, os.WriteFile(filepath.Join(dir, errorsFile), []byte(strings.Join(quoted, "\n")+"\n"), 0o644))
	must(t, os.WriteFile(filepath.Join(dir, outputFile), []byte(s.ask(queries)), 0o644))
	poll.Until(t, "the controller has a snapshot", func() bool {
		snapshots, _ := filepath.Glob(s.path("ctld/c1/data/snapshots/*[0-9]"))
		return len(snapshots) > 0
	})
	s.Kill("ctld/1")
	tar(t, "-czf", filepath.Join(dir, controllerArchive), "--sparse", "--numeric-owner", "-C", s.path("ctld/c1/data"), ".")
}

// reopen starts a site whose controller has the data that fill creates at a path. Its nodes have not started.
func reopen(t *testing.T, fill func(s *site, data string)) *site {
	if os.Geteuid() != 0 {
		t.Skip("needs root to take a backup")
	}
	s := startSite(t)
	for _, daemon := range []string{"noded/n1", "noded/x1", "ctld/1"} {
		s.Kill(daemon)
	}
	for _, dir := range []string{"ctld/c1/data", "noded/n1/data", "noded/x1/data"} {
		must(t, os.RemoveAll(s.path(dir)))
	}
	fill(s, s.path("ctld/c1/data"))
	// The files are as old as their release, so the start does not end until the date is confirmed.
	env := s.Env()
	ctx, stop := context.WithCancel(t.Context())
	var confirming sync.WaitGroup
	defer confirming.Wait()
	defer stop()
	confirming.Go(func() {
		poll.Happens(poll.Timeout, func() bool {
			confirm := exec.CommandContext(ctx, filepath.Join(s.Bin, "muster"), "controllers", "confirm-time")
			confirm.Env = env
			confirm.Run() // it fails until the controller listens
			return ctx.Err() != nil
		})
	})
	s.Start("ctld/1")
	return s
}

func restoreFrom(dir string) func(*site, string) {
	return func(s *site, data string) {
		backup, err := filepath.Abs(filepath.Join(dir, backupFile))
		must(s.t, err)
		file, err := os.Open(backup)
		must(s.t, err)
		defer file.Close()
		must(s.t, restore.Verify(s.t.Context(), file))
		s.run("muster", "restore", "--name=c1", "--dir", s.path("restored"), backup)
		must(s.t, os.Rename(s.path("restored/data"), data))
	}
}

func extractFrom(dir string) func(*site, string) {
	return func(s *site, data string) {
		must(s.t, os.Mkdir(data, 0o700))
		tar(s.t, "-xzf", filepath.Join(dir, controllerArchive), "--no-same-owner", "-C", data)
	}
}

// compare checks that the programs print what those of the release in dir have printed.
func (s *site) compare(dir, when string) {
	s.t.Helper()
	want, err := os.ReadFile(filepath.Join(dir, outputFile))
	must(s.t, err)
	var commands []string
	for line := range strings.Lines(string(want)) {
		if command, ok := strings.CutPrefix(line, "$ "); ok {
			commands = append(commands, strings.TrimSpace(command))
		}
	}
	if diff := gocmp.Diff(strings.Split(string(want), "\n"), strings.Split(s.ask(commands), "\n")); diff != "" {
		s.t.Errorf("%s (-recorded +now):\n%s", when, diff)
	}
	recorded, err := os.ReadFile(filepath.Join(dir, errorsFile))
	must(s.t, err)
	quoted := s.quotedErrors()
	for line := range strings.Lines(string(recorded)) {
		if !slices.Contains(quoted, strings.TrimSpace(line)) {
			s.t.Errorf("%s, muster why quotes %q, but not %q", when, quoted, line)
		}
	}
}

// checkUpgrade compares a reopened site with the release in dir at each step of an upgrade, and then runs jobs.
func (s *site) checkUpgrade(dir string) {
	s.compare(dir, "before the nodes return")
	s.Start("noded/n1")
	s.Start("noded/x1")
	poll.Until(s.t, "the nodes are in service", func() bool {
		return s.run("sinfo", "-h", "-N", "-p", "main", "-n", "n1,x1", "-o", "%t") == "idle\nidle\n"
	})
	s.compare(dir, "after the nodes have returned")
	s.run("muster", "upgrade", "finalize")
	s.compare(dir, "after finalize")
	s.Kill("ctld/1")
	s.Start("ctld/1")
	s.compare(dir, "after a restart")

	// The definition of a joined node outlives a new configuration, even while the node is away.
	const showJoined = "sinfo -h -N -n x1,x2 -o %N|%R|%c|%z|%m|%f|%G|%w"
	before := s.ask([]string{showJoined})
	text, err := os.ReadFile(s.path("cluster.toml"))
	must(s.t, err)
	must(s.t, os.WriteFile(s.path("cluster.toml"), []byte(strings.Replace(string(text), "max_node_count = 10", "max_node_count = 11", 1)), 0o644))
	s.run("muster", "conf", "apply", "--force", s.path("cluster.toml")) // it drops the recorded changes with scontrol
	if diff := gocmp.Diff(before, s.ask([]string{showJoined})); diff != "" {
		s.t.Errorf("muster conf apply has changed the joined nodes (-before +after):\n%s", diff)
	}
	for _, node := range []string{"n1", "x1"} {
		s.run("srun", "--account=physics", "--nodelist="+node, "--gpus=2", "--mem=50", "--time=1", "/bin/true")
	}
}

func TestReleasedCluster_ShowsTheSameAfterAnUpgrade(t *testing.T) {
	for v := version.Oldest; v <= version.Newest && released.CheckOpen(root, v) != nil; v++ {
		dir := filepath.Join(released.Dir(root, v), clusterDir)
		t.Run(fmt.Sprint("data directory of version ", v), func(t *testing.T) { reopen(t, extractFrom(dir)).checkUpgrade(dir) })
		t.Run(fmt.Sprint("backup of version ", v), func(t *testing.T) { reopen(t, restoreFrom(dir)).checkUpgrade(dir) })
	}
}

func TestDraftBackup_RestoresWhole(t *testing.T) {
	reopen(t, restoreFrom(draftDir)).checkUpgrade(draftDir)
}

// readTree returns the contents of the files below dir, and "" for each directory.
func readTree(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	must(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		var data []byte
		if err == nil && !e.IsDir() {
			data, err = os.ReadFile(path)
		}
		files[path] = string(data)
		return err
	}))
	return files
}

func TestUnreadableDataDirectory_IsRefusedAndUnchanged(t *testing.T) {
	s := startSite(t)
	s.Kill("ctld/1")
	const draftRemedy = "take a backup with its muster backup, and restore that with this build's muster restore"
	release := filepath.Join(released.Dir(root, version.Oldest), clusterDir)
	// A cluster whose jobs ran no steps and did not fail. Release 0.1.0 opened it, and misread its nodes.
	plain := extract(t, filepath.Join(draftDir, "plain-"+controllerArchive))
	// overlay returns the directory of a release, with only the named files of the draft in place of its own records.
	overlay := func(names ...string) string {
		dir, draft := extract(t, filepath.Join(release, controllerArchive)), extract(t, filepath.Join(draftDir, controllerArchive))
		for _, name := range []string{"raft.db", "tail-0", "tail-1", "snapshots", "ledger"} {
			must(t, os.RemoveAll(filepath.Join(dir, name)))
		}
		for _, name := range names {
			must(t, os.Rename(filepath.Join(draft, name), filepath.Join(dir, name)))
		}
		return dir
	}
	newer := extract(t, filepath.Join(release, controllerArchive))
	must(t, os.WriteFile(filepath.Join(newer, "version"), fmt.Appendln(nil, version.Newest+1), 0o600))
	for name, c := range map[string]struct{ dir, remedy string }{
		"draft":                        {extract(t, filepath.Join(draftDir, controllerArchive)), draftRemedy},
		"draft in the log":             {overlay("raft.db", "tail-0", "tail-1"), draftRemedy},
		"draft in a snapshot":          {overlay("snapshots"), draftRemedy},
		"draft in the ledger":          {overlay("ledger"), draftRemedy},
		"draft without unknown fields": {plain, draftRemedy},
		"newer version":                {newer, "install a newer release"},
	} {
		before := readTree(t, c.dir)
		for _, command := range [][]string{
			{"musterd", "ctld", "--name=c1", "--data", c.dir, "--certs", s.path("ctld/c1/certs"), "--conf", s.path("cluster.toml")},
			{"muster", "controllers", "recover", "--data", c.dir, "--conf", s.path("cluster.toml")},
			{"muster", "controllers", "inspect-log", "--data", c.dir, "--replay"},
			{"muster", "controllers", "skip-entry", "--data", c.dir, "--all", "100"},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), poll.Timeout)
			out := s.Run(ctx, "/", "", command[0], command[1:]...)
			cancel()
			if out.Code <= 0 || !strings.Contains(out.Stderr, c.remedy) {
				t.Errorf("%s: %q: got %+v, want a refusal with %q", name, command, out, c.remedy)
			}
			if !maps.Equal(before, readTree(t, c.dir)) {
				t.Fatalf("%s: %q has changed the directory", name, command)
			}
		}
	}
}
