// Package selftest runs the built-in checks of muster health test. Each is the script of an ordinary batch job, and uses only
// what any job can: srun, the device files and the vendor's libraries.
package selftest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	examples "muster/examples/health"
	"muster/health"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/noded/container"
)

// skipError says why a check does not apply.
type skipError string

func (e skipError) Error() string { return string(e) }

// Main implements health.BuiltinCommand, and returns the exit status. Its last line says what it has found.
func Main(name, nodeJSON string) int {
	found, err := run(name, nodeJSON)
	if err == nil {
		fmt.Println(found)
		return 0
	}
	fmt.Println(err)
	if _, isSkip := errors.AsType[skipError](err); isSkip {
		return health.SkipStatus
	}
	return 1
}

func run(name, nodeJSON string) (found string, err error) {
	var node health.BuiltinNode
	if err := json.Unmarshal([]byte(nodeJSON), &node); err != nil {
		return "", fmt.Errorf("decode the description of the node: %w", err)
	}
	switch health.Builtin(name) {
	case health.BuiltinCPUs:
		return checkCPUs(&node)
	case health.BuiltinIsolation:
		return checkIsolation(node.GPUs)
	case health.BuiltinGPUs:
		return checkEachGPU(node.GPUs, openTask, nodeJSON)
	case health.BuiltinDriver:
		return checkEachGPU(node.GPUs, probeTask, nodeJSON)
	case openTask, probeTask:
		return look(node.GPUs, name == probeTask)
	case health.BuiltinContainer:
		return checkContainer()
	case health.BuiltinPMIx:
		return checkPMIx()
	case health.BuiltinNetwork:
		return checkNetwork(nodeJSON)
	case namesTask:
		return resolveNames()
	case health.BuiltinDCGM:
		return "", becomeExample(examples.DCGM, "1", "dcgmi", "jq")
	case health.BuiltinNCCL:
		return "", becomeExample(examples.NCCL, "all_reduce_perf", "all_reduce_perf")
	}
	return "", skipError("the node's release does not have this check")
}

// How long a step may take. Initializing many GPUs without persistence mode takes minutes.
const (
	stepTimeout    = time.Minute
	gpuStepTimeout = 8 * time.Minute
)

// output runs a program, and returns its output. The error is the first line of its standard error, if it has any.
func output(timeout time.Duration, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeoutCause(context.Background(), timeout, fmt.Errorf("%s did not finish in %v", program, timeout))
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = &stderr
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()
	if err == nil {
		return string(out), nil
	}
	fmt.Fprint(os.Stderr, stderr.String()) // for the node's log of the test
	if first, _, _ := strings.Cut(stderr.String(), "\n"); first != "" {
		return "", errors.New(first)
	}
	return "", cmp.Or(context.Cause(ctx), err)
}

func requirePrograms(names ...string) error {
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			return skipError(name + " is not installed")
		}
	}
	return nil
}

// checkCPUs tries to run on all CPUs, which only a cpuset prevents.
func checkCPUs(node *health.BuiltinNode) (string, error) {
	present, _ := filepath.Glob("/sys/devices/system/cpu/cpu[0-9]*") // the pattern is valid
	allocated, err := strconv.Atoi(os.Getenv("SLURM_CPUS_ON_NODE"))
	if err != nil {
		return "", fmt.Errorf("SLURM_CPUS_ON_NODE: %w", err)
	}
	allocated = max(allocated, node.ThreadsPerCore)
	switch {
	case node.CPUs > len(present):
		return "", skipError(fmt.Sprintf("the node declares %d CPUs, but its machine has %d", node.CPUs, len(present)))
	case allocated >= len(present):
		return "", skipError("the smallest job gets all of its CPUs")
	}
	var all, set unix.CPUSet
	all.Fill()
	if err := errors.Join(unix.SchedSetaffinity(0, &all), unix.SchedGetaffinity(0, &set)); err != nil {
		return "", fmt.Errorf("set the CPU affinity: %w", err)
	}
	if set.Count() > allocated {
		return "", fmt.Errorf("a job with %s can run on %d, so no cpuset confines it; run muster doctor", english.Count(allocated, "CPU"), set.Count())
	}
	return fmt.Sprintf("a job of %s is confined to %d of %d CPUs", os.Getenv("USER"), set.Count(), len(present)), nil
}

// checkContainer runs this program, which is static, in an otherwise empty image.
func checkContainer() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	image, err := os.MkdirTemp("", "muster-selftest-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(image)
	if err := os.Mkdir(filepath.Join(image, "etc"), 0o755); err != nil {
		return "", err
	}
	_, err = output(stepTimeout, "srun", "--container-image="+image, "--no-container-mount-home", "--container-mounts="+self+":/helper", "/helper", container.NoopCommand)
	return "a container starts", err
}

func checkPMIx() (string, error) {
	program, err := exec.LookPath("muster-pmix")
	if err != nil {
		return "", skipError("muster-pmix is not installed")
	}
	// The packages only suggest the library. One that is present but unusable fails below, with the loader's message.
	if libraries, err := output(stepTimeout, "ldd", program); err == nil && strings.Contains(libraries, "libpmix.so.2 => not found") {
		return "", skipError("the PMIx library is not installed (deb: libpmix2, rpm: pmix)")
	}
	_, err = output(stepTimeout, "srun", "--mpi=pmix", "printenv", "PMIX_RANK")
	return "a step starts with a PMIx server", err
}

// jobNodes returns the two nodes of the job.
func jobNodes() ([]string, error) {
	nodes, err := hostlist.Expand(os.Getenv("SLURM_JOB_NODELIST"))
	if err != nil || len(nodes) != 2 {
		return nil, fmt.Errorf("SLURM_JOB_NODELIST is %q, want two nodes", os.Getenv("SLURM_JOB_NODELIST"))
	}
	return nodes, nil
}

func checkNetwork(nodeJSON string) (string, error) {
	nodes, err := jobNodes()
	if err != nil {
		return "", err
	}
	from, to := nodes[0], nodes[1]
	if to == os.Getenv("SLURMD_NODENAME") {
		from, to = to, from
	}
	var command []string
	for range 2 { // the second srun runs on the other node
		command = append(command, "srun", "--overlap", "--nodes=1", "--ntasks=1", "--nodelist="+to)
		if _, err := output(stepTimeout, command[0], append(command[1:], "true")...); err != nil {
			return "", fmt.Errorf("%s cannot reach %s; check its NodeAddr and firewall: %w", from, to, err)
		}
		from, to = to, from
	}
	return "each node starts a step on the other", checkNames(nodeJSON)
}

// becomeExample replaces the process with a shell script that needs some programs.
func becomeExample(script, argument string, programs ...string) error {
	if err := requirePrograms(programs...); err != nil {
		return err
	}
	return unix.Exec("/bin/sh", []string{"sh", "-c", script, "sh", argument}, os.Environ())
}
