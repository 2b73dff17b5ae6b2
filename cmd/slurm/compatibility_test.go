package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/api/slurm"
	"muster/api/slurm/format"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/accounts"
	"muster/cmd/slurm/control"
	"muster/cmd/slurm/listing"
	"muster/cmd/slurm/steps"
	"muster/cmd/slurm/submit"
	"muster/test/slurmdiff"
)

// compatibilityPage is made by TestCompatibility.
const compatibilityPage = "../../docs/compatibility.md"

// entry is one name of a command's surface and what becomes of it.
type entry struct{ name, short, verdict string }

// surface is all that a command understands, by kind: option, letter, field,
// verb, entity.
type surface struct {
	command string
	kinds   []string
	entries map[string][]entry
}

func (s *surface) add(kind string, e entry) {
	if !slices.Contains(s.kinds, kind) {
		s.kinds = append(s.kinds, kind)
	}
	s.entries[kind] = append(s.entries[kind], e)
}

// verdict writes a line's last column.
func verdict(refuse, note string) string {
	switch {
	case refuse != "":
		return "refused: " + refuse
	case note != "":
		return "differs: " + note
	}
	return "works"
}

// surfaceOf begins a command's surface with its options.
func surfaceOf(command string, flags []opt.Flag) *surface {
	s := &surface{command: command, entries: map[string][]entry{}}
	for _, f := range flags {
		if f.Name == "" {
			continue
		}
		e := entry{name: f.Name, verdict: verdict(f.Refuse, f.Note)}
		if f.Short != 0 {
			e.short = "-" + string(f.Short)
		}
		s.add("option", e)
	}
	return s
}

// jobOptions is the surface of a command that takes job options.
func jobOptions(command string, p opt.Program) *surface {
	s := surfaceOf(command, nil)
	for _, o := range opt.OptionHelp(p) {
		e := entry{name: o.Name, verdict: verdict(o.Refuse, o.Note)}
		if o.Short != 0 {
			e.short = "-" + string(o.Short)
		}
		for _, r := range o.Never {
			e.verdict += fmt.Sprintf("; `%s` refused: %s", r.Value, r.Instead)
		}
		s.add("option", e)
	}
	return s
}

// addFields adds the fields of formats.
func addFields[R any](s *surface, fields []format.Field[R]) {
	for _, f := range fields {
		if f.Letter != 0 && !slices.ContainsFunc(s.entries["letter"], func(e entry) bool { return e.name == string(f.Letter) }) {
			s.add("letter", entry{name: string(f.Letter), verdict: verdict("", f.Note)})
		}
		if f.Name != "" && !slices.ContainsFunc(s.entries["field"], func(e entry) bool { return strings.EqualFold(e.name, f.Name) }) {
			s.add("field", entry{name: f.Name, verdict: verdict("", f.Note)})
		}
	}
}

func addAcctFields(s *surface) {
	for _, f := range format.AcctFields() {
		s.add("field", entry{name: f.Name, verdict: verdict("", format.AcctNote(f.Name))})
	}
}

