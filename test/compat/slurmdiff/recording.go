package slurmdiff

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
)

// Recording holds a cluster's answers to a list of cases. To save space, records and environments
// are stored as deltas from their most common values.
type Recording struct {
	Version string // output of sbatch --version
	Seed    uint64
	Record  map[string]string // most common value of each job record field
	Env     map[string]string // most common value of each environment variable
	Cases   []Case
	Answers []Answer // parallel to Cases; use the Answer method to expand the deltas
}

// absent marks a key in a delta that the base has and the original map lacks.
const absent = "\x00"

// NewRecording returns a Recording of the answers, which must be parallel to cases.
func NewRecording(version string, seed uint64, cases []Case, answers []Answer) *Recording {
	r := &Recording{Version: version, Seed: seed, Cases: cases}
	var records, envs []map[string]string
	for _, a := range answers {
		records = append(records, a.Record)
		envs = append(envs, a.Env)
	}
	r.Record = commonValues(records)
	r.Env = commonValues(envs)
	for _, a := range answers {
		a.Record = encodeDelta(a.Record, r.Record)
		a.Env = encodeDelta(a.Env, r.Env)
		r.Answers = append(r.Answers, a)
	}
	return r
}

// Answer returns the complete answer to case i.
func (r *Recording) Answer(i int) Answer {
	a := r.Answers[i]
	a.Record = applyDelta(a.Record, r.Record)
	a.Env = applyDelta(a.Env, r.Env)
	return a
}

// filterFamilies returns a Recording with only the cases of the named families.
func (r *Recording) filterFamilies(names []string) *Recording {
	out := &Recording{Version: r.Version, Seed: r.Seed, Record: r.Record, Env: r.Env}
	for i, c := range r.Cases {
		if slices.Contains(names, c.Family) {
			out.Cases = append(out.Cases, c)
			out.Answers = append(out.Answers, r.Answers[i])
		}
	}
	return out
}

// commonValues returns the most frequent value of each key that occurs in more than half of the
// non-empty maps.
func commonValues(all []map[string]string) map[string]string {
	seen := make(map[string]map[string]int)
	total := 0
	for _, m := range all {
		if len(m) > 0 {
			total++
		}
		for k, v := range m {
			if seen[k] == nil {
				seen[k] = make(map[string]int)
			}
			seen[k][v]++
		}
	}
	out := make(map[string]string)
	for k, values := range seen {
		best, sum := "", 0
		for _, v := range slices.Sorted(maps.Keys(values)) {
			sum += values[v]
			if values[v] > values[best] {
				best = v
			}
		}
		if 2*sum > total {
			out[k] = best
		}
	}
	return out
}

// encodeDelta returns the entries of m that differ from base, with missing keys set to absent. It
// returns nil if m is nil.
func encodeDelta(m, base map[string]string) map[string]string {
	if m == nil {
		return nil
	}
	out := make(map[string]string)
	for k, v := range m {
		if b, ok := base[k]; !ok || b != v {
			out[k] = v
		}
	}
	for k := range base {
		if _, ok := m[k]; !ok {
			out[k] = absent
		}
	}
	if len(out) == 0 { // an empty delta would be read back as nil
		out[absent] = absent
	}
	return out
}

// applyDelta is the inverse of encodeDelta.
func applyDelta(m, base map[string]string) map[string]string {
	if m == nil {
		return nil
	}
	out := maps.Clone(base)
	maps.Copy(out, m)
	maps.DeleteFunc(out, func(_, v string) bool { return v == absent })
	return out
}

// Write stores the recording in the named file as gzipped JSON.
func (r *Recording) Write(name string) error {
	f, err := os.Create(name)
	if err != nil {
		return fmt.Errorf("write recording: %w", err)
	}
	defer f.Close()
	z, err := gzip.NewWriterLevel(f, gzip.BestCompression)
	if err != nil {
		return err
	}
	e := json.NewEncoder(z)
	e.SetEscapeHTML(false)
	if err := e.Encode(r); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	if err := z.Close(); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return f.Close()
}

// ReadRecording reads a file created by Recording.Write.
func ReadRecording(name string) (*Recording, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, fmt.Errorf("read recording: %w", err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	data, err := io.ReadAll(z)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	r := new(Recording)
	if err := json.Unmarshal(data, r); err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return r, nil
}
