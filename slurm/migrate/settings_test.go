package migrate

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// baseSlurmConf follows the lines of each test case, so that those keep their line numbers.
const baseSlurmConf = `
ClusterName=test
SlurmctldHost=head
NodeName=a[1-2] CPUs=4 RealMemory=8000
NodeName=b[1-2] CPUs=8 RealMemory=8000
PartitionName=p Nodes=ALL Default=YES
`

// settingCase is a Slurm configuration and the expected parts of its conversion.
type settingCase struct {
	name  string
	conf  string            // lines of slurm.conf
	files map[string]string // other files by relative path; $DIR in any file stands for their directory

	keys  []string // "section.key = literal" for a key, or "section.key" for its absence
	notes map[Kind][]string
	quiet []string // texts that no behavior change may contain
}

// convert imports the case's files.
func (c *settingCase) convert(t *testing.T) *Result {
	t.Helper()
	dir := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, "$DIR", dir)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("slurm.conf", c.conf+baseSlurmConf)
	for name, text := range c.files {
		write(name, text)
	}
	r, err := FromSlurm(filepath.Join(dir, "slurm.conf"), "UTC")
	if err != nil {
		t.Fatal(err)
	}
	r.File = []byte(strings.ReplaceAll(string(r.File), dir, "$DIR"))
	for i := range r.Notes {
		r.Notes[i].File = strings.TrimPrefix(r.Notes[i].File, dir+"/")
	}
	return r
}

// flatKeys returns the keys of a cluster file as "section.key = literal".
func flatKeys(file []byte) []string {
	var keys []string
	prefix := ""
	for line := range strings.SplitSeq(string(file), "\n") {
		if strings.HasPrefix(line, "[") {
			prefix = strings.Trim(line, "[]") + "."
		} else if strings.Contains(line, " = ") {
			keys = append(keys, prefix+line)
		}
	}
	return keys
}

func runSettingCases(t *testing.T, cases []settingCase) {
	for _, c := range cases {
		t.Run(cmp.Or(c.name, c.conf), func(t *testing.T) {
			r := c.convert(t)
			keys := flatKeys(r.File)
			for _, want := range c.keys {
				hasKey := slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, want+" = ") })
				if hasKey || strings.Contains(want, " = ") && !slices.Contains(keys, want) {
					t.Errorf("want %s (without a value: no such key)", want)
				}
			}
			for kind, texts := range c.notes {
				for _, want := range texts {
					if !slices.ContainsFunc(r.Notes, func(n Note) bool { return n.Kind == kind && strings.Contains(n.String(), want) }) {
						t.Errorf("no note of kind %d contains %q", kind, want)
					}
				}
			}
			for _, text := range c.quiet {
				if slices.ContainsFunc(r.Notes, func(n Note) bool { return n.Kind.IsChange() && strings.Contains(n.String(), text) }) {
					t.Errorf("a behavior change contains %q", text)
				}
			}
			if t.Failed() {
				t.Logf("file:\n%s\nreport:\n%s", r.File, report(t, r, false))
			}
		})
	}
}