// surfaces are the commands, made from the tables that they read.
func surfaces() []*surface {
	squeue := surfaceOf("squeue", listing.SqueueFlags())
	sinfo := surfaceOf("sinfo", listing.SinfoFlags())
	addFields(squeue, format.JobFields())
	addFields(squeue, format.StepFields())
	addFields(sinfo, format.NodeFields())
	sinfo.add("field", entry{name: "All", verdict: verdict("", "name the fields; --helpFormat lists them")})
	sacct := surfaceOf("sacct", listing.SacctFlags())
	sstat := surfaceOf("sstat", listing.SstatFlags())
	addAcctFields(sacct)
	addAcctFields(sstat)
	sstat.add("field", entry{name: "Pids", verdict: "refused: `Invalid field requested`: processes of steps are not listed"})
	sprio := surfaceOf("sprio", listing.SprioFlags())
	for _, c := range listing.PrioColumns() {
		sprio.add("letter", entry{name: string(c.Letter), verdict: "works"})
	}
	scontrol := surfaceOf("scontrol", control.ScontrolFlags())
	for _, v := range control.Verbs() {
		e := entry{name: v.Name, verdict: verdict("", v.Note)}
		if v.Refused() {
			e.verdict = verdict(v.Note, "")
		}
		scontrol.add("verb", e)
	}
	for _, e := range updated() {
		for _, name := range slurm.UpdateFieldNames(e.entity) {
			scontrol.add(e.kind, entry{name: name, verdict: "works"})
		}
		for _, f := range slurm.RefusedFields(e.entity) {
			scontrol.add(e.kind, entry{name: f.Name, verdict: verdict(f.Instead, "")})
		}
	}
	for _, e := range control.Entities() {
		said := verdict(e.Why, "")
		if e.Show != nil {
			said = verdict("", e.Why)
		}
		scontrol.add("entity", entry{name: e.Name, verdict: said})
	}
	return []*surface{
		jobOptions("sbatch", opt.Sbatch), jobOptions("srun", opt.Srun), jobOptions("salloc", opt.Salloc),
		squeue, sinfo, surfaceOf("scancel", control.ScancelFlags()), scontrol, sacct, sprio, surfaceOf("sdiag", control.SdiagFlags()),
		surfaceOf("sshare", slices.Concat(accounts.SshareFlags(), accounts.TableOptionFlags('h', 'o'))), surfaceOf("sreport", slices.Concat(accounts.SreportFlags(), accounts.TableOptionFlags('n', 0))),
		surfaceOf("sacctmgr", slices.Concat(accounts.SacctmgrFlags(), accounts.TableOptionFlags('n', 0))), surfaceOf("sattach", steps.SattachFlags()), surfaceOf("swait", steps.SwaitFlags()),
		surfaceOf("sbcast", steps.SbcastFlags()), sstat, surfaceOf("scrontab", submit.ScrontabFlags()), surfaceOf("strigger", control.StriggerFlags()),
	}
}

// updated are the kinds of names that the fields of scontrol update have here.
func updated() []struct {
	kind   string
	entity slurm.Entity
} {
	return []struct {
		kind   string
		entity slurm.Entity
	}{{"jobfield", slurm.UpdateJob}, {"nodefield", slurm.UpdateNode}, {"partitionfield", slurm.UpdatePartition}, {"reservationfield", slurm.UpdateReservation}}
}

// unread says why commands do not read a variable that the manual names.
func unread() map[string]string {
	const (
		config = "without effect: commands read no configuration"
		fanout = "without effect: the tasks' PMI speaks with the daemon of their node"
		option = "not read: give the option"
	)
	return map[string]string{
		"SLURM_CONF": config, "SLURM_CONF_OUT": config, "SLURM_DEBUG_FLAGS": "without effect: commands have no such flags; setdebug is for the daemons",
		"SLURM_YAML":                    "without effect: YAML has one layout",
		"SLURM_STEP_KILLED_MSG_NODE_ID": "without effect: the end of a job is said once, by the node of its script",
		"PMI_FANOUT":                    fanout, "PMI_FANOUT_OFF_HOST": fanout, "PMI_TIME": fanout, "SLURM_PMI_KVS_NO_DUP_KEYS": fanout,
		"SBATCH_POWER": "without effect, as in Slurm 26.05, which has no option of that name", "SALLOC_POWER": "as SBATCH_POWER", "SLURM_POWER": "as SBATCH_POWER",
		"SLURMD_DEBUG":         "not read: root gives --slurmd-debug",
		"SLURM_DIST_PLANESIZE": "read only beside SLURM_DISTRIBUTION=plane", "SLURM_NTASKS_PER_GPU": option,
	}
}

