// Package failure chooses the output that shows why a program has failed, and recognizes some errors in it.
//
// A wrong answer costs the user more than none. Only an exception that has ended the program is certain. Any other error
// gets a name and advice only if it is the last thing that the program said, and agrees with its exit status.
package failure

import (
	"regexp"
	"slices"
	"strings"

	"muster/job"
)

// Signature describes a kind of error.
type Signature struct {
	Name   string // stable identifier, such as "cuda_out_of_memory"
	Title  string // for a table cell
	Phrase string // continues a sentence such as "task 3 on n1 ..."
	Advice string // one or two sentences

	pattern  string         // RE2 expression for one line of output; "" if the error is recognized otherwise
	compiled *regexp.Regexp // set by NewAnalyzer
	// statuses are the exit statuses with which programs report this error, or nil if any is plausible.
	statuses []uint32
	// needsStatus is set if the pattern means something else with another status.
	needsStatus bool
	isSecondary bool  // see job.Finding
	signal      uint8 // the signal that means this error
}

// Names of the signatures that are recognized by more than a pattern, or that decide between failures.
const (
	PythonException  = "python_exception"
	MissingCommand   = "missing_command"
	MissingFile      = "missing_file"
	MountPoint       = "mount_point"
	NotExecutable    = "not_executable"
	PermissionDenied = "permission_denied"
	LaunchFailed     = "launch_failed"
	TeardownFailed   = "teardown_failed"
	ProgramError     = "program_error"
	stepRefused      = "step_refused"
	ncclError        = "nccl_error"
	nvlinkFabric     = "nvlink_fabric"
	mpiAbort         = "mpi_abort"
	mpiError         = "mpi_error"
	mpiEarlyExit     = "mpi_early_exit"
	MissingImport    = "missing_python_module"
	missingModule    = "missing_module"
	condaEnvironment = "conda_environment"
)

// Launchers whose reports are understood.
const (
	Torchrun = "torchrun"
	MPIRun   = "mpirun"
)

// Signals, by their numbers on Linux.
const (
	sigIll  = 4
	sigAbrt = 6
	sigBus  = 7
	sigFpe  = 8
	sigKill = 9
	sigSegv = 11
	sigPipe = 13
	sigTerm = 15
	sigXCPU = 24
	sigXFsz = 25
)

// errnoStatuses are the exit statuses of tools that print an errno message, and of those that abort with one.
var errnoStatuses = []uint32{1, 2, 128 + sigAbrt}

// crash returns the signature of a fatal signal.
func crash(signal uint8, name, title, phrase, advice string) Signature {
	return Signature{Name: name, Title: title, Phrase: phrase, Advice: advice, signal: signal}
}