func report(t *testing.T, r *Result, changesOnly bool) string {
	t.Helper()
	var b strings.Builder
	if err := r.WriteReport(&b, changesOnly); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestEveryParameterHasOneRule(t *testing.T) {
	text, err := os.ReadFile("testdata/parameters.txt")
	if err != nil {
		t.Fatal(err)
	}
	for name := range strings.FieldsSeq(string(text)) {
		isConverted := findRule(settingRules(), name) != nil
		isSkipped := findRule(skipRules(), name) != nil
		if isConverted == isSkipped {
			t.Errorf("%s: in settingRules: %v, in skipRules: %v; want exactly one", name, isConverted, isSkipped)
		}
	}
}

func TestDefaults(t *testing.T) {
	runSettingCases(t, []settingCase{
		{name: "no settings",
			keys: []string{"limits.max_array_size = 1001", "limits.max_jobs = 10000", "policy.expedited_requeue = false",
				"policy.constrain_memory = false", "policy.constrain_cores = false", "gres.constrain = false", "policy.track_memory", "user"},
			notes: map[Kind][]string{
				Changed: {"slurm.conf: ReturnToService=0 (default)", "dry_run"},
				Carried: {"TaskPlugin (not set): Slurm does not enforce the memory limits"},
			}},
		{conf: "Prolog=/bin/a", keys: []string{`programs.prolog_epilog_timeout = "365d"`},
			notes: map[Kind][]string{Changed: {"as with PrologFlags=Alloc"}, Carried: {"indefinitely"}}},
		{conf: "MessageTimeout=60", keys: []string{`timers.unkillable_step_timeout = "300s"`}},
		{conf: "SelectType=select/linear", keys: []string{"policy.track_memory = false"}},
		{conf: "SelectType=select/linear SelectTypeParameters=CR_Memory", keys: []string{"policy.track_memory"}},
		{conf: "GresTypes=gpu", keys: []string{"gres.one_type = false", "gres.untyped_slices = true"}},
		{conf: "AccountingStoreFlags=job_env,job_script", quiet: []string{"records the scripts"}},
	})
}

func TestDisabledFeatures(t *testing.T) {
	script := func(text string) map[string]string { return map[string]string{"job_submit.lua": text} }
	runSettingCases(t, []settingCase{
		{name: "no settings",
			keys:  []string{"access.scrontab = false", "access.x11 = false", "access.user_tokens = false", "access.containers = false", "access.metrics = false"},
			notes: map[Kind][]string{Carried: {"remove scrontab from [access]", "remove containers from [access]", "remove metrics from [access]"}}},
		{conf: "ScronParameters=enable PrologFlags=x11 AuthAltTypes=auth/jwt MetricsType=metrics/openmetrics",
			files: map[string]string{"plugstack.conf": "required spank_pyxis.so"},
			keys:  []string{"access.scrontab", "access.x11", "access.user_tokens", "access.containers", "access.metrics"},
			notes: map[Kind][]string{Changed: {"port 6821"}}},
		{name: "oci.conf", files: map[string]string{"oci.conf": "RunTimeRun=runc"}, keys: []string{"access.containers"}},
		{conf: "AuthAltTypes=auth/jwt AuthAltParameters=disable_token_creation", keys: []string{"access.user_tokens = false"}},
		{conf: "AuthAltTypes=auth/jwt AuthAltParameters=max_token_lifespan=600", keys: []string{`access.max_token_lifespan = "600s"`, "access.user_tokens"}},
		{conf: "MetricsType=metrics/openmetrics MetricsAuthUsers=prometheus", keys: []string{"access.metrics = false"},
			notes: map[Kind][]string{Changed: {"MetricsAuthUsers"}}},
		{conf: "MetricsType=metrics/openmetrics CommunicationParameters=disable_http", keys: []string{"access.metrics = false"}},
		{conf: "PartitionName=q Nodes=a1 MaxCPUsPerSocket=2", quiet: []string{"MaxCPUsPerSocket"}},
		{conf: "PartitionName=q Nodes=a1 MaxCPUsPerSocket=UNLIMITED", quiet: []string{"MaxCPUsPerSocket"}},
		{name: "script loads other files", conf: "JobSubmitPlugins=lua", files: script("dofile('/etc/site.lua')\nrequire 'posix'\n-- require('old')"),
			keys: []string{"rule.name"}, notes: map[Kind][]string{Changed: {"runs: dofile('/etc/site.lua'), require 'posix'"}}},
		{conf: "MetricsType=metrics/openmetrics PrivateData=jobs", keys: []string{"access.metrics = false"}},
		{conf: "MetricsType=metrics/openmetrics PrivateData=jobs MetricsParameters=ignore_private_data", keys: []string{"access.metrics"}},
		{conf: `AuthAltTypes=auth/jwt AuthAltParameters="jwt_key=/k, disable_token_creation"`, keys: []string{"access.user_tokens = false"}},
		{name: "separate fabrics", conf: "TopologyPlugin=topology/tree",
			files: map[string]string{"topology.conf": "SwitchName=s1 Nodes=a[1-2]\nSwitchName=s2 Nodes=b1"},
			notes: map[Kind][]string{Changed: {"nodes b2 run jobs"}}, quiet: []string{"no common parent"}},
		{name: "single fabric", conf: "TopologyPlugin=topology/tree",
			files: map[string]string{"topology.conf": "SwitchName=s1 Nodes=a[1-2]\nSwitchName=s2 Nodes=b[1-2]\nSwitchName=top Switches=s[1-2]"},
			quiet: []string{"topology.conf"}},
		{name: "script is carried over", conf: "JobSubmitPlugins=lua", files: script("return 2002"), keys: []string{"submit.program = '''", "rule.name"},
			notes: map[Kind][]string{Carried: {"program in [submit]"}}},
		{name: "script is not loaded", files: script("return slurm.ERROR"), keys: []string{"submit.program"}},
	})
}

func TestValues(t *testing.T) {
	runSettingCases(t, []settingCase{
		{conf: "FirstJobId=5000000 KillOnBadExit=1 WaitTime=30 JobRequeue=0 MaxJobCount=50k",
			keys: []string{"limits.first_job_id = 5000000", "policy.kill_on_bad_exit = true", `timers.wait_time = "30s"`, "policy.requeue = false", "limits.max_jobs = 51200"}},
		{conf: "SlurmUser=slurm", keys: []string{`user = "slurm"`, `policy.administrators = ["slurm"]`}},
		{conf: "SlurmctldHost=first(10.0.0.1) SlurmctldPort=6820-6829",
			keys:  []string{`controller.addresses = ["10.0.0.1"]`, "controller.port = 6820", "controller.votes = false"},
			notes: map[Kind][]string{Changed: {"SlurmctldHost=head: this controller cannot take over"}}},
		{conf: "Licenses=a:2,b,a:3,none:0,old*4,x@db:1",
			keys:  []string{"license.total = 5", "license.total = 1", "license.total = 4"},
			notes: map[Kind][]string{Changed: {"Licenses=x@db: not imported"}}},
		{conf: "SlurmdTimeout=0 OverTimeLimit=UNLIMITED", keys: []string{`timers.node_timeout = "365d"`, "timers.over_time_limit = 525600"}},
		{conf: "SlurmdTimeout=1 MaxArraySize=5000000 KillWait=soon", keys: []string{"timers.node_timeout", "limits.max_array_size", "timers.kill_wait"},
			notes: map[Kind][]string{Changed: {"SlurmdTimeout=1: not imported", "at most 4000001", "KillWait=soon: not imported"}}},
		{conf: "EnforcePartLimits=yes", keys: []string{`policy.enforce_part_limits = "ANY"`}},
		{conf: "PropagateResourceLimits=NONE", keys: []string{`policy.propagate_except = ["ALL"]`}},
		{conf: "PropagateResourceLimits=AS,CORE,CPU,DATA,FSIZE,NPROC,RSS,stack", keys: []string{`policy.propagate_except = ["MEMLOCK", "NOFILE"]`}},
		{conf: "PropagateResourceLimitsExcept=RLIMIT_MEMLOCK", keys: []string{`policy.propagate_except = ["MEMLOCK"]`}},
		{conf: "PreemptType=preempt/qos PreemptMode=within,priority,requeue", keys: []string{`policy.preempt_mode = "REQUEUE,WITHIN,PRIORITY"`}},
		{conf: "PreemptType=preempt/partition_prio PreemptMode=REQUEUE,WITHIN", keys: []string{`policy.preempt_mode = "REQUEUE"`}},
		{conf: "PreemptType=preempt/qos PreemptMode=GANG,SUSPEND PreemptExemptTime=-1",
			keys: []string{`policy.preempt_mode = "SUSPEND"`, `policy.preempt_exempt_time = "0s"`}, notes: map[Kind][]string{Changed: {"PreemptMode=GANG"}}},
		{conf: "PriorityMaxAge=7 PriorityDecayHalfLife=14-0 PriorityCalcPeriod=0:30 PriorityWeightTRES=CPU=10,Mem=.03,BB/cray=5,GRES/gpu=30",
			keys:  []string{`priority.max_age = "420s"`, `priority.half_life = "14d"`, `priority.calc_period = "60s"`, `priority.tres = ["cpu=10", "mem=0.03", "gres/gpu=30"]`},
			notes: map[Kind][]string{Changed: {"PriorityWeightTRES=BB/cray=5"}}},
		{conf: "HealthCheckProgram=/usr/sbin/nhc HealthCheckInterval=300 HealthCheckNodeState=idle,cycle,odd HealthCheckTimeout=90",
			keys: []string{`programs.health_check = "/usr/sbin/nhc"`, `programs.health_check_interval = "300s"`,
				`programs.health_check_node_state = "IDLE,CYCLE"`, `programs.health_check_timeout = "90s"`}},
		{conf: "MpiDefault=pmix_v4 MpiParams=ports=12000-12999", keys: []string{`programs.mpi = "pmix"`, `programs.ports = "12000-12999"`}},
		{conf: "JobCompType=jobcomp/filetxt JobCompLoc=/var/log/jobs", keys: []string{`policy.completion_file = "/var/log/jobs.jsonl"`}},
		{conf: "JobCompType=jobcomp/script JobCompLoc=/bin/log", keys: []string{"policy.completion_program"}, notes: map[Kind][]string{Changed: {"JobCompType"}}},
		{conf: "InactiveLimit=0 UsePAM=0 TmpFS=/tmp SwitchType=switch/none SchedulerType=sched/backfill JobCompType=jobcomp/none", quiet: []string{"slurm.conf:1:"}},
		{conf: "SwitchType=switch/nvidia_imex SwitchParameters=imex_channel_count=512", keys: []string{"gres.imex_channel_count = 512"}},
		{conf: "GresTypes=gpu", keys: []string{"gres.imex_channel_count = 0"}},
		{conf: "SwitchParameters=imex_dev_major=234,vnis=1-9", notes: map[Kind][]string{Changed: {"imex_dev_major", "vnis"}}},
		{conf: "InactiveLimit=60 TmpFS=/scratch SwitchType=switch/hpe_slingshot SchedulerType=sched/builtin",
			notes: map[Kind][]string{Changed: {"InactiveLimit", "TmpFS", "SwitchType", "SchedulerType"}}},
	})
}

func TestListItems(t *testing.T) {
	runSettingCases(t, []settingCase{
		{conf: "SchedulerParameters==bf_window=2880,enable_user_top,bf_continue,nohold_on_prolog_fail,kill_invalid_depend,assoc_limit_stop,bogus=1",
			keys: []string{"priority.user_top = true", "policy.hold_on_prolog_fail = false", "policy.kill_invalid_depend = true"},
			notes: map[Kind][]string{
				Changed:  {"SchedulerParameters=assoc_limit_stop:", "SchedulerParameters=bogus:"},
				Unneeded: {"SchedulerParameters=bf_window=2880,bf_continue:"},
			}},
		{conf: "SchedulerParameters=max_script_size=8388608", keys: []string{"limits.max_script = 8"}, quiet: []string{"max_script"}},
		{conf: "SchedulerParameters=bf_job_part_count_reserve=20", keys: []string{"policy.reservation_depth = 20"}, quiet: []string{"bf_job"}},
		{conf: "DependencyParameters=kill_invalid_depend", keys: []string{"policy.kill_invalid_depend = true"}},
		{conf: "SlurmctldParameters=cloud_dns,enable_expedited_requeue,enable_configless", keys: []string{"policy.expedited_requeue = true"}, quiet: []string{"SlurmctldParameters"}},
		{conf: "SlurmdParameters=l3cache_as_socket,config_overrides", keys: []string{"policy.config_overrides = true"}, notes: map[Kind][]string{Changed: {"=l3cache_as_socket:"}}},
		{conf: `LaunchParameters=enable_nss_slurm,use_interactive_step InteractiveStepOptions="--interactive --pty $SHELL -l"`,
			keys:  []string{"programs.use_interactive_step = true", `programs.interactive_step_options = "--interactive --pty $SHELL -l"`},
			notes: map[Kind][]string{Changed: {"=enable_nss_slurm:"}}},
		{conf: "TaskPluginParam=Cores,OOMKillStep", keys: []string{"policy.oom_kill_step = true"}, notes: map[Kind][]string{Changed: {"=Cores:"}}},
		{conf: "PreemptParameters=reclaim_licenses,send_user_signal", keys: []string{"policy.send_user_signal = true"}, notes: map[Kind][]string{Changed: {"=reclaim_licenses:"}}},
		{conf: "PriorityFlags=MAX_TRES_GRES,MAX_TRES,DEPTH_OBLIVIOUS", keys: []string{`priority.billing = "MAX_TRES_GRES"`, `priority.fair_share_rule = "classic"`}},
		{conf: "SelectTypeParameters=CR_CPU,CR_Pack_Nodes", keys: []string{"policy.allocate_cores = false", "policy.track_memory = false"}, notes: map[Kind][]string{Changed: {"=CR_Pack_Nodes:"}}},
		{conf: "AccountingStorageTRES=CPU,gres/gpu:h100,gres/gpuutil,license/abaqus,fs/disk,fs/lustre,ic/ofed", notes: map[Kind][]string{Changed: {"AccountingStorageTRES=fs/lustre,ic/ofed:"}}},
		{conf: "CommunicationParameters=disable_http", keys: []string{"controller.http_port = 0"}, quiet: []string{"port 6820"}},
	})
}

func TestAccess(t *testing.T) {
	runSettingCases(t, []settingCase{
		{conf: "PrivateData=events,job", files: map[string]string{"slurmdbd.conf": "PrivateData=usage,users"},
			keys: []string{`policy.private_data = ["events", "jobs", "usage", "users"]`}},
		{conf: "PrivateData=all", keys: []string{`policy.private_data = ["accounts", "events", "jobs", "nodes", "partitions", "reservations", "usage", "users"]`}},
		{conf: "PrivateData=cloud", keys: []string{"policy.private_data"}, quiet: []string{"PrivateData=cloud"}},
		{conf: "AccountingStorageEnforce=2", keys: []string{`policy.enforce = ["associations", "limits"]`}},
		{conf: "AccountingStorageEnforce=safe,qos,nosteps", keys: []string{`policy.enforce = ["associations", "limits", "qos", "safe"]`}},
		{conf: "AccountingStorageEnforce=nojobs", keys: []string{"policy.enforce"}},
		{conf: "AccountingStorageType=accounting_storage/slurmdbd", notes: map[Kind][]string{Changed: {"slurmdbd.conf: not found"}}},
		{conf: "JobSubmitPlugins=lua CliFilterPlugins=cli_filter/lua MCSPlugin=mcs/account UsePAM=1",
			files: map[string]string{"plugstack.conf": "required /lib/policy.so"},
			notes: map[Kind][]string{NotEnforced: {"JobSubmitPlugins=lua", "CliFilterPlugins", "MCSPlugin", "UsePAM", "policy.so"}}},
	})
}

func TestIsolation(t *testing.T) {
	const all = "ConstrainCores=yes\nConstrainRAMSpace=yes\nConstrainSwapSpace=yes\nConstrainDevices=yes\n"
	confined := []string{"policy.constrain_memory", "policy.constrain_cores", "gres.constrain"}
	runSettingCases(t, []settingCase{
		{conf: "TaskPlugin=task/affinity,task/cgroup", files: map[string]string{"cgroup.conf": all + "AllowedRAMSpace=100\n"}, keys: confined, quiet: []string{"cgroup.conf"}},
		{conf: "TaskPlugin=affinity", files: map[string]string{"cgroup.conf": all},
			keys:  []string{"policy.constrain_memory = false", "policy.constrain_cores", "gres.constrain = false"},
			notes: map[Kind][]string{Changed: {"confined to their cores"}, Unneeded: {"cgroup.conf:2: ConstrainRAMSpace"}}},
		{conf: "TaskPlugin=cgroup SelectTypeParameters=CR_Core", files: map[string]string{"cgroup.conf": all}, keys: []string{"policy.constrain_memory = false"}},
		{conf: "TaskPlugin=task/cgroup", files: map[string]string{"cgroup.conf": "ConstrainRAMSpace=yes\nAllowedRAMSpace=110\nSignalChildrenProcesses=yes"},
			keys:  []string{"policy.constrain_memory", "policy.constrain_cores = false", "policy.signal_children_processes = true"},
			notes: map[Kind][]string{Changed: {"instead of swapping", "AllowedRAMSpace=110"}}},
		{conf: "JobAcctGatherType=jobacct_gather/linux JobAcctGatherParams=OverMemoryKill", keys: []string{"policy.constrain_memory"}},
		{conf: "ProctrackType=proctrack/linuxproc", keys: []string{"policy.signal_children_processes = true"}, notes: map[Kind][]string{Changed: {"ProctrackType"}}},
	})
}

func TestPrograms(t *testing.T) {
	runSettingCases(t, []settingCase{
		{conf: "Prolog=/etc/prolog.d/* Prolog=local.sh PrologFlags=Alloc PrologEpilogTimeout=90",
			keys:  []string{`programs.prolog = ["/etc/prolog.d/*", "$DIR/local.sh"]`, `programs.prolog_epilog_timeout = "90s"`},
			notes: map[Kind][]string{Changed: {"Prolog=local.sh"}}, quiet: []string{"prolog.d"}},
		{conf: "Prolog=/bin/a Epilog=/bin/b PrologTimeout=60 EpilogTimeout=600", keys: []string{`programs.prolog_epilog_timeout = "600s"`},
			notes: map[Kind][]string{Changed: {"PrologTimeout=60"}}},
		{conf: `RebootProgram="/sbin/shutdown -r now"`, keys: []string{`programs.reboot = "/sbin/shutdown -r now"`, `timers.reboot_timeout = "60s"`}},
		{conf: "RebootProgram=/bin/ipmi SlurmctldParameters=reboot_from_controller", keys: []string{"programs.reboot"}, notes: map[Kind][]string{Changed: {"RebootProgram"}}},
	})
}

func TestPowerSaving(t *testing.T) {
	runSettingCases(t, []settingCase{
		{name: "programs",
			conf: "SuspendProgram=/bin/off ResumeProgram=/bin/on ResumeFailProgram=/bin/failed SuspendTime=300 SuspendTimeout=120 ResumeTimeout=900 " +
				"SuspendRate=0 ResumeRate=10 SuspendExcNodes=a[1-2]:1 SuspendExcParts=p,gone SuspendExcStates=down,drain SlurmctldParameters=idle_on_node_suspend",
			keys: []string{`power.suspend_program = "/bin/off"`, `power.resume_program = "/bin/on"`, `power.resume_fail_program = "/bin/failed"`,
				`power.suspend_time = "300s"`, `power.suspend_timeout = "120s"`, `power.resume_timeout = "900s"`, "power.suspend_rate = 0", "power.resume_rate = 10",
				`power.suspend_exc_nodes = "a[1-2]:1"`, `power.suspend_exc_parts = ["p"]`, `power.suspend_exc_states = ["down", "drain"]`, "power.idle_on_node_suspend = true"}},
		{conf: "SuspendProgram=/bin/off ResumeProgram=/bin/on SuspendTime=-1", keys: []string{"power.suspend_time"}, quiet: []string{"SuspendTime"}},
		{conf: "SuspendProgram=/bin/off SuspendTime=300", keys: []string{"power.suspend_program", "power.suspend_time"}, notes: map[Kind][]string{Unneeded: {"SuspendTime"}}},
		{name: "action on the controller", conf: "PowerAction=up Location=slurmctld Program=\"/bin/on --fast\"\nResumeProgram=up SuspendProgram=/bin/off",
			keys: []string{`power.resume_program = "/bin/on --fast"`}},
		{name: "action on the node", conf: "PowerAction=down Location=slurmd Program=/bin/halt\nResumeProgram=/bin/on SuspendProgram=down",
			keys: []string{"power.resume_program"}, notes: map[Kind][]string{Changed: {"SuspendProgram=down"}}},
	})
}

func TestScratch(t *testing.T) {
	const namespaceYAML = `defaults:
  base_path: /nvme
  clone_ns_flags: [CLONE_NEWPID]
  dir_confs:
    - {path: /tmp, tmpfs: true}
    - {path: /var/tmp}
node_confs:
  - nodes: [b1, b2]
    options: {base_path: /raid}
`
	runSettingCases(t, []settingCase{
		{conf: "JobContainerType=job_container/tmpfs", files: map[string]string{"job_container.conf": "BasePath=/scratch/%n/"},
			keys: []string{`scratch.base = "/scratch"`, "scratch.private"}},
		{conf: "NamespaceType=namespace/tmpfs", files: map[string]string{"job_container.conf": "BasePath=/s Dirs=/var/tmp\nNodeName=a[1-2] BasePath=none\nNodeName=b1 BasePath=/b"},
			keys: []string{`scratch.private = ["/var/tmp"]`, `node.scratch = "none"`}, notes: map[Kind][]string{NotEnforced: {"only some of the nodes b[1-2]"}}},
		{conf: "NamespaceType=namespace/linux", files: map[string]string{"namespace.yaml": namespaceYAML},
			keys:  []string{`scratch.base = "/nvme"`, `scratch.private = ["/tmp", "/var/tmp"]`, `node.scratch = "/raid"`},
			notes: map[Kind][]string{NotEnforced: {"namespace.yaml:3: clone_ns_flags"}}},
		{name: "no file", conf: "NamespaceType=namespace/tmpfs", keys: []string{"scratch.private"}},
		{name: "no plugin", files: map[string]string{"job_container.conf": "BasePath=/s"}, keys: []string{"scratch.base"}, notes: map[Kind][]string{Unneeded: {"job_container.conf"}}},
	})
}

func TestCompanionFiles(t *testing.T) {
	runSettingCases(t, []settingCase{
		{name: "pyxis with enroot.conf",
			files: map[string]string{
				"plugstack.conf":              "include /etc/slurm-elsewhere/plugstack.conf.d/*.conf\ninclude plugstack.conf\noptional auto_tmpdir.so mount=/tmp",
				"plugstack.conf.d/pyxis.conf": "required /usr/lib/spank_pyxis.so remap_root=1 execute_entrypoint=1 container_scope=job",
				"enroot.conf":                 "ENROOT_MOUNT_HOME   y\nENROOT_REMAP_ROOT=no\n#ENROOT_ROOTFS_WRITABLE yes",
			},
			keys:  []string{"containers.mount_home = true", "containers.writable = false", "containers.remap_root = true", `containers.scope = "job"`},
			notes: map[Kind][]string{Changed: {"execute_entrypoint=1", "plugstack.conf:3: auto_tmpdir.so"}, Carried: {"pyxis.conf:1: spank_pyxis.so"}}},
		{name: "missing include directory", files: map[string]string{"plugstack.conf": "include /etc/slurm-elsewhere/plugstack.conf.d/*.conf"},
			notes: map[Kind][]string{Changed: {"the directory does not exist"}}, quiet: []string{"syntax error"}},
		{name: "pyxis alone", conf: "PlugStackConfig=$DIR/spank.conf", files: map[string]string{"spank.conf": "required spank_pyxis.so"},
			keys: []string{"containers.mount_home"}, notes: map[Kind][]string{Changed: {"enroot.conf was not found"}}},
		{name: "unconverted files",
			files: map[string]string{"oci.conf": "RunTimeRun=x", "mpi.conf": "PMIxDebug=1", "helpers.conf": "Feature=a", "acct_gather.conf": "# empty"},
			notes: map[Kind][]string{Changed: {"oci.conf", "mpi.conf", "helpers.conf"}}, quiet: []string{"acct_gather.conf"}},
		{name: "purge", files: map[string]string{"slurmdbd.conf": "PurgeJobAfter=90days\nPurgeEventAfter=1\nPurgeResvAfter=2month\nPurgeTXNAfter=3000hours"},
			keys: []string{"limits.keep_jobs = 3", "limits.keep_events = 5", "limits.keep_steps"}},
		{name: "records that Slurm keeps", files: map[string]string{"slurmdbd.conf": "PurgeJobAfter=12\nArchiveJobs=yes\nPurgeEventAfter=1"},
			keys: []string{"limits.keep_jobs", "limits.keep_events"}, notes: map[Kind][]string{Changed: {"PurgeJobAfter", "PurgeEventAfter"}}},
	})
}

func TestUnusualInput(t *testing.T) {
	runSettingCases(t, []settingCase{
		{name: "control characters", conf: "NodeName=c1 State=DRAIN Reason=\"a\ab\xff\"", keys: []string{"node.reason = \"a\ufffdb\ufffd\""}},
		{name: "repeated controller", conf: "SlurmctldHost=head", keys: []string{"controller.votes"}},
	})
}

func TestSecretsAreNeverPrinted(t *testing.T) {
	c := settingCase{
		conf: `JobCompPass=hunter1
JobCompPass=hunter2 hunter3=hunter4
AccountingStoragePass="hunter5 hunter6"
JobCompType=jobcomp/elasticsearch JobCompLoc=https://user:hunter7@es/jobs
JobCompLoc=user:hunter8@es:9200
JobCompParams=sasl.password=hunter9
AuthAltParameters=jwt_key=hunter10,other=hunter11
AuthInfo=hunter12
DatabaseLogin=hunter13
DatabaseLogin=hunter14
SwitchParameters=fm_url=https://hunter16@fabric
RebootProgram="/bin/ipmitool -P hunter17" SlurmctldParameters=reboot_from_controller
MailProg="msmtp --password hunter35"
SlurmctldPrimaryOnProg="/bin/on` + "\t" + `hunter36"
CliFilterParameters=auth=hunter37 PrEpParameters=password=ab,hunter38
PowerAction=cycle Location=slurmctld Program="/bin/ipmitool -P hunter18"
`,
		files: map[string]string{
			"slurmdbd.conf":    "StoragePass=hunter19 hunter20=hunter21\nStoragePass=hunter22\nStorageParameters=hunter24",
			"acct_gather.conf": "ProfileInfluxDBPass=hunter25\nEnergyIPMIPassword=hunter26",
			"cgroup.conf":      "Misplaced=hunter27",
			"mpi.conf":         "PMIxEnv=API=hunter28",
			"plugstack.conf":   "optional site.so hunter29\nrequired pyxis.so other=hunter32",
			"enroot.conf":      "https_proxy http://user:hunter33@proxy\nhunter34",
		},
	}
	r := c.convert(t)
	for line := range strings.Lines(string(r.File) + report(t, r, false)) {
		if strings.Contains(line, "hunter") {
			t.Errorf("a secret appears in: %s", line)
		}
	}
}

func TestWriteReport(t *testing.T) {
	r := &Result{Notes: []Note{
		{NotEnforced, "slurm.conf", 9, "UsePAM=1", "no PAM"},
		{Changed, "oci.conf", 0, "", "not imported"},
		{Carried, "slurm.conf", 0, "MaxJobCount=10000 (default)", "kept"},
		{Unneeded, "slurm.conf", 2, "AuthType=auth/munge", "certificates"},
		{Unneeded, "slurm.conf", 3, "TreeWidth=64", "tuning"},
		{Unneeded, "slurm.conf", 4, "SlurmctldParameters=enable_stepmgr", "tuning"},
		{Unneeded, "slurm.conf", 5, "TreeWidth=32", "tuning"},
	}}
	const changes = `Behavior changes:
  slurm.conf:9: UsePAM=1: NOT ENFORCED: no PAM
  oci.conf: not imported
`
	const others = `
Carried over, with a note:
  slurm.conf: MaxJobCount=10000 (default): kept

Not needed in Muster:
  slurm.conf:2: AuthType=auth/munge: certificates
  slurm.conf: TreeWidth, SlurmctldParameters=enable_stepmgr: tuning
`
	for changesOnly, want := range map[bool]string{true: changes, false: changes + others} {
		if got := report(t, r, changesOnly); got != want {
			t.Errorf("changesOnly %v: got\n%s\nwant\n%s", changesOnly, got, want)
		}
	}
}