// addVariables adds the input variables that the manual has. One stands for an option
// with its name, or it is in the text of the commands, or unread has it.
func (s *surface) addVariables(t *testing.T, sources string) {
	t.Helper()
	p := map[string]opt.Program{"sbatch": opt.Sbatch, "srun": opt.Srun, "salloc": opt.Salloc}[s.command]
	of := map[string]string{}
	for _, o := range opt.OptionHelp(p) {
		for _, v := range o.Variables(p) {
			of[v] = verdict(o.Refuse, o.Note)
		}
	}
	for _, d := range documented(t, s.command) {
		name, ok := strings.CutPrefix(d, "variable=")
		if !ok {
			continue
		}
		prefix, rest, _ := strings.Cut(name, "_")
		says := of[name]
		if note := unread()[name]; says == "" && note != "" {
			says = verdict("", note)
		}
		for _, e := range s.entries["option"] {
			if says == "" && p == 0 && e.name == strings.ToLower(strings.ReplaceAll(rest, "_", "-")) {
				says = e.verdict
			}
		}
		if says == "" {
			says = "works"
		}
		read := strings.Contains(sources, `"`+name+`"`) || strings.Contains(sources, `"`+rest+`"`) ||
			strings.Contains(sources, `WithVariables("`+prefix+`_"`) && strings.Contains(sources, `"`+strings.ToLower(strings.ReplaceAll(rest, "_", "-"))+`"`)
		if says == "works" && of[name] == "" && !read {
			t.Errorf("%s: nothing reads %s", s.command, name)
		}
		s.add("variable", entry{name: name, verdict: says})
	}
}

// unset says why jobs do not have a variable that the manual names.
func unset(name string) string {
	for prefix, why := range map[string]string{
		"SLURM_CONTAINER": "not set: --container is refused", "SBATCH_MEM_BIND": "SLURM_MEM_BIND has it, as in Slurm 26.05",
		"SLURM_GPU_BIND": "SLURM_TRES_BIND has it, as in Slurm 26.05", "SLURM_JOB_NODES": "SLURM_JOB_NUM_NODES has it, as in Slurm 26.05",
		"SLURM_OOMKILLSTEP": "SLURM_OOM_KILL_STEP has it, as in Slurm 26.05",
	} {
		if strings.HasPrefix(name, prefix) {
			return why
		}
	}
	return ""
}

// addOutputs adds the variables that jobs and steps have by the manual. One that is in no
// source must have a reason.
func (s *surface) addOutputs(t *testing.T, sources string) {
	t.Helper()
	for _, d := range documented(t, s.command) {
		name, ok := strings.CutPrefix(d, "output=")
		if !ok {
			continue
		}
		why := unset(name)
		if why == "" && !strings.Contains(sources, `"`+name) {
			t.Errorf("%s: nothing sets %s", s.command, name)
		}
		s.add("output", entry{name: name, verdict: verdict("", why)})
	}
}

// readSources is the text of what is in some directories.
func readSources(t *testing.T, dirs ...string) string {
	t.Helper()
	var b strings.Builder
	for _, dir := range dirs {
		names, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil || len(names) == 0 {
			t.Fatalf("%s: no sources (%v)", dir, err)
		}
		for _, name := range names {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			b.Write(text)
		}
	}
	return b.String()
}

// documented are the names that the manual of Slurm 26.05 has for a command, as
// "kind name" lines.
func documented(t *testing.T, command string) []string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", "documented", command+".txt"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(strings.ReplaceAll(strings.TrimSpace(string(data)), " ", "="))
}

// is tells whether a documented name is one of an entry. scontrol's names may be
// cut short.
func (e *entry) is(kind, name string) bool {
	if kind == "option" || kind == "letter" {
		return e.name == name
	}
	return strings.EqualFold(e.name, name) || (kind == "verb" || kind == "entity") && strings.HasPrefix(e.name, name)
}

