package opt

import (
	"slices"
	"strconv"
	"strings"
	"sync"

	"muster/api"
	"muster/api/slurm"
)

// StepOptions is what the options come to that only srun and salloc have.
type StepOptions struct {
	Label      bool
	Unbuffered bool
	Exact      bool
	Overlap    bool
	MultiProg  bool
	Terminal   bool // --pty
	EndRules
	TreeWidth    uint32 // api.StepStart.Width
	Relative     int32  // -1: not given
	Immediate    int32  // seconds; -1: not given, 0: at once
	JobID        string // --jobid
	Ports        int32  // api.StepRequest.Ports
	NoStatus     bool   // --disable-status
	Launcher     bool   // --external-launcher
	ShareNodes   bool   // --exclusive=allocation: the nodes are the job's alone, their CPUs not the step's
	NoShell      bool   // salloc --no-shell
	KillCommand  uint8  // signal for salloc's command when its allocation ends by itself; 0: none
	Bell, NoBell bool
	Bcast        bool   // --bcast
	BcastTo      string // where the program is copied to; "": the working directory
	SendLibs     bool   // with Bcast: its shared libraries, too
	BcastExclude string // directories whose libraries are not sent, or NONE; "": those of the system
	Async        bool
	Quit         bool    // --quit-on-interrupt
	KeepCounts   bool    // --preserve-env
	Ignore       []uint8 // signals that srun does nothing about
	HetGroup     string
	MPI          string
	Prolog       string         // program before the step on srun's host; "" and "none": none
	Epilog       string         // the same after it
	TaskProlog   string         // program before each task; "": none
	TaskEpilog   string         // the same after it
	CPUBind      *slurm.CPUBind // nil: not given
	MemBind      *slurm.MemBind
}

// EndRules say when tasks count as ended, and when their step is ended for them.
type EndRules struct {
	KillOnBad    string // --kill-on-bad-exit: "" for not given, "0", or else yes
	KillOnOOM    bool   // --oom-kill-step
	WaitChildren bool   // --wait-for-children
	Wait         uint32 // seconds after the first task's end; 0: for ever
}

// runFlag makes a line of the table of srun's own options.
func runFlag(name string, short byte, help string, set func(*StepOptions), env ...string) Option {
	return flag(name, short, help, func(o *Options) { set(&o.Step) }, env...).only(Srun)
}

// stepTable has the long options of srun(1) and salloc(1) of Slurm 26.05 that
// sbatch does not have. It is never changed, and made when it is first asked for.
var stepTable = sync.OnceValue(stepOptions)

