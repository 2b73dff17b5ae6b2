//go:build full

package training

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/images"
	"muster/test/framework/poll"
)

// launchLine is the way in which a batch script starts testdata/warned_trainer.py as train.py.
//
// In the script, $SIG is the name of the warning signal, $PREFIX is PyTorch's environment, and "note EVENT"
// records an event. The test expects the events "trap" and "next stage" of scripts that mention them, the trainer's
// last line in tee.log if the script mentions that file, and the survival of the process in helper.pid.
type launchLine struct {
	name    string
	source  string // repository and path of a public script of this shape, where known
	script  string
	ranks   int    // default 1
	options string // for sbatch
	needs   string // a program that the test is skipped without
}

var launchLines = []launchLine{
	{name: "python", source: "GEEX-Weixing/GAGT-kdd run.sh",
		script: `python train.py`},
	{name: "redirected", source: "MetOffice/data_science_cop challenges/2021_cloud_base_height/run_train_single_model.sh",
		script: `python train.py --workers=spawn >train.log`},
	{name: "tee", source: "WSCYM/Aggregation-Cross-Entropy source/train.sh",
		script: `python -u train.py 2>&1 | tee -a tee.log`},
	{name: "srun python", source: "cerati/NuGraph scripts/train_batch.sh",
		script: `srun python train.py`},
	{name: "srun in dash", source: "gsustar/diffcount run_train_hpc.sh", ranks: 2, options: "--ntasks=2",
		script: "#!/bin/sh\nsrun --kill-on-bad-exit=1 python train.py"},
	{name: "srun bash script", source: "apple/axlearn run_trn.sh",
		script: `srun bash run.sh --workers=spawn`},
	{name: "srun bash -c",
		script: `srun bash -c 'python -u train.py 2>&1 | tee -a tee.log'`},
	{name: "background", source: "ismoptgroup/ramda_exp Tacotron2/Adam_Tacotron2_on_LJSpeech.sh", ranks: 2,
		script: `for rank in 0 1; do python train.py --rank=$rank & done; wait`},
	{name: "trap that forwards", source: "abidihaider/RealTimeAlignment frontier/mwe_handling_sigterm/submit.sh",
		script: `trap 'note trap; kill -$SIG $child' $SIG; python train.py & child=$!; wait $child`},
	{name: "trap that forwards to a script", source: "SpencerSzabados/Group-Diffusion-Bridge train_autoencoder_slurm.sh",
		script: `trap 'note trap; kill -$SIG $child' $SIG; bash run.sh & child=$!; wait $child`},
	{name: "trap that forwards and waits",
		script: `trap 'note trap; kill -$SIG $child; wait $child' $SIG; python train.py & child=$!; wait $child`},
	{name: "trap that does not forward",
		script: `trap 'note trap' $SIG; python train.py & wait`},
	{name: "trap and srun",
		script: `trap 'note trap' $SIG; srun python train.py & wait`},
	{name: "EXIT trap",
		script: `trap 'note trap' EXIT; python train.py`},
	{name: "time", needs: "time",
		script: `command time -v python train.py`},
	{name: "timeout", source: "alex-petrenko/sample-factory sample_factory/runner/slurm/sbatch_timeout.sh",
		script: `timeout 23h python train.py`},
	{name: "nohup",
		script: `srun -n1 nohup python train.py >train.log`},
	{name: "torchrun", source: "mmmmayi/Grad-W IRM/run.sh", ranks: 2,
		script: `torchrun --standalone --nproc_per_node=2 train.py`},
	{name: "srun torchrun", source: "codebyzeb/BabyLM scripts/run_hpc_expt.sh", ranks: 2,
		script: `srun torchrun --nproc_per_node=2 --rdzv_backend=c10d --rdzv_endpoint=localhost:0 train.py`},
	{name: "torch.distributed.run", source: "matteocarnevale/Thesis sequencer/distributed_train.sh",
		script: `python -m torch.distributed.run --standalone --nproc_per_node=1 train.py --workers=spawn`},
	{name: "accelerate", source: "marcellobarylli/Recurrent-Parameter-Generation workspace/main/resnet50_8192.sh", needs: "accelerate",
		script: `accelerate launch --num_processes=1 train.py`},
	{name: "conda run", needs: "conda",
		script: `srun conda run -p "$PREFIX" python -u train.py`},
	{name: "micromamba run", needs: "micromamba",
		script: `srun micromamba run -p "$PREFIX" python -u train.py`},
	{name: "uv run", source: "sarulab-speech/envMOS strong_byframe/run.sh", needs: "uv",
		script: `uv run --offline --no-project --no-cache --python="$PREFIX/bin/python" train.py`},
	{name: "pixi run", needs: "pixi",
		script: `srun pixi run python train.py`},
	{name: "mpirun", source: "ULHPC/tutorials deep_learning/horovod/app/multinode-multigpu-test.sh", ranks: 2, options: "--ntasks=2", needs: "mpirun.openmpi",
		script: `mpirun.openmpi --allow-run-as-root --bind-to none -n 2 python train.py`},
	{name: "apptainer", source: "zhemepatis/VU-8-THESIS-CODE scripts/knn.sh",
		script: `$APPTAINER exec --userns --bind "$PREFIX,$PWD" image "$PREFIX/bin/python" train.py`},
	{name: "srun apptainer bash", source: "stijndebeer/NNCV_0941451 Final_assignment/jobscript_slurm.sh",
		script: `srun $APPTAINER exec --userns --bind "$PREFIX,$PWD" image bash run.sh`},
	{name: "make", needs: "make",
		script: `srun make train`},
	{name: "xargs", ranks: 2,
		script: `seq 0 1 | xargs -P2 -I{} python train.py --rank={}`},
	{name: "Python wrapper",
		script: `python -c 'import subprocess; subprocess.run("python train.py", shell=True, check=True)'`},
	{name: "mp.spawn", ranks: 2,
		script: `python train.py --spawn-ranks=2`},
	{name: "two stages", source: "hwelsters/training train.sh",
		script: "python train.py\nnote next stage"},
	{name: "two steps",
		script: "srun python train.py\nsrun note next stage"},
	{name: "TensorBoard", source: "zaher88abd/GC-Net-Tensorflow tensorflow_job.sh", needs: "tensorboard",
		script: `tensorboard --logdir=logs --host=127.0.0.1 --port=0 & echo $! >helper.pid; python train.py`},
	{name: "monitor", needs: "vmstat", // like nvidia-smi -l
		script: `vmstat 1 >usage.log & echo $! >helper.pid; srun python train.py`},
	{name: "Node.js helper", needs: "node",
		script: `node --inspect-port=0 -e 'setInterval(() => {}, 1000)' & echo $! >helper.pid; python train.py`},
}