// builtin lists the specific signatures before the general ones, because the first that matches a line applies.
var builtin = []Signature{
	{
		Name: LaunchFailed, Title: "Task could not start", Phrase: "could not be started",
		Advice: "Correct what the message names, or ask an administrator.",
	},
	{
		Name: TeardownFailed, Title: "Container not saved or stopped", Phrase: "succeeded, but its container could not be saved or stopped",
		Advice: "Correct what the message names, or ask an administrator.",
	},
	{
		Name: "cuda_out_of_memory", Title: "Out of GPU memory", Phrase: "ran out of GPU memory",
		Advice:  "Reduce the batch size or the model's share of each GPU, or request GPUs with more memory. --mem does not help.",
		pattern: `(?i)\b(CUDA|HIP|NPU|MLU|XPU|GPU)( error:| failure \d* ?)? ?'?out[ -]of[ -]memory|(cuda|torch)\.OutOfMemoryError|cudaErrorMemoryAllocation|CUDA_ERROR_OUT_OF_MEMORY|CUBLAS_STATUS_ALLOC_FAILED|RESOURCE_EXHAUSTED: Out of memory while|OOM when allocating tensor`,
	},
	{
		Name: "gpu_hardware_error", Title: "GPU hardware error", Phrase: "reported a hardware error of its GPU",
		Advice:  "Run it again with --exclude for that node, and tell an administrator.",
		pattern: `(?i)uncorrectable (ECC|NVLink) error|fallen off the bus`,
	},
	{
		Name: nvlinkFabric, Title: "NVLink fabric not working", Phrase: "could not use its node's NVLink fabric",
		Advice: "This is usually a fault of the node, whose fabric manager has stopped or was restarted. " +
			"Tell an administrator, and run it again with --exclude for that node, or with NCCL_NVLS_ENABLE=0.",
		pattern: `Failed to bind NVLink SHARP|error in the Fabric Manager or NVSwitches|transport/nvls\.cc:\d+ .*Cuda failure (1 |401 |'invalid argument)|` +
			`system not yet initialized|CUDA_ERROR_SYSTEM_NOT_READY|cudaErrorSystemNotReady`,
	},
	{
		Name: "no_gpu", Title: "GPU not available", Phrase: "could not find a GPU that it tried to use",
		Advice:  "Request enough GPUs with --gpus, and number them from 0 within each task.",
		pattern: `No (CUDA|HIP) GPUs are available|no CUDA-capable device|Found no NVIDIA driver|invalid device ordinal`,
	},
	{
		Name: "cuda_mismatch", Title: "Not built for this GPU", Phrase: "was not built for this node's GPU or driver",
		Advice:  "Install a build for the node's GPU and CUDA version, or select other nodes with --constraint.",
		pattern: `driver version is insufficient|no kernel image is available|driver on your system is too old|not compiled with CUDA`,
	},
	{
		Name: "cuda_error", Title: "CUDA error", Phrase: "had a CUDA error",
		Advice:  "Run it with CUDA_LAUNCH_BLOCKING=1 to find the call at fault. An index out of range is the usual cause.",
		pattern: `(CUDA|HIP) error: |device-side assert triggered|an illegal memory access was encountered|CUBLAS_STATUS_|cuDNN error`,
	},
	{
		Name: "rocm_error", Title: "ROCm error", Phrase: "had an error on its AMD GPU",
		Advice:  "Run it with AMD_SERIALIZE_KERNEL=3 to find the kernel at fault. If it recurs only on one node, tell an administrator.",
		pattern: `(Memory access fault|HW Exception) by GPU node-\d`,
	},
	{
		Name: "port_in_use", Title: "Port in use", Phrase: "could not listen on a port that was in use",
		Advice:  "Jobs on one node share its ports. Derive the port from $SLURM_JOB_ID.",
		pattern: `(?i)address already in use|EADDRINUSE`,
	},
	{
		Name: "loopback_address", Title: "Rank at a loopback address", Phrase: "tried to reach another rank at 127.0.1.1",
		Advice: "A node's /etc/hosts has the line \"127.0.1.1 ITS-NAME\". Ask an administrator to put the node's network address there; " +
			"muster doctor names the nodes.",
		pattern: `Connection refused, remote=\[127\.0\.1\.1\]`,
	},
	{
		Name: "rendezvous_unreachable", Title: "Rendezvous unreachable", Phrase: "could not reach the rendezvous",
		Advice: "Check that its rank started. If it did, this node may be unable to resolve that node's name, or to reach its port; " +
			"an administrator can check the names with muster health test.",
		pattern:     `client socket has timed out after \S+ while trying to connect to`,
		isSecondary: true,
	},
	{
		Name: "collective_timeout", Title: "Timed out waiting for a rank", Phrase: "timed out waiting for another rank",
		Advice:      "Look for a rank that is stuck, slow or skips a collective call. With --hang-timeout, Muster saves the state of all ranks.",
		pattern:     `(?i)collective (operation )?time(d )?out|Timed out waiting \d+ms for|DistStoreError|RendezvousTimeoutError|client socket has timed out|\b(NCCL|HCCL|gloo)\b.*\b(timed out|timeout\b[^_=])`,
		isSecondary: true,
	},
	{
		Name: "peer_lost", Title: "Lost another rank", Phrase: "lost its connection to another rank",
		Advice: "The rank that left first is at fault. Look for one that exited early or was killed.",
		pattern: `(?i)\b(gloo|NCCL|c10d|TCPStore)\b.*(closed by peer|reset by peer|broken pipe|connection refused|remote process exited)|ncclRemoteError|DistNetworkError|RendezvousC(onnection|losed)Error|SignalException: Process \d+ got signal|` +
			`Forcefully terminating all other processes|JAX distributed service detected fatal errors`,
		isSecondary: true,
	},
	{
		Name: ncclError, Title: "NCCL error", Phrase: "had an NCCL error",
		Advice:  "Run it with NCCL_DEBUG=INFO to see the cause. If it recurs only on certain nodes, tell an administrator.",
		pattern: `NCCL error|nccl(System|Internal|UnhandledCuda)Error|ncclInvalid(Usage|Argument)`,
	},
	{
		Name: "shared_memory", Title: "Out of shared memory", Phrase: "ran out of shared memory",
		Advice:  "Use fewer data loader workers or smaller batches, or raise --mem.",
		pattern: `(insufficient|out of) shared memory|unable to (write to file|allocate shared memory).*</torch_`,
	},
	{
		Name: "allocation_failed", Title: "Could not allocate memory", Phrase: "could not allocate memory",
		Advice:  "Check the size that it asked for, and ulimit -v in the script. Java has its own limit, -Xmx.",
		pattern: `^[\w.]*\b_?(Array)?MemoryError\b|std::bad_alloc|[Cc]an(not|'t) allocate memory|java\.lang\.OutOfMemoryError`,
	},
	{
		Name: MissingImport, Title: "Missing Python module", Phrase: "could not import a Python module",
		Advice:  "Activate the right environment in the script, or install the package.",
		pattern: `No module named `, statuses: []uint32{1},
	},
	{
		Name: "missing_library", Title: "Missing shared library", Phrase: "could not load a shared library",
		Advice:  "Load the module that provides the library, or add its directory to LD_LIBRARY_PATH.",
		pattern: `error while loading shared libraries|cannot open shared object file`, statuses: []uint32{1, 127},
	},
	{
		Name: "library_mismatch", Title: "Incompatible shared library", Phrase: "loaded an incompatible shared library",
		Advice:  "Run it with the modules that it was built with, or build it on a compute node.",
		pattern: "version `[^']+' not found|undefined symbol: ", statuses: []uint32{1, 127},
	},
	{
		Name: missingModule, Title: "Missing environment module", Phrase: "could not load an environment module",
		Advice:  "Find the module's name and prerequisites with module spider or module avail.",
		pattern: `Lmod has detected the following error|Unable to locate a modulefile`, statuses: []uint32{1},
	},
	{
		Name: condaEnvironment, Title: "Conda environment not activated", Phrase: "could not activate a conda environment",
		Advice:  `Check the environment's name, and run eval "$(conda shell.bash hook)" before conda activate.`,
		pattern: `Environment(Name|Location)NotFound|Run 'conda init' before|not been properly configured to use 'conda activate'`, statuses: []uint32{1},
	},
	{
		Name: NotExecutable, Title: "Program cannot be executed", Phrase: "could not execute a program",
		Advice:  "Check the program's #! line, its line endings, and that it was built for this processor.",
		pattern: `bad interpreter|cannot execute|Exec format error`, statuses: []uint32{126, 127},
	},
	{
		Name: MissingCommand, Title: "Command not found", Phrase: "could not find a command",
		Advice:  "Check the command's name, and load its module or environment in the script.",
		pattern: `: command not found|: \d+: .*: not found$|execve\(\): .*: No such file|unable to (find the specified executable|launch the specified application)`, statuses: []uint32{127},
	},
	{Name: MissingCommand, pattern: `: No such file or directory$`, statuses: []uint32{127}, needsStatus: true},
	{
		Name: "disk_quota", Title: "Disk quota exceeded", Phrase: "exceeded a disk quota",
		Advice:  "Delete files, or write to another file system. A quota may also limit the number of files.",
		pattern: `(?i)Disk quota exceeded`,
	},
	{
		Name: "disk_full", Title: "Disk full", Phrase: "wrote to a full disk",
		Advice:  "Free some space, or write to another file system. Temporary files go to $TMPDIR.",
		pattern: `No space left on device|inline_container\.cc.*(unexpected pos|file write failed)`,
	},
	{
		Name: "file_system_error", Title: "File system error", Phrase: "had a file system error",
		Advice:  "Run it again. If the error recurs, tell an administrator.",
		pattern: `Stale (NFS )?file handle|Input/output error|Transport endpoint is not connected`, statuses: errnoStatuses,
	},
	{
		Name: MountPoint, Title: "Mount point in the way", Phrase: "renamed a file across file systems, or removed a directory that is in use",
		Advice:  "Create a temporary file in the directory of its final name, and empty a mounted directory instead of removing it.",
		pattern: `Invalid cross-device link|\[Errno 16\] Device or resource busy: |cannot (remove|move) .*: Device or resource busy`, statuses: errnoStatuses,
	},
	{
		Name: "too_many_files", Title: "Too many open files", Phrase: "opened too many files",
		Advice:  "Close files sooner, or raise the limit with ulimit -n.",
		pattern: `Too many open files`,
	},
	{
		Name: PermissionDenied, Title: "Permission denied", Phrase: "was not allowed to use a file",
		Advice:  "Check the path and its permissions. A program needs chmod +x.",
		pattern: `Permission denied|Read-only file system`, statuses: []uint32{1, 2, 126},
	},
	{
		Name: MissingFile, Title: "File not found", Phrase: "could not find a file",
		Advice:  "Check the path. A relative one starts at the job's working directory, and must exist on the compute nodes.",
		pattern: `No such file or directory|^FileNotFoundError|: can't cd to |: cannot (open|create) .*: (No such file|Directory nonexistent)`, statuses: errnoStatuses,
	},
	{
		Name: "shell_error", Title: "Error in a shell script", Phrase: "has an error in a shell script",
		Advice:  "Correct the line that the message names. bash -n checks a script's syntax.",
		pattern: `: (line )?\d+: .*([Ss]yntax error|unbound variable|parameter (null or )?not set|[Bb]ad substitution|unexpected EOF)`, statuses: []uint32{1, 2, 127},
	},
	{
		Name: stepRefused, Title: "Step could not start", Phrase: "could not start a step",
		Advice:  "Correct the options of srun. A step cannot use more than its job was allocated.",
		pattern: `^srun: (error: (Unable to (create step|allocate)|Invalid |Only allocated|Could not open)|unrecognized option|invalid option|fatal: )`,
	},
	{
		Name: "mpi_slots", Title: "Too few MPI slots", Phrase: "asked mpirun for more processes than the job has tasks",
		Advice:  "Raise --ntasks, or leave out mpirun's -n.",
		pattern: `There are not enough slots available`,
	},
	{
		Name: mpiAbort, Title: "MPI_Abort", Phrase: "aborted the MPI program",
		Advice:  "The program stopped itself. Its output before the abort should say why.",
		pattern: `MPI_ABORT was invoked on rank|application called MPI_Abort`,
	},
	{
		Name: mpiError, Title: "MPI error", Phrase: "had an error in an MPI call",
		Advice:  "Check the arguments of the call that the message names. For MPI_Init, check srun --mpi.",
		pattern: `An error occurred in MPI_|Fatal error in (P?MPI|internal)_`,
	},
	{
		Name: mpiEarlyExit, Title: "Exited without MPI_Finalize", Phrase: "exited without calling MPI_Finalize",
		Advice: "Make every rank call MPI_Finalize before it exits.",
	},
	{
		Name: "heap_corruption", Title: "Memory corruption", Phrase: "corrupted its memory",
		Advice:  "Run it under valgrind, or build it with -fsanitize=address.",
		pattern: `double free|^(free|malloc|munmap_chunk)\(\): |stack smashing detected|buffer overflow detected`, statuses: []uint32{128 + sigAbrt},
	},
	{Name: PythonException, Title: "Python exception", Phrase: "raised a Python exception"},
	crash(sigSegv, "segmentation_fault", "Segmentation fault", "crashed with a segmentation fault",
		"Run it in a debugger or, for Python, with PYTHONFAULTHANDLER=1. Deep recursion may need a larger ulimit -s."),
	crash(sigBus, "bus_error", "Bus error", "crashed with a bus error",
		"Check whether /dev/shm was full, or a mapped file or the program itself was changed while it ran."),
	crash(sigIll, "illegal_instruction", "Illegal instruction", "executed an illegal instruction",
		"Build it for this node's processor, or select other nodes with --constraint."),
	crash(sigFpe, "arithmetic_error", "Arithmetic error", "crashed with an arithmetic error",
		"Look for an integer division by zero."),
	crash(sigAbrt, "aborted", "Aborted", "aborted",
		"The program stopped itself. Its output should say why."),
	crash(sigPipe, "broken_pipe", "Broken pipe", "was killed by SIGPIPE, because it wrote to a closed pipe",
		"A command such as head or grep -q has stopped reading. With set -o pipefail, that fails the pipeline; add || true."),
	crash(sigXCPU, "cpu_time_limit", "CPU time limit", "exceeded its limit on CPU time",
		"Raise ulimit -t. Jobs inherit it from the shell that submits them, unless they have --propagate=NONE."),
	crash(sigXFsz, "file_size_limit", "File size limit", "exceeded its limit on the size of a file",
		"Raise ulimit -f. Jobs inherit it from the shell that submits them, unless they have --propagate=NONE."),
	{Name: ProgramError, Title: "Error of the program", Phrase: "reported an error"},
}

