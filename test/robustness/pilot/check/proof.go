package check

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ParseProof returns the processes of a proof file in the order of their first lines. Each line is one of
//
//	MICROSECONDS JOB TASK ATTEMPT STEP NODE PID start COMPONENT CPUS SHARDS GPUS GROUPS
//	MICROSECONDS JOB TASK ATTEMPT STEP NODE PID beat
//	MICROSECONDS JOB TASK ATTEMPT STEP NODE PID NOTE
//
// where GPUS and GROUPS are comma-separated lists or "-". An unterminated last line is still being written, and is ignored.
func ParseProof(text string) ([]Process, error) {
	parser := proofParser{index: map[string]int{}}
	for line := range strings.Lines(text[:strings.LastIndexByte(text, '\n')+1]) {
		if err := parser.add(line); err != nil {
			return nil, fmt.Errorf("proof line %q: %w", line, err)
		}
	}
	return parser.processes, nil
}

type proofParser struct {
	processes []Process
	index     map[string]int // by the fields from JOB to PID
}

func (pp *proofParser) add(line string) error {
	fields := strings.Fields(line)
	if len(fields) < 8 || len(fields) > 8 && fields[7] != "start" {
		return errors.New("wrong number of fields")
	}
	micros, err := strconv.ParseInt(fields[0], 10, 64)
	if err != nil {
		return err
	}
	at, key, note := time.UnixMicro(micros), strings.Join(fields[1:7], " "), fields[7]
	if note == "start" {
		p := Process{First: at, Last: at}
		var pid, gpus, groups string
		_, err := fmt.Sscanln(line, &micros, &p.Job, &p.Task, &p.Attempt, &p.Step, &p.Node, &pid, &note, &p.Component, &p.CPUs, &p.Shards, &gpus, &groups)
		p.GPUs, p.Groups = parseSet(gpus), parseSet(groups)
		pp.index[key] = len(pp.processes)
		pp.processes = append(pp.processes, p)
		return err
	}
	i, started := pp.index[key]
	if !started {
		return errors.New("its process has not started")
	}
	p := &pp.processes[i]
	if at.Sub(p.Last) > beatTime {
		p.Pauses = append(p.Pauses, Span{p.Last, at})
	}
	p.Last = at
	switch note {
	case "beat":
	case Hung:
		p.HungAt = at
		fallthrough
	case Finished, Aborted, Warned, Crashed, Misplaced:
		p.Notes = append(p.Notes, note)
	default:
		return errors.New("unknown note")
	}
	return nil
}

func parseSet(list string) []string {
	if list == "-" {
		return nil
	}
	return distinct(strings.Split(list, ","))
}

func distinct(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }
