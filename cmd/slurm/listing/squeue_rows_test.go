package listing

import (
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/wire"
	"muster/job"
	"muster/slurm/format"
)

// listChunks returns a function that decodes, sorts and formats the jobs, each list being one chunk.
func listChunks(t *testing.T, sort string, lists ...[]api.JobRecord) func() []jobRow {
	var chunks [][]byte
	for _, jobs := range lists {
		chunks = append(chunks, wire.Encode(nil, &api.JobList{Jobs: jobs}))
	}
	order, err := format.ParseJobOrder(sort)
	if err != nil {
		t.Fatal(err)
	}
	in := &cli.Invocation{Getenv: func(string) (string, bool) { return "", false }, Now: time.Now}
	return func() []jobRow {
		rows := newJobRows(&squeueOptions{}, format.ParseLetterFormat("%i", format.JobFields()), order, 0)
		if err := rows.addChunks(in, chunks); err != nil {
			t.Fatal(err)
		}
		return rows.sorted()
	}
}

func TestJobRows_JoinsAndSortsAcrossChunks(t *testing.T) {
	pending := func(id job.ID, name string, array api.JobArray) api.JobRecord {
		return api.JobRecord{ID: id, Name: name, State: job.Pending, Array: array, Times: job.Times{Planned: 5000}}
	}
	first := []api.JobRecord{pending(1, "a", api.JobArray{JobID: 1, Pending: "1-2"}), pending(2, "a", api.JobArray{})}
	second := []api.JobRecord{pending(3, "ab", api.JobArray{}), pending(4, "a", api.JobArray{JobID: 1, Task: 3})}
	for sort, want := range map[string]string{
		"":   "1_[1-3] 2 3", // all are equal
		"-i": "3 2 1_[1-3]",
		"-j": "3 1_[1-3] 2",
	} {
		var ids []string
		for _, row := range listChunks(t, sort, first, second)() {
			ids = append(ids, strings.TrimSpace(row.text))
		}
		if got := strings.Join(ids, " "); got != want {
			t.Errorf("-S %q lists %s, want %s", sort, got, want)
		}
	}
}

func TestJobRows_NeedLessMemoryThanTheirRecords(t *testing.T) {
	const chunks, jobsPerChunk = 50, 100
	list := listChunks(t, "", slices.Repeat([][]api.JobRecord{slices.Repeat([]api.JobRecord{{ID: 1, State: job.Pending}}, jobsPerChunk)}, chunks)...)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	list()
	runtime.ReadMemStats(&after)
	if perJob, limit := (after.TotalAlloc-before.TotalAlloc)/(chunks*jobsPerChunk), uint64(unsafe.Sizeof(api.JobRecord{})); perJob >= limit {
		t.Errorf("listing a job allocates %d bytes, want less than the %d of its record", perJob, limit)
	}
}