func stepOptions() []Option {
	return []Option{
		flag("async", 0, "leave when the step has begun; the nodes write its output", func(o *Options) { o.Step.Async = true }).only(Srun).
			differs("srun leaves when the step has begun, not when it waits, and a process of it stays on the host; it ends when that ends"),
		opt("bcast", 0, "copy the program to the nodes first", func(o *Options, v string) error {
			o.Step.Bcast = true
			o.Step.BcastTo = v
			return nil
		}, "SLURM_BCAST").only(Srun),
		req("bcast-exclude", 0, "directories whose libraries --send-libs does not copy, or NONE", text(func(o *Options) *string { return &o.Step.BcastExclude })).only(Srun),
		flag("bell", 0, "ring the bell when the allocation is granted", func(o *Options) {
			o.Step.Bell = true
			o.Step.NoBell = false
		}, "SBATCH_BELL").only(Salloc),
		opt("compress", 0, "for compatibility: what --bcast copies is sent as it is", setCompress).only(Srun).
			differs("without effect on what arrives: the file is sent as it is"),
		req("cpu-bind", 0, "how tasks are bound to CPUs: none, cores, map_cpu:0,1, …", setCPUBind, "SLURM_CPU_BIND").only(Srun).each().
			differs("map_cpu and mask_cpu hold for all steps, as far as the CPUs are the step's; a socket is a NUMA domain"),
		req("mem-bind", 0, "how tasks are bound to memory: local, rank, map_mem:LIST, mask_mem:LIST or none; prefer", setMemBind, "SLURM_MEM_BIND").only(Srun).each(),
		runFlag("disable-status", 'X', "one SIGINT is enough", func(r *StepOptions) { r.NoStatus = true }, "SLURM_DISABLE_STATUS"),
		runFlag("external-launcher", 0, "a step for a launcher of tasks: it shares all that the job has on its nodes", func(r *StepOptions) {
			r.Launcher = true
			r.Overlap = true
		}),
		req("ignore-signals", 0, "signals that srun does nothing about", setIgnored).only(Srun),
		req("msg-timeout", 0, "kept for compatibility: a lost node is known by its connection", func(o *Options, v string) error {
			_, err := number("msg-timeout", v, 0, 1<<30)
			return err
		}, "SLURM_MSG_TIMEOUT").only(Srun),
		runFlag("quit-on-interrupt", 0, "one SIGINT ends the step", func(r *StepOptions) { r.Quit = true }, "SLURM_QUIT_ON_INTERRUPT"),
		req("treewidth", 0, "how many nodes are reached at once, the others through them (16); off: all", setTreeWidth, "SLURM_TREE_WIDTH").only(Srun),
		runFlag("wait-for-children", 0, "a task ends when all processes that it started have ended", func(r *StepOptions) { r.WaitChildren = true }),
		req("epilog", 0, "program that srun runs after the step, on its own host", func(o *Options, v string) error {
			o.Step.Epilog = v
			return nil
		}, "SLURM_EPILOG").only(Srun).
			differs("runs before an allocation that srun asked for is given back; with several components it runs once, for the first"),
		runFlag("exact", 0, "only as many CPUs as the tasks need", func(r *StepOptions) { r.Exact = true }, "SLURM_EXACT"),
		req("het-group", 0, "component of a heterogeneous job", func(o *Options, v string) error {
			o.Step.HetGroup = v
			return nil
		}, "SLURM_HET_GROUP").only(Srun).each(),
		opt("immediate", 'I', "give up if the resources are not there within so many seconds", setImmediate, "SBATCH_IMMEDIATE").only(Srun | Salloc),
		req("jobid", 0, "run in this allocation", func(o *Options, v string) error {
			o.Step.JobID = v
			return nil
		}).only(Srun | Salloc),
		opt("kill-command", 'K', "signal for the command when its allocation ends by itself; without a name TERM", setKillCommand, "SBATCH_KILL_CMD").only(Salloc),
		opt("kill-on-bad-exit", 'K', "end the step when a task fails", setKillOnBad, "SLURM_KILL_BAD_EXIT").only(Srun),
		runFlag("label", 'l', "put the task number before each line", func(r *StepOptions) { r.Label = true }, "SLURM_LABELIO"),
		req("mpi", 0, "how an MPI program's processes find each other: pmi2 for MPICH, pmix for Open MPI, none; list says so", setMPI, "SLURM_MPI_TYPE").only(Srun).
			differs("pmi2 and pmix imply --kill-on-bad-exit; with pmix no process is started by another (MPI_Comm_spawn): mpirun in an allocation does that; pmix_vN means pmix"),
		runFlag("multi-prog", 0, "the argument is a file that names the program of each task", func(r *StepOptions) { r.MultiProg = true }, "SLURM_MULTI_PROG"),
		no("no-allocate", 'Z', NoArg, "a step belongs to a job").only(Srun),
		flag("no-bell", 0, "do not ring the bell", func(o *Options) {
			o.Step.Bell = false
			o.Step.NoBell = true
		}, "SBATCH_NO_BELL").only(Salloc),
		flag("no-shell", 0, "leave when the allocation is granted", func(o *Options) { o.Step.NoShell = true }, "SBATCH_NO_SHELL").only(Salloc),
		runFlag("overlap", 0, "share what the step gets with other steps", func(r *StepOptions) { r.Overlap = true }, "SLURM_OVERLAP"),
		runFlag("preserve-env", 'E', "tasks see SLURM_NNODES, SLURM_JOB_NUM_NODES and SLURM_NTASKS as srun does", func(r *StepOptions) { r.KeepCounts = true }, "SLURM_PRESERVE_ENV"),
		req("prolog", 0, "program that srun runs before the step, on its own host", func(o *Options, v string) error {
			o.Step.Prolog = v
			return nil
		}, "SLURM_PROLOG").only(Srun).
			differs("its failure ends the step before any task begins, with exit code 1; with several components it runs once, for the first"),
		opt("pty", 0, "task 0 gets a terminal", func(o *Options, v string) error {
			if v != "" {
				return &OptionError{Text: "--pty=" + v + " is not supported: give srun the terminal itself", Code: 1}
			}
			o.Step.Terminal = true
			return nil
		}).only(Srun),
		req("relative", 'r', "number of the first node of the allocation", setRelative).only(Srun).each(),
		opt("resv-ports", 0, "reserve ports for the step, and name them in SLURM_STEP_RESV_PORTS", setPorts).only(Srun).each().
			differs("only steps that ask for ports get some, and always one range"),
		opt("send-libs", 0, "with --bcast: copy the program's shared libraries, too: yes or no", setSendLibs).only(Srun),
		req("slurmd-debug", 0, "root only; the node's log has its own level", func(o *Options, v string) error {
			if o.in.UID != 0 {
				return &OptionError{Text: "Use of --slurmd-debug is allowed only for root and SlurmUser(root)", Code: 255}
			}
			if slices.Contains(strings.Fields("quiet fatal error info verbose debug debug2 debug3 debug4 debug5"), strings.ToLower(v)) {
				return nil
			}
			_, err := number("slurmd-debug", v, 0, 9)
			return err
		}).only(Srun),
		req("task-epilog", 0, "program that runs after each task, as its user", func(o *Options, v string) error {
			o.Step.TaskEpilog = v
			return nil
		}, "SLURM_TASK_EPILOG").only(Srun),
		req("task-prolog", 0, "program that runs before each task, as its user", func(o *Options, v string) error {
			o.Step.TaskProlog = v
			return nil
		}, "SLURM_TASK_PROLOG").only(Srun),
		req("threads", 'T', "kept for compatibility: launching needs no threads", func(o *Options, v string) error {
			_, err := number("threads", v, 1, 1<<16)
			return err
		}, "SLURM_THREADS").only(Srun),
		runFlag("unbuffered", 'u', "output as it comes", func(r *StepOptions) { r.Unbuffered = true }, "SLURM_UNBUFFEREDIO").
			differs("with --label a line is shown when it is complete"),
		req("wait", 'W', "end the others so many seconds after the first task has ended", setWait, "SLURM_WAIT").only(Srun),
		no("x11", 0, OptionalArg, "use ssh -X to a node of the job, where the site lets its users in").only(Srun | Salloc),
	}
}