// launchFiles are the other files that the launch lines use.
var launchFiles = map[string]string{
	"note":      "#!/bin/sh\necho \"$*\" >>events.${SLURM_RESTART_COUNT:-0}\n",
	"run.sh":    "export PYTHONUNBUFFERED=1\n\"$PREFIX/bin/python\" train.py \"$@\"\n",
	"Makefile":  "train:\n\tcd . && python train.py\n",
	"pixi.toml": "[workspace]\nchannels = []\nplatforms = [\"linux-64\", \"linux-aarch64\"]\n",
}

// launchConfig takes the name of the test's user.
const launchConfig = `
[policy]
administrators = [%q]
[[node]]
names = "n[1-2]"
cpus = 2
memory = 4000
`

// deliveryTimeout covers the delay of a signal in an attempt's first seconds.
const deliveryTimeout = 20 * time.Second

// warningOutcome is what a warning did to a job.
type warningOutcome struct {
	isResumed   bool  // every rank saved, and the next attempt continued from that step and completed
	deliveries  []int // for each rank; signals that arrive together count as one
	sideEffects []string
}

// Every line must save and resume. With SIGUSR1, which the guide recommends, it must also have no side effect.
// To run one line, use -run 'LaunchLines/USR1/^srun_python$'.
func TestLaunchLines_SaveWhenWarned(t *testing.T) {
	prefix := filepath.Dir(filepath.Dir(cluster.FindPyTorch(t)))
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", strings.Join([]string{prefix + "/bin", os.Getenv("PATH"), cache + "/muster/launchers/bin"}, ":"))

	for _, signal := range []string{"USR1", "TERM"} {
		t.Run(signal, func(t *testing.T) {
			var outcomes sync.Map // by the name of the line
			t.Cleanup(func() { t.Log(outcomeTable(&outcomes)) })
			for _, line := range launchLines {
				t.Run(line.name, func(t *testing.T) {
					t.Parallel()
					outcome := startLaunchLine(t, line, prefix, signal).warn(line)
					outcomes.Store(line.name, outcome)
					if !outcome.isResumed {
						t.Errorf("the job did not save and resume; deliveries: %v", outcome.deliveries)
					}
					if signal == "USR1" && len(outcome.sideEffects) > 0 {
						t.Errorf("side effects: %q", outcome.sideEffects)
					}
				})
			}
		})
	}
}

func outcomeTable(outcomes *sync.Map) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nLINE\tSAVED\tDELIVERIES\tSIDE EFFECTS\tSOURCE")
	for _, line := range launchLines {
		if value, ok := outcomes.Load(line.name); ok {
			o := value.(warningOutcome)
			fmt.Fprintf(table, "%s\t%t\t%v\t%s\t%s\n", line.name, o.isResumed, o.deliveries, strings.Join(o.sideEffects, ", "), line.source)
		}
	}
	table.Flush()
	return text.String()
}