// page writes docs/compatibility.md.
func page(t *testing.T, all []*surface) string {
	var b strings.Builder
	b.WriteString("# How far the commands are Slurm's\n\n" +
		"This page is made from the tables that the commands read (`make generate`) and checked by a test: what the manual of Slurm 26.05 names and\n" +
		"a table lacks fails the build. A name that the manual lacks is marked with `+`: an older spelling, or ours.\n\n" +
		"*Works* means Slurm's meaning. *Refused* means an error that names the thing and says what to use instead, with exit code 1:\n" +
		"`COMMAND: error: Option --NAME is not supported: WHAT TO DO`. Options that only root may give are refused to others first, with Slurm's text.\n" +
		"A site adds options of its own to sbatch, salloc and srun by `[[option]]` in the cluster file, where Slurm has SPANK plug-ins (docs/cluster-toml.md).\n" +
		"All commands answer `--autocomplete=START`, by which Slurm's completion for bash (`slurm_completion.sh`) asks for their options.\n" +
		"What `--dependency` refuses: `expand` (`Requested operation not supported on this system`: running jobs get no more nodes).\n\n" +
		"An operator may give a running job other `Licenses=` as far as they are free (Slurm gives out more than there are); its user may give all back.\n" +
		"A running job gives nodes back with `scontrol update JobId= NumNodes=` or `NodeList=`; `sacct -D` then has a record of each size, and its steps in the last one.\n" +
		"Nodes that `scontrol create` makes are tables at the end of the cluster file, where `muster conf history` shows them; a file that is applied without\n" +
		"them removes them. A new node registers with a certificate of its own (docs/installing.md).\n\n" +
		"`sacctmgr load` reads files that Slurm's `sacctmgr dump` wrote. It takes all of a file or nothing, and lists what it adds in lines instead of\n" +
		"tables; a QOS that the file brings may be named in it; a file of another cluster needs `cluster=`; options of limits that are not offered are\n" +
		"refused with the number of the line. `sacctmgr dump` writes no log of its lines.\n" +
		"All flags of a QOS are there; limits of a Relative one follow nodes and partitions at once, and RequiresReservation acts where QOS are enforced. With PartitionMaxNodes a job that gives a range of nodes gets\n" +
		"more than the partition's MaxNodes only if it needs them. UsageThreshold is judged where associations are enforced, by the planner alone: fair shares\n" +
		"do not change with starts. Jobs of a QOS with NoReserve, or below MinPrioThreshold, get no planned start.\n\n" +
		"A job that had to wait for room under GrpJobsAccrue or MaxJobsAccrue begins to gather age with the next calc_period after there is some; of an array\n" +
		"as many tasks as there is room for, under the array's own id, where Slurm gives each an id of its own.\n" +
		"`sacct` has all jobs unless the cluster file says for how long (`keep_jobs`, `keep_steps`; docs/cluster-toml.md). Jobs that are older are not listed, by\n" +
		"their ids neither; a job whose steps were deleted has the line of its script, with what the steps used in it. `sacctmgr archive dump` has\n" +
		"nothing to do, since controllers pack and delete by themselves, and takes no options; `archive load` names `muster import`.\n" +
		"Tasks of an array that are cancelled before they start, while others of it wait, are listed by `sacct -D` alone; Slurm keeps nothing of them.\n" +
		"`--json` and `--yaml` have one form, that of data_parser/v0.0.45. Those from v0.0.42 on may be named, and a warning in the document says which it has; older ones, and the flag `complex`, are refused.\n" +
		"`sacctmgr show` has JSON and YAML of accounts, associations, clusters, QOS, TRES, users and workload keys, as 26.05 has. An `id` in them, and in `sshare --json`,\n" +
		"is made from the names of what it stands for: the same names always have the same one.\n" +
		"`sacctmgr show problem` lists accounts without users only. `show transactions` has the values that were set under our names of fields, a line for each\n" +
		"record that was changed; `show events` has nodes that were down or drained; `show stats` has the calls of the controller that answers.\n" +
		"`sdiag` counts since the leader began or was reset, not since midnight; calls that Slurm has no message for stand there under their own names, with the number 0.\n" +
		"`sacctmgr modify` knows RawUsage=0, of a QOS too: other values are refused.\n" +
		"`sacctmgr modify job` changes records of jobs that have ended. Of their TRES operators may change cpu, mem, billing and energy, which reports then count; a DerivedExitCode of 49 is shown as 49:0, where Slurm 26.05.3 takes it for a signal. A user gets another name (NewName) once he has no jobs; what was recorded keeps the old one.\n" +
		"An account is deleted with all that is below it; Slurm keeps the names of those accounts, without associations.\n" +
		"Workload keys belong to users, and are demanded of jobs with `wckeys` in `policy.enforce`; jobs of users without a default have none, not `*`.\n\n" +
		"The same tree and 1,888 jobs were taken through Slurm 26.05.3 with slurmdbd and MariaDB and, by `muster import`, through Muster (test/e2e TestHistoryOfSlurm), and 2,043 and 400 jobs\n" +
		"through 22.05.8; `testdata/history/record` there makes more on a host that has Slurm. `sacct` had the same in 36 fields of each job and step that ran,\n" +
		"`sshare -l -a -m -P` the same digits with a half-life of 0, `sreport` the same numbers. What differs: TRESRunMins, where Slurm leaves a remainder of floating point. What ran with a user's\n" +
		"default workload key counts for that key in all reports; Slurm lists it apart as `*KEY`, and leaves it out of job sizes by workload key. What ran without a key has no line.\n\n" +
		"`sreport reservation utilization` was compared with 22.05.8, too: one that lasts has its planned end, and what is left until then is idle. One that has not begun is not\n" +
		"listed here, also if it begins in the present hour; one that is given other nodes or licences has a line for each, one with other users, flags or comment has not;\n" +
		"`format=` does not know Associations, Flags and ReservationId; nor does that of other reports know TresCount.\n\n" +
		"With a half-life, use and fair shares come to those of Slurm 22.05.8 to 1 in 10,000 (state TestUseDecaysAsInSlurm). What a job used between the last\n" +
		"PriorityCalcPeriod and its end counts always; Slurm 22.05.8 leaves it out where limits are not enforced.\n\n" +
		"Limits are judged as in Slurm: first those of the partition's QOS, then those of the job's own (the other way round with OverPartQOS), then those of\n" +
		"its association and the ones above it; what one of them sets, none behind it sets again. A job for several partitions must pass the submit\n" +
		"limits of each. What differs: what running jobs have left (GrpTRESRunMins, MaxTRESRunMinsPerUser and PerAccount) falls\n" +
		"second by second, not once in each PriorityCalcPeriod, and is counted without UsageFactor; a job that is being ended at its time limit has nothing left.\n" +
		"With safe limits GrpTRESMins counts it, too; what running jobs used since use was last brought up to date (once in each calc_period) is in neither.\n" +
		"When GrpTRESMins or GrpWall is used up, running jobs end as TIMEOUT unless limits are safe, once use was brought up to date; in Slurm up to half a minute after that. As there such\n" +
		"limits of the account root keep jobs from starting, but end none.\n" +
		"A job that is cancelled while it goes back to the queue is CANCELLED in sacct, where Slurm 26.05 leaves the record of its last attempt, REQUEUED, as the last.\n" +
		"A job without --time in a partition without a default gets the longest that MaxWall, or the GrpWall of its QOS, allows, and follows them while it waits.\n" +
		"A job of a QOS with UsageFactor 0 starts, and runs on, whatever others have used.\n" +
		"Nodes that a holder has several jobs on count for each of them in GrpTRES=node and its like. LimitFactor and UsageFactor take three decimals, UsageThreshold six.\n\n" +
		"A node reads what its processors and their memory consume (RAPL, by Linux's powercap; most virtual machines have none). It counts for the jobs that are there,\n" +
		"for each in full, when they leave the node. GrpTRESMins=energy=N holds for it, where a minute is one of 60 J, as in sreport; Slurm takes limits on energy and\n" +
		"holds nobody to them. Others are refused: nobody knows what a job will consume.\n")
	headings := map[string]string{
		"option": "Option", "variable": "Input variable", "output": "Variable of a job or step", "letter": "Letter of -o", "field": "Field of -O or --format", "verb": "Command word", "entity": "scontrol show",
		"jobfield": "Field of update JobId=", "nodefield": "Field of update NodeName=", "partitionfield": "Field of create and update PartitionName=",
		"reservationfield": "Field of create and update ReservationName=",
	}
	for _, s := range all {
		known := documented(t, s.command)
		fmt.Fprintf(&b, "\n## %s\n", s.command)
		for _, kind := range s.kinds {
			fmt.Fprintf(&b, "\n| %s | |\n|---|---|\n", headings[kind])
			entries := slices.Clone(s.entries[kind])
			slices.SortStableFunc(entries, func(a, b entry) int { return strings.Compare(a.name, b.name) })
			for _, e := range entries {
				name := e.name
				switch kind {
				case "option":
					name = strings.TrimSpace(e.short + " --" + e.name)
				case "letter":
					name = "%" + e.name
				}
				mark := ""
				if !slices.ContainsFunc(known, func(d string) bool {
					k, n, _ := strings.Cut(d, "=")
					return k == kind && e.is(kind, n)
				}) {
					mark = " +"
				}
				fmt.Fprintf(&b, "| `%s`%s | %s |\n", name, mark, e.verdict)
			}
		}
	}
	answers(&b)
	return b.String()
}

