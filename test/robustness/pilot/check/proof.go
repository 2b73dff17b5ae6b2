package check

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Notes that a program writes to the proof, besides "start" and "beat".
const (
	// Finished means that the program has reached its planned end, be that success, a bug or a hang.
	Finished = "finished"
	// Warned means that it leaves because of a checkpoint warning.
	Warned = "warned"
	// Crashed means that it leaves because its device has failed.
	Crashed = "crashed"
	// Misplaced means that its surroundings are not what the job's options asked for.
	Misplaced = "misplaced"
)

// Process is one run of a job's program on one node.
type Process struct {
	Job         string
	Task        int    // array index, or 0
	Launch      string // the same for the processes that were started together
	Node        string
	GPUs        []string // indexes of its whole GPUs
	Groups      []string // GIDs, sorted as strings; nil if it cannot see them
	First, Last time.Time
	Notes       []string
}

// ParseProof returns the processes of a proof file in the order of their first lines. Each line is
//
//	MICROSECONDS JOB TASK LAUNCH NODE PID NOTE
//
// where the note "start" is followed by the GPUs and the groups, as comma-separated lists or "-".
// An unterminated last line is still being written, and is ignored.
func ParseProof(text string) ([]Process, error) {
	var processes []Process
	index := map[string]int{}
	for line := range strings.Lines(text[:strings.LastIndexByte(text, '\n')+1]) {
		f := strings.Fields(line)
		if len(f) < 7 || f[6] == "start" && len(f) != 9 {
			return nil, fmt.Errorf("proof line %q has the wrong number of fields", line)
		}
		micros, err := strconv.ParseInt(f[0], 10, 64)
		if err != nil {
			return nil, fmt.Errorf("proof line %q: %w", line, err)
		}
		at := time.UnixMicro(micros)
		key := strings.Join(f[1:6], " ")
		if f[6] == "start" {
			task, err := strconv.Atoi(f[2])
			if err != nil {
				return nil, fmt.Errorf("proof line %q: %w", line, err)
			}
			index[key] = len(processes)
			processes = append(processes, Process{Job: f[1], Task: task, Launch: f[3], Node: f[4], GPUs: parseSet(f[7]), Groups: parseSet(f[8]), First: at})
		}
		i, started := index[key]
		if !started {
			return nil, fmt.Errorf("proof line %q precedes the start of its process", line)
		}
		processes[i].Last = at
		if f[6] != "start" && f[6] != "beat" {
			processes[i].Notes = append(processes[i].Notes, f[6])
		}
	}
	return processes, nil
}

func parseSet(list string) []string {
	if list == "-" {
		return nil
	}
	return slices.Compact(slices.Sorted(strings.SplitSeq(list, ",")))
}

// launch is the processes of one start of a program.
type launch struct {
	name        string
	processes   []Process
	first, last time.Time
}

func (l *launch) noted(note string) bool {
	return slices.ContainsFunc(l.processes, func(p Process) bool { return slices.Contains(p.Notes, note) })
}

// task is a job or an array task, with its proof and its accounting.
type task struct {
	job      *Job
	index    int
	launches []*launch
	records  []Record // of a heterogeneous job, only those of the first component
}

// tasks returns the tasks of all jobs that were accepted.
func (r *Run) tasks() []*task {
	var tasks []*task
	for i := range r.Jobs {
		j := &r.Jobs[i]
		if _, refused := r.Refusals[j.Name]; refused {
			continue
		}
		for index := range j.Tasks {
			t := &task{job: j, index: index}
			for _, p := range r.Proof {
				if p.Job == j.Name && p.Task == index {
					t.add(p)
				}
			}
			for _, record := range r.Records {
				if record.Job == j.Name && record.Task == index && record.Component == 0 {
					t.records = append(t.records, record)
				}
			}
			tasks = append(tasks, t)
		}
	}
	return tasks
}

func (t *task) add(p Process) {
	i := slices.IndexFunc(t.launches, func(l *launch) bool { return l.name == p.Launch })
	if i < 0 {
		i = len(t.launches)
		t.launches = append(t.launches, &launch{name: p.Launch, first: p.First})
	}
	l := t.launches[i]
	l.processes = append(l.processes, p)
	if p.Last.After(l.last) {
		l.last = p.Last
	}
}

// recordsDuring returns the records that overlap a launch, given that their times are rounded down.
func (t *task) recordsDuring(l *launch) []Record {
	return slices.DeleteFunc(slices.Clone(t.records), func(r Record) bool {
		return r.Start.After(l.last) || !r.End.IsZero() && !r.End.Add(time.Second).After(l.first)
	})
}