// SiteSignature is a [[failure_signature]] of cluster.toml. Those of a site are tried before the built-in ones.
type SiteSignature struct {
	Name    string `wire:"1" toml:"name" doc:"Name of the cause, in lowercase letters, digits and underscores, such as license_server_down."`
	Pattern string `wire:"2" toml:"pattern" doc:"Regular expression (RE2 syntax) that matches the line with the error message."`
	Advice  string `wire:"3" toml:"advice" doc:"What the user should do, in one line."`
}

// Builtin returns the names of the built-in signatures.
func Builtin() []string {
	var names []string
	for _, s := range builtin {
		names = append(names, s.Name)
	}
	return slices.Compact(names)
}

// Lookup returns the signature with the given name, which is not "". One that is no longer configured has no advice.
func Lookup(name string, site []SiteSignature) Signature {
	if i := slices.IndexFunc(builtin, func(s Signature) bool { return s.Name == name }); i >= 0 {
		return builtin[i]
	}
	words := strings.ReplaceAll(name, "_", " ")
	s := Signature{Name: name, Title: strings.ToUpper(words[:1]) + words[1:], Phrase: `had the error "` + words + `"`}
	if i := slices.IndexFunc(site, func(s SiteSignature) bool { return s.Name == name }); i >= 0 {
		s.Advice = site[i].Advice
		s.pattern = site[i].Pattern
	}
	return s
}

// DropUnknown removes the names that belong to no signature or launcher from an untrusted finding.
func DropUnknown(f *job.Finding, site []SiteSignature) {
	for _, name := range []*string{&f.Signature, &f.Earlier} {
		if !slices.Contains(Builtin(), *name) && !slices.ContainsFunc(site, func(s SiteSignature) bool { return s.Name == *name }) {
			*name = ""
		}
	}
	if f.Worker != nil && f.Worker.Launcher != Torchrun && f.Worker.Launcher != MPIRun {
		f.Worker = nil
	}
}

// OfSignal returns the signature of a signal that a program can only have brought on itself.
func OfSignal(signal uint8) (Signature, bool) {
	i := slices.IndexFunc(builtin, func(s Signature) bool { return s.signal == signal })
	if signal == 0 || i < 0 {
		return Signature{}, false
	}
	return builtin[i], true
}