// refused makes an option of the table one that is refused.
func (o Option) refused(why string) Option {
	o.Set = nil
	o.Refuse = why
	o.Help = ""
	return o
}

func setMPI(o *Options, v string) error {
	if version, ok := strings.CutPrefix(v, "pmix_v"); ok && len(version) == 1 && version >= "2" && version <= "6" {
		v = "pmix" // servers and clients of these versions understand each other
	}
	switch v {
	case "openmpi": // an old name of it
		v = "none"
	case "none", "list", "pmi2", "pmix":
	default:
		return &OptionError{Explain: "MPI: Cannot create context for mpi/" + v + "\nMPI: Unable to load any plugin", Text: "Invalid MPI type '" + v + "', --mpi=list for acceptable types", Code: 1}
	}
	o.Step.MPI = v
	if (v == "pmi2" || v == "pmix") && o.Step.KillOnBad == "" {
		o.Step.KillOnBad = "1" // the others would wait for ever
	}
	return nil
}

func setKillOnBad(o *Options, v string) error {
	if v == "" {
		v = "1"
	}
	n, err := number("kill-on-bad-exit", v, 0, 1<<31-1)
	o.Step.KillOnBad = strconv.FormatInt(n, 10)
	return err
}

func setKillCommand(o *Options, v string) error {
	if v == "" {
		v = "TERM"
	}
	var ok bool
	o.Step.KillCommand, ok = slurm.ParseSignalName(v)
	if !ok {
		return refuse("kill-command")
	}
	return nil
}

func setImmediate(o *Options, v string) error {
	if v == "" {
		o.Step.Immediate = 1 // what Slurm does, where its manual says 5
		return nil
	}
	n, err := number("immediate", v, 0, 1<<30)
	o.Step.Immediate = int32(n)
	return err
}

func setIgnored(o *Options, v string) error {
	for name := range strings.SplitSeq(v, ",") {
		n, ok := slurm.ParseSignalName(name)
		if !ok {
			return &OptionError{Text: "Invalid signal name or number: " + name, Code: 255}
		}
		o.Step.Ignore = append(o.Step.Ignore, n)
	}
	return nil
}

// setTreeWidth reads how wide the tree of a step's nodes is.
func setTreeWidth(o *Options, v string) error {
	n, err := strconv.ParseUint(v, 10, 16)
	switch {
	case strings.EqualFold(v, "off"):
		n = api.DirectNodes
	case err != nil:
		return &OptionError{Text: "Invalid --treewidth value: " + v, Code: 255}
	}
	o.Step.TreeWidth = uint32(n)
	return nil
}

func setPorts(o *Options, v string) error {
	if v == "" {
		o.Step.Ports = api.PortsByTasks
		return nil
	}
	n, err := number("resv-ports", v, 0, 1<<16-1)
	o.Step.Ports = int32(n)
	return err
}

func setRelative(o *Options, v string) error {
	n, err := number("relative", v, 0, 1<<20)
	o.Step.Relative = int32(n)
	return err
}

func setCompress(o *Options, v string) error {
	if v != "" && !strings.EqualFold(v, "lz4") && !strings.EqualFold(v, "none") {
		o.warnOnce("error: Compression type '" + v + "' unknown, disabling compression support.")
	}
	return nil
}