// answers writes the differences that test/slurmdiff knows.
func answers(b *strings.Builder) {
	b.WriteString("\n## Answers that differ\n\n" +
		"`test/slurmdiff` gives the same command lines to Muster and has Slurm 26.05.3's answers to them. A difference that is not in this table fails it.\n" +
		"*Cases* is a pattern of the command lines (behind the name of what was there before, for commands that change things), *where* one of what differs:\n" +
		"the exit code, an output, a field of the job's record, or a variable of its environment. Of 7,344 of the submits, Debian's Slurm 22.05.8 ended 6,747 with the\n" +
		"same exit code as 26.05.3, and 6,164 with the same texts, too.\n\n| Cases | Where | Why |\n|---|---|---|\n")
	pattern := func(text string) string {
		if text == "" {
			return "all"
		}
		return "`" + strings.ReplaceAll(text, "|", `\|`) + "`"
	}
	for _, r := range slurmdiff.Reasons() {
		fmt.Fprintf(b, "| %s | %s | %s |\n", pattern(r.Cases), pattern(r.Where), r.Why)
	}
}

// TestCompatibility: every name of the manual is in a table, and the page says
// what the tables say.
func TestCompatibility(t *testing.T) {
	all := surfaces()
	commands := readSources(t, "cli", "submit", "steps", "listing", "accounts", "control", "../../api", "../../api/slurm")
	jobs := readSources(t, "submit", "steps", "../../api/slurm", "../../noded", "../../noded/steps", "../../noded/shepherd")
	for _, s := range all {
		s.addVariables(t, commands)
		s.addOutputs(t, jobs)
		for _, d := range documented(t, s.command) {
			kind, name, _ := strings.Cut(d, "=")
			if !slices.ContainsFunc(s.entries[kind], func(e entry) bool { return e.is(kind, name) }) {
				t.Errorf("%s: the manual's %s %s is in no table", s.command, kind, name)
			}
		}
	}
	want := page(t, all)
	if os.Getenv("MUSTER_GENERATE") != "" {
		if err := os.WriteFile(compatibilityPage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(compatibilityPage)
	if err != nil || string(got) != want {
		t.Errorf("%s is not what the tables say (%v); run make generate", compatibilityPage, err)
	}
}

// TestRefusedOptions: each option that a table refuses is refused with its reason
// and exit code 1, before anything is asked of the cluster.
func TestRefusedOptions(t *testing.T) {
	for command, flags := range map[string][]opt.Flag{
		"sacct": listing.SacctFlags(), "scancel": control.ScancelFlags(), "scontrol": control.ScontrolFlags(), "sdiag": control.SdiagFlags(), "sattach": steps.SattachFlags(), "sbcast": steps.SbcastFlags(),
		"sstat": listing.SstatFlags(), "sshare": accounts.SshareFlags(), "sacctmgr": accounts.SacctmgrFlags(), "strigger": control.StriggerFlags(), "squeue": listing.SqueueFlags(), "sinfo": listing.SinfoFlags(), "sprio": listing.SprioFlags(),
	} {
		for _, f := range flags {
			if f.Refuse == "" {
				continue
			}
			word := "--" + f.Name
			if f.Arg == opt.RequiredArg {
				word += "=1"
			}
			code, stdout, stderr := runHere(t, t.TempDir(), "", command, word)
			want := fmt.Sprintf("%s: error: Option --%s is not supported: %s\n", command, f.Name, f.Refuse)
			if code != 1 || stdout != "" || stderr != want {
				t.Errorf("%s %s: exit %d, stdout %q, stderr %q; want %q", command, word, code, stdout, stderr, want)
			}
		}
	}
}
