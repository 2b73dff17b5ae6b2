package listing

import (
	"cmp"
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
func listChunks(t *testing.T, o *squeueOptions, lists ...[]api.JobRecord) func() *jobRows {
	var chunks [][]byte
	for _, jobs := range lists {
		chunks = append(chunks, wire.Encode(nil, &api.JobList{Jobs: jobs}))
	}
	order, err := format.ParseJobOrder(o.sort)
	if err != nil {
		t.Fatal(err)
	}
	in := &cli.Invocation{Getenv: func(string) (string, bool) { return "", false }, Now: time.Now}
	return func() *jobRows {
		rows := newJobRows(o, format.ParseLetterFormat(cmp.Or(o.format, "%i"), format.JobFields()), order, 0)
		if err := rows.addChunks(in, chunks); err != nil {
			t.Fatal(err)
		}
		return rows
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
		for line := range listChunks(t, &squeueOptions{sort: sort}, first, second)().sorted {
			ids = append(ids, strings.TrimSpace(string(line)))
		}
		if got := strings.Join(ids, " "); got != want {
			t.Errorf("-S %q lists %s, want %s", sort, got, want)
		}
	}
}

func TestJobRows_NeedLessMemoryThanTheirRecords(t *testing.T) {
	const chunks, jobsPerChunk = 50, 100
	list := listChunks(t, &squeueOptions{}, slices.Repeat([][]api.JobRecord{slices.Repeat([]api.JobRecord{{ID: 1, State: job.Pending}}, jobsPerChunk)}, chunks)...)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	list()
	runtime.ReadMemStats(&after)
	if perJob, limit := (after.TotalAlloc-before.TotalAlloc)/(chunks*jobsPerChunk), uint64(unsafe.Sizeof(api.JobRecord{})); perJob >= limit {
		t.Errorf("listing a job allocates %d bytes, want less than the %d of its record", perJob, limit)
	}
}

func TestJobRows_ListArrayTasksAsIfEachHadARecord(t *testing.T) {
	array := func(id job.ID, partitions, tasks string, planned job.Time) api.JobRecord {
		return api.JobRecord{ID: id, State: job.Pending, Partition: partitions, Array: api.JobArray{JobID: id, Pending: tasks}, Times: job.Times{Planned: planned}}
	}
	jobs := []api.JobRecord{
		array(1, "b,a", "0-20,70-300:7", 5000), array(2, "a", "3-5", 9000), array(3, "a,b", "1-40", 0),
		{ID: 4, State: job.Pending, Partition: "a", Array: api.JobArray{JobID: 1, Task: 30}},
	}
	var split []api.JobRecord
	for i := range jobs {
		for task := range format.PendingTaskRecords(&jobs[i]) {
			split = append(split, *task)
		}
	}
	for _, sort := range []string{"", "i", "-i", "S", "-S,-i", "j", "-P,i"} {
		for _, priority := range []bool{false, true} {
			list := func(jobs []api.JobRecord) (text []byte) {
				for line := range listChunks(t, &squeueOptions{sort: sort, format: "%i %P %S", arrays: true, priority: priority}, jobs)().sorted {
					text = append(text, line...)
				}
				return text
			}
			if got, want := list(jobs), list(split); !slices.Equal(got, want) {
				t.Errorf("-S %q with priority = %t lists\n%s\nwant\n%s", sort, priority, got, want)
			}
		}
	}
}

func TestJobRows_HoldNoLineForEachArrayTask(t *testing.T) {
	jobs := []api.JobRecord{{ID: 1, State: job.Pending, Array: api.JobArray{JobID: 1, Pending: "1-50000"}}}
	rows := listChunks(t, &squeueOptions{arrays: true}, jobs)()
	held, printed := len(rows.rows)+len(rows.runs), 0
	for range rows.sorted {
		printed++
	}
	if held != 2 || printed != 50000 {
		t.Errorf("held %d items for %d lines, want 2 for 50000", held, printed)
	}
}