func setSendLibs(o *Options, v string) error {
	yes, ok := YesOrNo(v)
	if !ok {
		return refuse("send-libs")
	}
	o.Step.SendLibs = yes
	return nil
}

// YesOrNo reads the value of an option such as --send-libs, which means yes without one.
func YesOrNo(value string) (yes, ok bool) {
	no := strings.EqualFold(value, "no")
	return !no, no || value == "" || strings.EqualFold(value, "yes")
}

func setWait(o *Options, v string) error {
	n, err := number("wait", v, 0, 1<<30)
	o.Step.Wait = uint32(n)
	return err
}

// stepVariables are srun's input variables that are not named after sbatch's
// (srun(1), INPUT ENVIRONMENT VARIABLES). A batch script or salloc sets them.
var stepVariables = []struct{ option, name string }{
	{"ntasks", "SLURM_NPROCS"}, {"ntasks", "SLURM_NTASKS"}, {"nodes", "SLURM_JOB_NUM_NODES"}, {"cpus-per-task", "SLURM_CPUS_PER_TASK"},
	{"ntasks-per-node", "SLURM_NTASKS_PER_NODE"}, {"ntasks-per-gpu", "SLURM_NTASKS_PER_GPU"},
	{"ntasks-per-core", "SLURM_NTASKS_PER_CORE"}, {"ntasks-per-socket", "SLURM_NTASKS_PER_SOCKET"}, {"mem-per-cpu", "SLURM_MEM_PER_CPU"}, {"export", "SLURM_EXPORT_ENV"},
	{"distribution", "SLURM_DISTRIBUTION"}, {"input", "SLURM_STDINMODE"}, {"output", "SLURM_STDOUTMODE"},
	{"error", "SLURM_STDERRMODE"}, {"chdir", "SLURM_REMOTE_CWD"}, {"chdir", "SLURM_WORKING_DIR"}, {"nodefile", "SLURM_HOSTFILE"},
	{"input", "SRUN_INPUT"}, {"output", "SRUN_OUTPUT"}, {"error", "SRUN_ERROR"}, {"export", "SRUN_EXPORT_ENV"},
	{"dependency", "SLURM_DEPENDENCY"}, {"segment", "SRUN_SEGMENT_SIZE"}, {"gres", "SLURM_STEP_GRES"}, {"container", "SRUN_CONTAINER"},
	{"container-id", "SRUN_CONTAINER_ID"}, {"container-type", "SRUN_CONTAINER_TYPE"}, {"resv-ports", "SLURM_RESV_PORTS"},
	{"compress", "SLURM_COMPRESS"}, {"send-libs", "SLURM_SEND_LIBS"}, {"bcast-exclude", "SLURM_BCAST_EXCLUDE"},
	{"oom-kill-step", "SLURM_OOM_KILL_STEP"}, {"oom-kill-step", "SLURM_OOMKILLSTEP"},
}

// Variables are the input variables that stand for an option of a program.
func (opt *Option) Variables(p Program) []string {
	if p == Sbatch {
		return opt.Env
	}
	var out []string
	prefix := "SLURM_"
	if p == Salloc {
		prefix = "SALLOC_"
	}
	for _, name := range opt.Env {
		rest, ok := strings.CutPrefix(name, "SBATCH_")
		switch {
		case p == Salloc && opt.Name == "job-name": // salloc(1) has none for it
		case ok && p == Srun && (opt.Name == "export" || opt.Name == "input" || opt.Name == "output" || opt.Name == "error"):
		case ok:
			out = append(out, prefix+rest)
		default:
			out = append(out, name)
		}
	}
	if p == Srun {
		for _, v := range stepVariables {
			if v.option == opt.Name {
				out = append(out, v.name)
			}
		}
	}
	return out
}

// TaskFile tells whether a pattern names a file of its own for each task or node,
// so that the nodes open it and not srun.
func TaskFile(pattern string) bool {
	if strings.IndexByte(pattern, '\\') >= 0 {
		return false
	}
	for i := 0; i+1 < len(pattern); i++ {
		if pattern[i] != '%' {
			continue
		}
		i++
		for i < len(pattern) && pattern[i] >= '0' && pattern[i] <= '9' {
			i++
		}
		if i < len(pattern) && strings.IndexByte("tnN", pattern[i]) >= 0 {
			return true
		}
	}
	return false
}

// TaskNumber reads a file option that names one task by its number.
func TaskNumber(value string) (uint32, bool) {
	n, err := strconv.ParseUint(value, 10, 31)
	return uint32(n), err == nil && value[0] != '+'
}
