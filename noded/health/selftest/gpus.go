package selftest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"muster/gres/gpumon"
	"muster/health"
	"muster/internal/english"
	"muster/noded/container"
)

// The names by which Main runs as a task of checkEachGPU, and prints a sight.
const (
	openTask  = "open"
	probeTask = "probe" // it also asks the vendor's libraries
)

// sight is what a task with one GPU has found.
type sight struct {
	Opened []int // indexes among the node's GPUs
	Probed bool
	Listed []listedGPU // by the libraries
	Error  string
}

type listedGPU struct{ UUID, Model string }

// openable returns the indexes of the GPUs whose files the process may open. It fails if one does not exist.
func openable(gpus []health.BuiltinGPU) (indexes []int, err error) {
	for i, g := range gpus {
		fd, err := unix.Open(g.File, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		switch err {
		case unix.EPERM: // from the cgroup
			continue
		case unix.EACCES:
			return nil, fmt.Errorf("open %q as UID %d: %w; run the test as an operator in the file's group", g.File, unix.Getuid(), err)
		case unix.ENOENT:
			return nil, fmt.Errorf("open %q: %w", g.File, err)
		case nil:
			unix.Close(fd)
		}
		indexes = append(indexes, i) // any other error comes from the driver, so it was reached
	}
	return indexes, nil
}

func checkIsolation(gpus []health.BuiltinGPU) (string, error) {
	opened, err := openable(gpus)
	if len(opened) > 0 {
		err = fmt.Errorf("a job without GPUs opens %d, such as %s; run muster doctor", len(opened), gpus[opened[0]].File)
	}
	return fmt.Sprintf("a job without GPUs opens none of %d", len(gpus)), err
}

func isNVIDIA(g health.BuiltinGPU) bool { return strings.HasPrefix(g.File, "/dev/nvidia") }

// selectedChip narrows the Ascend chips that a task has opened to the one at a position. The tasks of one mount namespace can all
// open the same chips, because the driver numbers them once for all.
func selectedChip(gpus []health.BuiltinGPU, opened []int, position string) []int {
	at, err := strconv.Atoi(position)
	isOther := func(i int) bool { return !strings.HasPrefix(gpus[i].File, "/dev/davinci") }
	if err != nil || at < 0 || at >= len(opened) || slices.ContainsFunc(opened, isOther) {
		return opened
	}
	return opened[at : at+1]
}

// look returns the calling task's sight in JSON.
func look(gpus []health.BuiltinGPU, probes bool) (string, error) {
	opened, err := openable(gpus)
	opened = selectedChip(gpus, opened, os.Getenv("ASCEND_RT_VISIBLE_DEVICES"))
	s := sight{Opened: opened, Probed: probes && len(opened) == 1 && isNVIDIA(gpus[opened[0]])}
	if s.Probed {
		s.Listed, err = probe()
	}
	if err != nil {
		s.Error = err.Error()
	}
	line, err := json.Marshal(s)
	return string(line), err
}

// probe returns the GPUs and MIG slices that NVIDIA's libraries show to the process.
func probe() (list []listedGPU, err error) {
	p, err := gpumon.RunProbe(context.Background(), "muster-nvml")
	if err != nil {
		return nil, err
	}
	for _, d := range p.Inventory {
		if len(d.Slices) == 0 {
			list = append(list, listedGPU{d.UUID, d.Model})
		}
		for _, s := range d.Slices {
			list = append(list, listedGPU{s.UUID, d.Model + " MIG " + s.Profile})
		}
	}
	return list, p.Err()
}

// checkEachGPU runs one task for each GPU, with a step for each type, and judges what they find.
func checkEachGPU(gpus []health.BuiltinGPU, task, nodeJSON string) (string, error) {
	if task == probeTask {
		if !slices.ContainsFunc(gpus, isNVIDIA) {
			return "", skipError("it can start only NVIDIA's libraries")
		}
		if err := requirePrograms("muster-nvml"); err != nil {
			return "", err
		}
	}
	counts := map[string]int{}
	for _, g := range gpus {
		counts[strings.TrimSuffix(g.GRES+":"+g.Type, ":")]++
	}
	var sights []sight
	for kind, count := range counts {
		out, err := output(gpuStepTimeout, "srun", "--overcommit", "--cpu-bind=none", fmt.Sprint("--ntasks=", count), "--tres-per-task=gres/"+kind+"=1",
			container.Program, health.BuiltinCommand, task, nodeJSON)
		if err != nil {
			return "", err
		}
		for line := range strings.Lines(out) {
			var s sight
			if json.Unmarshal([]byte(line), &s) == nil { // a task prolog may print too; judge misses no GPU
				sights = append(sights, s)
			}
		}
	}
	return judge(gpus, sights)
}

// judge returns an error unless each GPU was found by a task of its own, under the identity that the controller has for it.
func judge(gpus []health.BuiltinGPU, sights []sight) (string, error) {
	tasks := make([]int, len(gpus))
	models := make([]string, len(gpus))
	probed := 0
	for _, s := range sights {
		if s.Error != "" {
			return "", errors.New(s.Error)
		}
		if len(s.Opened) != 1 {
			return "", fmt.Errorf("a task with one GPU opens %d of %d", len(s.Opened), len(gpus))
		}
		i := s.Opened[0]
		tasks[i]++
		switch g := gpus[i]; {
		case !s.Probed:
		case len(s.Listed) != 1:
			return "", fmt.Errorf("with %s, the driver lists %d GPUs", g.File, len(s.Listed))
		case g.UUID != "" && s.Listed[0].UUID != g.UUID:
			return "", fmt.Errorf("%s is %s, but Muster has allocated %s; restart muster-noded", g.File, s.Listed[0].UUID, g.UUID)
		default:
			models[i] = s.Listed[0].Model
			probed++
		}
	}
	for i, g := range gpus {
		// A site may choose any type, but not one that names another of the node's models.
		isOfType := func(model string) bool {
			return strings.Contains(strings.ReplaceAll(strings.ToLower(model), " ", "_"), strings.ToLower(g.Type))
		}
		switch {
		case tasks[i] != 1:
			return "", fmt.Errorf("%d tasks got %s, want one", tasks[i], g.File)
		case models[i] != "" && !isOfType(models[i]) && slices.ContainsFunc(models, isOfType):
			return "", fmt.Errorf("%s has the type %s, but is a %s; correct the node's gres", g.File, g.Type, models[i])
		}
	}
	if probed > 0 {
		return "NVML and CUDA start, and see only the allocated one of " + english.Count(probed, "GPU"), nil
	}
	if len(gpus) > 0 && strings.HasPrefix(gpus[0].File, "/dev/davinci") {
		return "each task gets its own of " + english.Count(len(gpus), "GPU"), nil
	}
	return "each task opens only its own of " + english.Count(len(gpus), "GPU"), nil
}
