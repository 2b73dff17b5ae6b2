package slurmdiff

import (
	_ "embed"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"muster/slurm/opt"
)

// allocationOption is an option of salloc and srun whose effect shows in scontrol show job.
type allocationOption struct {
	name, value string
	field       string // the field that shows the effect
	with        string // further arguments that the option needs
}

func allocationOptions() []allocationOption {
	return []allocationOption{
		{name: "account", value: "bio", field: "Account"},
		{name: "comment", value: "note", field: "Comment"},
		{name: "constraint", value: "slow", field: "NodeList", with: "-N2"},
		{name: "contiguous", field: "Contiguous"},
		{name: "cores-per-socket", value: "2", field: "ReqB:S:C:T"},
		{name: "cpus-per-gpu", value: "3", field: "NumCPUs", with: "--gpus=1"},
		{name: "cpus-per-task", value: "3", field: "NumCPUs"},
		{name: "deadline", value: "2036-01-01", field: "Deadline", with: "-t5"},
		{name: "exclude", value: "n[1-3]", field: "NodeList"},
		{name: "exclusive", field: "NumCPUs"},
		{name: "extra", value: "note", field: "Extra"},
		{name: "extra-node-info", value: "1:2:1", field: "ReqB:S:C:T"},
		{name: "gpus", value: "2", field: "TresPerJob"},
		{name: "gpus-per-node", value: "2", field: "TresPerNode"},
		{name: "gpus-per-socket", value: "2", field: "TresPerSocket", with: "--sockets-per-node=1"},
		{name: "gpus-per-task", value: "2", field: "TresPerTask", with: "-n1"},
		{name: "gres", value: "gpu:2", field: "TresPerNode"},
		{name: "gres-flags", value: "enforce-binding", field: "GresEnforceBind", with: "--gres=gpu:1"},
		{name: "job-name", value: "named", field: "JobName"},
		{name: "licenses", value: "foo:2", field: "Licenses"},
		{name: "mail-type", value: "REQUEUE", field: "MailType"},
		{name: "mail-user", value: "user@example.org", field: "MailUser", with: "--mail-type=REQUEUE"},
		{name: "mem", value: "300", field: "MinMemoryNode"},
		{name: "mem-per-cpu", value: "300", field: "MinMemoryCPU"},
		{name: "mem-per-gpu", value: "300", field: "MemPerTres", with: "--gpus=1"},
		{name: "mincpus", value: "3", field: "MinCPUsNode"},
		{name: "nice", value: "7", field: "Nice"},
		{name: "nodelist", value: "n3", field: "NodeList"},
		{name: "nodes", value: "2", field: "NumNodes"},
		{name: "ntasks", value: "3", field: "NumTasks"},
		{name: "ntasks-per-core", value: "1", field: "NtasksPerN:B:S:C"},
		{name: "ntasks-per-gpu", value: "2", field: "NtasksPerTRES", with: "--gpus=1"},
		{name: "ntasks-per-node", value: "3", field: "NtasksPerN:B:S:C"},
		{name: "ntasks-per-socket", value: "3", field: "NtasksPerN:B:S:C"},
		{name: "overcommit", field: "NumCPUs", with: "-n3 -N1"},
		{name: "partition", value: "short", field: "Partition", with: "-t5"},
		{name: "qos", value: "high", field: "QOS"},
		{name: "threads-per-core", value: "1", field: "ReqB:S:C:T"},
		{name: "time", value: "7", field: "TimeLimit"},
		{name: "time-min", value: "3", field: "TimeMin", with: "-t7"},
		{name: "tres-per-task", value: "cpu=3", field: "NumCPUs"},
	}
}

// optionsSetup begins every probe of the options suite. It adds the accounting records that the
// options refer to, unless an earlier probe has.
const optionsSetup = `
sacctmgr -iQ add qos high >/dev/null 2>&1
sacctmgr -iQ add user daemon account=bio >/dev/null 2>&1
sacctmgr -iQ modify user daemon set qos=normal,high >/dev/null 2>&1
await eval 'scontrol show assoc_mgr flags=assoc users=daemon | grep -q Account=bio'
# allocated FIELD COMMAND... prints a field of the allocation that COMMAND makes.
allocated() {
	local field=$1
	shift
	as_user env "$@" sh -c '[ "${SLURM_PROCID:-0}" != 0 ] || scontrol show job $SLURM_JOB_ID' | tr ' ' '\n' | grep -m1 "^$field="
}
held() { job_fields $(submit -H "${@:2}" --wrap true) "$1"; }
# ran SCRIPT ARG... runs a batch job and prints its output.
ran() {
	await_end $(submit -o out "${@:2}" --wrap "$1")
	cat out
}
`

//go:embed testdata/options.txt
var optionProbes string

// observationLine matches a line of optionProbes that verifies names.
var observationLine = regexp.MustCompile(`^(s[a-z]+) (option|variable|letter|field|jobfield|verb) ([\w -]+) \| (.*)\n`)

// optionsSuite checks that options, input variables and fields have Slurm's effect. It was
// recorded on a Slurm with accounting.
func optionsSuite() probeSuite {
	s := probeSuite{name: "options", sample: 8}
	for line := range strings.Lines(optionProbes + allocationProbes()) {
		if name, ok := strings.CutPrefix(line, "probe "); ok {
			probe := newProbe(s.name, strings.TrimSpace(name), optionsSetup)
			probe.Root = true
			s.probes = append(s.probes, probe)
			continue
		}
		if len(s.probes) == 0 {
			continue // the comment at the top
		}
		if match := observationLine.FindStringSubmatch(line); match != nil {
			for _, name := range strings.Fields(match[3]) {
				s.verifies = append(s.verifies, Name{match[1], match[2], name})
			}
			line = fmt.Sprintf("set -f; echo '%s %s'=$(set +f; %s); set +f\n", match[1], match[3], match[4])
		}
		s.probes[len(s.probes)-1].Script += line
	}
	return s
}

// allocationProbes returns a probe for each of allocationOptions, in the syntax of optionProbes. It
// tries the option and its input variables with salloc and srun.
func allocationProbes() string {
	programs := map[string]opt.Program{"salloc": opt.Salloc, "srun": opt.Srun}
	var b strings.Builder
	for _, o := range allocationOptions() {
		fmt.Fprintf(&b, "probe --%s\n", o.name)
		argument := "--" + o.name
		if o.value != "" {
			argument += "=" + shellQuote(o.value)
		}
		for _, command := range []string{"salloc", "srun"} {
			fmt.Fprintf(&b, "%[1]s option %[2]s | allocated %[3]s %[1]s %[4]s -Q %[5]s\n", command, o.name, o.field, argument, o.with)
			table := opt.Describe(programs[command])
			entry := table[slices.IndexFunc(table, func(e opt.Option) bool { return e.Name == o.name })]
			for _, variable := range slices.Compact(entry.Variables(programs[command])) {
				if variable == "SLURM_STEP_GRES" || variable == "SLURM_NTASKS_PER_SOCKET" {
					continue // Slurm does not apply them to an allocation
				}
				if variable == "SLURM_NCORES_PER_SOCKET" {
					continue // undocumented; see spellingSuite
				}
				fmt.Fprintf(&b, "%[1]s variable %[2]s | allocated %[3]s %[2]s=%[4]s %[1]s -Q %[5]s\n", command, variable, o.field, shellQuote(o.value), o.with)
			}
		}
	}
	return b.String()
}