// startLaunchLine submits a line on a cluster of its own, and returns once all ranks are training on n1.
func startLaunchLine(t *testing.T, line launchLine, prefix, signal string) *trainingJob {
	if _, err := exec.LookPath(line.needs); line.needs != "" && err != nil {
		t.Skipf("requires %s; install micromamba and run test/packages.sh", line.needs)
	}
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	trainer, err := os.ReadFile("testdata/warned_trainer.py")
	if err != nil {
		t.Fatal(err)
	}
	j := &trainingJob{t: t, dir: t.TempDir()}
	env := []string{"SIG=" + signal, "PREFIX=" + prefix, "HOME=" + j.dir, "OMP_NUM_THREADS=1", "PET_LOCAL_ADDR=127.0.0.1"}
	if strings.Contains(line.script, "$APPTAINER") {
		env = append(env, "APPTAINER="+cluster.FindApptainer(t))
		images.WriteRoot(t, j.path("image"), images.HostFiles(t, pyTorchLibraries()...))
	}
	for name, text := range launchFiles {
		j.write(name, text)
	}
	j.write("train.py", string(trainer))
	if !strings.HasPrefix(line.script, "#!") {
		line.script = "#!/bin/bash\n" + line.script
	}
	j.write("train.sh", line.script+"\n")
	j.write("cluster.toml", fmt.Sprintf(launchConfig, me.Username))
	j.Cluster = cluster.Up(t, "--controllers", "1", "--conf", j.path("cluster.toml")).WithEnv(env...)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("events: %q, then %q\noutput of the job:\n%s", j.events(0, ""), j.events(1, ""), j.read(outputFile))
		}
	})

	j.submit("--output="+outputFile, "--nodes=1", "--checkpoint-signal="+signal, "--on-node-fail=restart-job",
		cmp.Or(line.options, "--cpus-per-task=2"))
	j.await("the first steps", func() bool { return len(j.events(0, "training ")) == cmp.Or(line.ranks, 1) || j.hasEnded() })
	if j.hasEnded() {
		t.Fatal("the job ended before its warning")
	}
	return j
}

// events returns the rest of each event of an attempt that begins with prefix, sorted.
func (j *trainingJob) events(attempt int, prefix string) []string {
	var events []string
	for line := range strings.Lines(j.read(fmt.Sprint("events.", attempt))) {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			events = append(events, strings.TrimSpace(rest))
		}
	}
	slices.Sort(events)
	return events
}

// warn drains the job's node, and waits for the end of the job unless a rank gets no signal.
func (j *trainingJob) warn(line launchLine) warningOutcome {
	ranks := cmp.Or(line.ranks, 1)
	j.command("scontrol", "update", "node=n1", "state=drain", "reason=maintenance")
	if poll.Happens(deliveryTimeout, func() bool {
		return len(slices.Compact(j.events(0, "signaled "))) == ranks || len(j.attempts()) > 1 || j.hasEnded()
	}) {
		j.awaitEnd()
	}

	saved, attempts := j.events(0, "saved "), j.attempts()
	outcome := warningOutcome{
		isResumed:  len(saved) == ranks && slices.Equal(j.events(1, "resumed "), saved) && attempts[len(attempts)-1] == "COMPLETED",
		deliveries: make([]int, ranks),
	}
	for rank := range ranks {
		outcome.deliveries[rank] = len(j.events(0, fmt.Sprint("signaled ", rank)))
	}
	has := func(attempt int, event string) bool { return len(j.events(attempt, event)) > 0 }
	mentions := func(text string) bool { return strings.Contains(line.script, text) }
	for effect, hasHappened := range map[string]bool{
		"loader worker signaled": has(0, "worker signaled"),
		"loader worker died":     strings.Contains(j.read(outputFile)+j.read("tee.log"), "DataLoader worker"),
		"helper died":            has(0, "helper died"),
		"debugger port opened":   strings.Contains(j.read(outputFile), "Debugger listening"),
		"tee lost output":        mentions("tee.log") && len(saved) > 0 && !strings.Contains(j.read("tee.log"), "checkpoint written"),
		"trap did not run":       mentions("note trap") && !has(0, "trap"),
		"next stage ran early":   has(0, "next stage"),
		"next stage never ran":   mentions("note next stage") && outcome.isResumed && !has(1, "next stage"),
	} {
		if hasHappened {
			outcome.sideEffects = append(outcome.sideEffects, effect)
		}
	}
	slices.Sort(outcome.sideEffects)
	return outcome
}
