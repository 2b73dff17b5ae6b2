package failure

import (
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"muster/job"
)

const (
	frames    = "Traceback (most recent call last):\n  File \"train.py\", line 3, in <module>\n    step()\n"
	gpuMemory = "torch.OutOfMemoryError: CUDA out of memory. Tried to allocate 2.00 GiB\n"
	peerLost  = "RuntimeError: [gloo/transport/tcp/pair.cc:561] Connection closed by peer [10.0.0.1]:32167\n"
)

func newAnalyzer(t testing.TB) *Analyzer {
	a, err := NewAnalyzer([]SiteSignature{{Name: "site_quota", Pattern: "Disk quota exceeded: '/project"}})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// summarize returns the signature, with "?" if it is only likely.
func summarize(f job.Finding) string {
	if f.IsLikely {
		return f.Signature + "?"
	}
	return f.Signature
}

func TestAnalyze(t *testing.T) {
	abort := Exit{Signal: sigAbrt}
	analyzer := newAnalyzer(t)
	for _, c := range []struct {
		name   string
		exit   Exit
		output string
		want   string
	}{
		{"CUDA's advice follows its error", Exit{Code: 1}, frames + "RuntimeError: CUDA error: device-side assert triggered\n" +
			"CUDA kernel errors might be asynchronously reported at some other API call\nFor debugging consider passing CUDA_LAUNCH_BLOCKING=1\n", "cuda_error"},
		{"watchdog", abort, "terminate called after throwing an instance of 'c10::DistBackendError'\n" +
			"  what():  [PG ID 0 Rank 3] Process group watchdog thread terminated with exception: Watchdog caught collective operation timeout: WorkNCCL\n" +
			"Exception raised from checkTimeout at ProcessGroupNCCL.cpp:629 (most recent call first):\n" + strings.Repeat("frame #0: c10::Error::Error() + 0x96\n", 200), "collective_timeout?"},
		{"NCCL", Exit{Code: 1}, frames + "torch.distributed.DistBackendError: NCCL error in: NCCLUtils.hpp:275, unhandled system error\n" +
			"ncclSystemError: System call (e.g. socket, malloc) or external library call failed or device error.\nLast error:\nCall to ibv_reg_mr failed\n", "nccl_error?"},
		{"NCCL without a fabric manager", Exit{Code: 1}, frames + "torch.distributed.DistBackendError: NCCL error in: NCCLUtils.cpp:93, unhandled cuda error\n" +
			"ncclUnhandledCudaError: Call to CUDA function failed.\nLast error:\nFailed to bind NVLink SHARP (NVLS) Multicast memory of size 2097152 : CUDA error 401\n", "nvlink_fabric?"},
		{"the same in nccl-tests", Exit{Code: 1}, "gpu46:78367:78492 [0] transport/nvls.cc:244 NCCL WARN Cuda failure 1 'invalid argument'\n" +
			"gpu46: Test NCCL failure common.cu:1005 'unhandled cuda error (run with NCCL_DEBUG=INFO for details)'\n", "nvlink_fabric?"},
		{"CUDA without a fabric manager", Exit{Code: 1}, frames + "RuntimeError: Unexpected error from cudaGetDeviceCount(). Error 802: system not yet initialized\n", "nvlink_fabric"},
		{"ROCm's bad pointer", abort, "Memory access fault by GPU node-2 (Agent handle: 0x55d0) on address 0x7f00. Reason: Page not present or supervisor privilege.\n", "rocm_error?"},
		{"ROCm's hang", abort, "HW Exception by GPU node-1 (Agent handle: 0x1b0fc990) reason :GPU Hang\n", "rocm_error?"},
		{"Gloo with Debian's hosts file", Exit{Code: 1}, frames + "RuntimeError: Gloo connectFullMesh failed with [pair.cc:152] timed out connecting: " +
			"SO_ERROR: Connection refused, remote=[127.0.1.1]:4999$3\n", "loopback_address"},
		{"a node name that does not resolve", Exit{Code: 1}, frames +
			"torch.distributed.DistNetworkError: The client socket has timed out after 60000ms while trying to connect to (gpu1, 20002).\n", "rendezvous_unreachable"},
		{"Lmod", Exit{Code: 1}, "Lmod has detected the following error: The following module(s) are unknown: \"cuda/99\"\n\n" +
			"Please check the spelling or version number. Also try \"module spider ...\"\nIt is also possible your cache file is out-of-date; it may help to try:\n" +
			"  $ module --ignore_cache load \"cuda/99\"\n\nAlso make sure that all modulefiles written in TCL start with the string #%Module\n", "missing_module?"},
		{"dynamic loader", Exit{Code: 127}, "./a: error while loading shared libraries: libx.so: cannot open shared object file: No such file or directory\n", "missing_library?"},
		{"mpirun's status is no signal", Exit{Code: 132}, strings.Repeat("-", 74) + "\nmpirun was unable to launch the specified application as it could not access\n" +
			"or execute an executable:\n\nExecutable: ./missing\nNode: n1\n\nwhile attempting to start process rank 0.\n" + strings.Repeat("-", 74) + "\n", "missing_command?"},
		{"conda activate has failed before an import", Exit{Code: 1}, "\nCondaError: Run 'conda init' before 'conda activate'\n\n" + frames +
			"ModuleNotFoundError: No module named 'torch'\n", "conda_environment"},
		{"dash", Exit{Code: 127}, "/spool/slurm_script: 4: pyhton: not found\n", "missing_command?"},
		{"the shell reports an abort after its reason", Exit{Code: 134}, "free(): double free detected\nslurm_script: line 3: 71 Aborted    ./a\n", "heap_corruption?"},
		{"abort without a reason", Exit{Code: 134}, "step 1\nslurm_script: line 3: 71 Aborted    ./a\n", ""},
		{"a site's signature comes first", Exit{Code: 1}, frames + "OSError: [Errno 122] Disk quota exceeded: '/project/a'\n", "site_quota"},
		{"colors and a progress bar", Exit{Code: 1}, " 10%|# |\r 20%|## |" + frames + "\x1b[1;35mValueError\x1b[0m: \x1b[35mshape\x1b[0m\n", "python_exception"},
		{"libraries clean up", Exit{Code: 1}, frames + gpuMemory + strings.Repeat("wandb: syncing\n", 30) +
			"[rank0]:[W1229 15:52:29.1 ProcessGroupNCCL.cpp:1496] Warning: destroy_process_group() was not called\n" +
			"Exception ignored in: <function Loader.__del__>\n" + frames + "AttributeError: 'NoneType'\n", "cuda_out_of_memory"},
		{"an optional command", Exit{Code: 1}, frames + "ValueError: x\nthat is optional, continuing\n", "python_exception?"},
		{"exception group", Exit{Code: 1}, "  + Exception Group Traceback (most recent call last):\n  |   File \"a.py\", line 1, in <module>\n" +
			"  | ExceptionGroup: unhandled errors in a TaskGroup (1 sub-exception)\n  +-+---------------- 1 ----------------\n" +
			"    | Traceback (most recent call last):\n    |   File \"a.py\", line 5, in step\n    | " + gpuMemory + "    +------------------------------------\n", "cuda_out_of_memory"},
		{"the script says goodbye", Exit{Code: 1}, frames + gpuMemory + "finished at 12:00\n", "cuda_out_of_memory?"},
		{"the script replaces the status", Exit{Code: 1}, "slurm_script: line 3: x: command not found\n", "missing_command?"},

		{"warning", Exit{Code: 1}, "WARNING: CUDA out of memory\n", ""},
		{"retry", Exit{Code: 1}, "CUDA out of memory, retrying with a smaller batch\n", ""},
		{"the program went on", Exit{Code: 1}, frames + gpuMemory + strings.Repeat("step\n", 9), ""},
		{"indented progress", Exit{Code: 1}, frames + gpuMemory + "epoch 2\n" + strings.Repeat("  step\n", 9), ""},
		{"a later error of another kind", Exit{Code: 1}, frames + gpuMemory + "error: the loss is NaN\n", "cuda_out_of_memory?"},
		{"a crash after a survived error", Exit{Signal: sigSegv}, raised("a.py", "step", gpuMemory), ""},
		{"a crash after further output", Exit{Signal: sigSegv}, frames + gpuMemory + "step 2\n", ""},
		{"a crash while Python shuts down", Exit{Signal: sigSegv}, frames + gpuMemory, "cuda_out_of_memory?"},
		{"a shell's words with another status", Exit{Code: 1}, "Killed 3 stale workers\n", ""},
		{"an exception of another thread", Exit{Code: 2}, "Exception in thread Thread-1 (log):\n" + frames + "OSError: No space left on device\n", ""},
		{"the output of an earlier step", Exit{Code: 1}, frames + gpuMemory + "srun: error: n1: task 0: Exited with exit code 1\n", ""},
		{"Open MPI's error after srun's notice of the abort", Exit{Code: 137}, "srun: error: rank 1: process aborted the MPI program with exit code 6\n" +
			"[n1:18] *** An error occurred in MPI_Send\n[n1:18] *** reported by process [28,1]\nsrun: error: n1: task 1: Exited with exit code 6\n", ""},
		{"no output", Exit{Code: 1}, "", ""},
	} {
		p := &Process{Exit: c.exit, IsScript: true, Streams: []Stream{{Tail: []byte(c.output)}}}
		if got := summarize(analyzer.Analyze(p)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestAnalyze_WeighsTheTimeOfAnError(t *testing.T) {
	analyzer := newAnalyzer(t)
	for _, c := range []struct {
		name                   string
		isStopped              bool
		stderrIdle, stdoutIdle time.Duration
		want                   string
	}{
		{"at the exit", false, 0, time.Hour, "cuda_out_of_memory"},
		{"shortly before further output", false, time.Second, 0, "cuda_out_of_memory?"},
		{"long before further output", false, time.Minute, 0, ""},
		{"while Python shut down", false, 5 * time.Second, time.Hour, "cuda_out_of_memory"},
		{"long before the exit", false, time.Minute, time.Hour, "cuda_out_of_memory?"},
		{"before it was stopped", true, time.Hour, time.Hour, "cuda_out_of_memory"},
		{"after it was stopped", true, -time.Second, time.Hour, ""},
	} {
		p := &Process{Exit: Exit{Code: 1, IsStopped: c.isStopped}, Streams: []Stream{
			{Tail: []byte(frames + gpuMemory), Idle: c.stderrIdle}, {Tail: []byte("step 1\n"), Idle: c.stdoutIdle},
		}}
		if got := summarize(analyzer.Analyze(p)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// labeled returns text as torch.distributed prints it for a rank.
func labeled(rank, text string) string {
	return "[rank" + rank + "]: " + strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", "\n[rank"+rank+"]: ") + "\n"
}

// torchrunReport names rank 0 as the root cause, and gives rank 1 another exit code.
func torchrunReport(exitCode string) string {
	return "E1229 api.py:874] failed (exitcode: 1) local_rank: 0 (pid: 7) of binary: python\n" + frames +
		"torch.distributed.elastic.multiprocessing.errors.ChildFailedError: \n==========\ntrain.py FAILED\nFailures:\n" +
		"[1]:\n  host      : n1\n  rank      : 1 (local_rank: 1)\n  exitcode  : " + exitCode + " (pid: 8)\n" +
		"Root Cause (first observed failure):\n[0]:\n  host      : n1\n  rank      : 0 (local_rank: 0)\n  exitcode  : 1 (pid: 7)\n==========\n"
}

func TestAnalyze_LooksBeyondTheRootCauseOfTorchrun(t *testing.T) {
	analyzer := newAnalyzer(t)
	victim := labeled("0", frames+peerLost)
	for _, c := range []struct {
		name, output string
		rank         uint32
		want         string
	}{
		{"the culprit exited later", labeled("1", frames+gpuMemory) + victim + torchrunReport("1"), 1, "cuda_out_of_memory"},
		{"the culprit was stopped while it exited", labeled("1", frames+gpuMemory) + victim + torchrunReport("-15"), 1, "cuda_out_of_memory"},
		{"the culprit was killed", victim + torchrunReport("-9"), 1, ""},
		{"the culprit is on another node", victim + torchrunReport("-15"), 0, "peer_lost"},
		{"torchrun killed a stuck rank", victim + "W1229 api.py:919] Unable to shutdown process 8 via 15\n" + torchrunReport("-9"), 0, "peer_lost"},
		{"an error of an earlier round", labeled("1", frames+gpuMemory) + "failed (exitcode: 1)\n" + victim + torchrunReport("-15"), 0, "peer_lost"},
	} {
		f := analyzer.Analyze(&Process{Exit: Exit{Code: 1}, Streams: []Stream{{Tail: []byte(c.output)}}})
		if f.Worker == nil || f.Worker.Rank != c.rank || summarize(f) != c.want {
			t.Errorf("%s: got %q of %+v, want %q of rank %d", c.name, summarize(f), f.Worker, c.want, c.rank)
		}
	}
}

func TestAnalyze_SkipsVictimsInSharedFile(t *testing.T) {
	p := &Process{Exit: Exit{Code: 1}, IsShared: true, Streams: []Stream{{Tail: []byte(frames + gpuMemory + frames + peerLost)}}}
	if got := summarize(newAnalyzer(t).Analyze(p)); got != "cuda_out_of_memory?" {
		t.Errorf("got %q", got)
	}
}

func TestBuiltin_IsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/user/failed-jobs.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range Builtin() {
		if s := Lookup(name, nil); s.Title == "" || s.Phrase == "" || !strings.Contains(string(page), "`"+name+"`") {
			t.Errorf("%s lacks its words, or its entry in the user guide", name)
		}
	}
}

func FuzzAnalyze(f *testing.F) {
	f.Add([]byte(labeled("1", frames+gpuMemory)+torchrunReport("-99999999999")), uint32(1))
	f.Add([]byte("\x1b]0;title\a\x9b2J\u202e\x00"+strings.Repeat("\xff", 5000)+"\n[rank99999999999]:\n"+strings.Repeat("error: x\t", 999)), uint32(2))
	f.Add([]byte(counted("%d "+strings.Repeat("long ", 300)+"\nother%[1]c\n", 200)), uint32(0))
	analyzer := newAnalyzer(f)
	f.Fuzz(func(t *testing.T, output []byte, code uint32) {
		finding := analyzer.Analyze(&Process{Exit: Exit{Code: code}, IsScript: true, Streams: []Stream{{Tail: output, IsPartial: true}}})
		text := finding.Line + strings.Join(finding.Excerpt, "") + strings.Join(finding.Context, "")
		if len(text) > 3400 || strings.ContainsAny(text, "\x00\a\x1b\n\r\u009b\u202e") || strings.ToValidUTF8(text, "") != text {
			t.Errorf("got %q", text)
		}
	})
}

// muster why has that line from the job's record.
func TestAnalyze_DoesNotQuoteAShortShare(t *testing.T) {
	short := &job.ShortShare{Job: "7_1", Node: "n1", CPUs: 1, WholeCPUs: 4}
	analyze := func(output string) job.Finding {
		return newAnalyzer(t).Analyze(&Process{Exit: Exit{Code: 1}, IsScript: true, Streams: []Stream{{Tail: []byte(output)}}})
	}
	if got, want := analyze("loading\nslurmstepd: "+short.String()+"\n"), analyze("loading\n"); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
