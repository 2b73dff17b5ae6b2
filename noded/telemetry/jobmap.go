package telemetry

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"muster/api/pb"
	"muster/internal/atomicfile"
	"muster/job"
	"muster/noded/host/inventory"
)

// Assignment records that a job holds a GPU or one of its MIG slices.
type Assignment struct {
	Job      job.ID
	GPU      int // GPU.Number
	IsSlice  bool
	Instance int    // GPU instance ID of the slice
	Profile  string // MIG profile of the slice
}

// Assign returns the assignments of a job that holds the given GRES on a node with the given GPUs.
func Assign(id job.ID, held []*pb.AllocatedGres, gpus []inventory.GPU) []Assignment {
	var out []Assignment
	for _, gpu := range gpus {
		for _, d := range gpu.Devices {
			holdsDevice := func(g *pb.AllocatedGres) bool { return g.Name == d.Name && slices.Contains(g.Index, d.Index) }
			if !slices.ContainsFunc(held, holdsDevice) {
				continue
			}
			a := Assignment{Job: id, GPU: gpu.Number}
			if d.Parent != "" {
				a.IsSlice = true
				a.Instance = d.Instance
				a.Profile = d.Type
			}
			out = append(out, a)
		}
	}
	return out
}

// JobMap maintains a directory in the format of dcgm-exporter's --hpc-job-mapping-dir: a file for
// each GPU in use ("0") or MIG slice ("2.1"), with one job ID per line.
type JobMap struct {
	dir         string
	log         *slog.Logger
	assignments atomic.Pointer[[]Assignment]
	changed     chan struct{}
	lastHeld    sync.Map // GPU.Number to the time.Time of the last Set that found it assigned
}

// jobMapFile matches the names of the files that a JobMap owns.
var jobMapFile = regexp.MustCompile(`^\d+(\.\d+)?$`)

// NewJobMap returns a JobMap for dir, which is created when it is first needed.
func NewJobMap(dir string, log *slog.Logger) *JobMap {
	return &JobMap{dir: dir, log: log, changed: make(chan struct{}, 1)}
}

// Set replaces all assignments. It does not block; Run updates the directory.
func (m *JobMap) Set(assignments []Assignment) {
	now := time.Now()
	for _, a := range m.Assignments() {
		m.lastHeld.Store(a.GPU, now)
	}
	m.assignments.Store(&assignments)
	select {
	case m.changed <- struct{}{}:
	default:
	}
}

// Assignments returns the argument of the last call of Set, which the caller must not modify.
func (m *JobMap) Assignments() []Assignment {
	if assignments := m.assignments.Load(); assignments != nil {
		return *assignments
	}
	return nil
}

// WasHeldSince reports whether a job has held the GPU with the given Number at any time from t until now.
func (m *JobMap) WasHeldSince(gpu int, t time.Time) bool {
	if slices.ContainsFunc(m.Assignments(), func(a Assignment) bool { return a.GPU == gpu }) {
		return true
	}
	last, ok := m.lastHeld.Load(gpu)
	return ok && !last.(time.Time).Before(t)
}

// Run updates the directory after each Set, until ctx is canceled. It leaves the files in place,
// because the jobs keep running.
func (m *JobMap) Run(ctx context.Context) {
	failing := false
	for {
		select {
		case <-m.changed:
		case <-ctx.Done():
			return
		}
		err := m.write(m.Assignments())
		if err != nil && !failing {
			m.log.Warn("failed to update the GPU job map", "dir", m.dir, "err", err)
		}
		failing = err != nil
	}
}

func (m *JobMap) write(assignments []Assignment) error {
	files := map[string][]byte{}
	for _, a := range assignments {
		name := strconv.Itoa(a.GPU)
		if a.IsSlice {
			name += "." + strconv.Itoa(a.Instance)
		}
		files[name] = fmt.Appendf(files[name], "%d\n", a.Job)
	}
	if err := os.MkdirAll(m.dir, 0o755); err != nil {
		return err
	}
	entries, err := os.ReadDir(m.dir)
	for _, entry := range entries {
		if files[entry.Name()] == nil && jobMapFile.MatchString(entry.Name()) {
			err = errors.Join(err, os.Remove(filepath.Join(m.dir, entry.Name())))
		}
	}
	for name, content := range files {
		err = errors.Join(err, m.writeFile(name, content))
	}
	return err
}

// writeFile replaces a file atomically, unless it already has the content.
func (m *JobMap) writeFile(name string, content []byte) error {
	file := filepath.Join(m.dir, name)
	if old, err := os.ReadFile(file); err == nil && bytes.Equal(old, content) {
		return nil
	}
	return atomicfile.Write(file, content, 0o644)
}
