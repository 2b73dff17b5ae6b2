package dataparser

import (
	"cmp"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"muster/api"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/slurm/format"
)

func testJobs() *api.JobList {
	return &api.JobList{Now: 1_700_000_100_000, Cluster: "test", Jobs: []api.JobRecord{
		{
			ID: 13, State: job.Running, Name: "a/b \"c\"\n\x01", Owner: api.JobOwner{User: "bob", UID: 1002}, Partition: "debug", Account: "bio",
			Nodes: "n1", BatchHost: "n1", Times: job.Times{Submit: 1_700_000_000_000, Start: 1_700_000_010_000, End: 1_700_000_610_000, Limit: 10},
			Count: api.JobCount{Nodes: 1, CPUs: 2, Tasks: 2}, Memory: job.Memory{Per: job.MemoryPerCPU, MB: 100},
			Request: &job.Request{Comment: "x", Batch: job.Batch{WorkDir: "/home/bob"}}, End: &job.Result{},
			Requested: job.Resources{CPUs: 2, Nodes: 1, MemoryMB: 200, Billing: 2, GRES: []gres.Item{{Name: "gpu", Count: 1}}},
			Used:      job.Resources{Billing: 2},
			Alloc:     &job.Allocation{CPUs: 2, Nodes: []job.Share{{Node: 1, Name: "n1", CPUs: 2, MemoryMB: 200}}},
		},
		{ID: 14, Array: api.JobArray{JobID: 14, Pending: "1-3"}, State: job.Pending, Reason: job.ReasonPriority},
	}}
}

func document(t *testing.T, yaml bool, fill func(*Writer)) string {
	t.Helper()
	var text strings.Builder
	w := NewWriter(&text, yaml)
	fill(w)
	WriteMeta(w, &Meta{Cluster: "test", User: "root", Group: "0", Command: []string{"squeue", "--json"}})
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

// Every document is valid JSON and has the top-level keys that clients look for.
func TestDocumentsParse(t *testing.T) {
	jobs := testJobs()
	node := api.NodeRecord{Name: "n1", Base: api.NodeIdle, Flags: api.NodeDrain, Shape: partition.Hardware{CPUs: 8, MemoryMB: 4000}, Partitions: []string{"debug"}}
	part := api.PartitionRecord{Name: "debug", State: "UP", MaxTime: job.Unlimited, Default: true}
	for key, fill := range map[string]func(*Writer){
		"jobs":       func(w *Writer) { WriteJobList(w, jobs) },
		"nodes":      func(w *Writer) { WriteNodes(w, &api.NodeList{Nodes: []api.NodeRecord{node}}) },
		"partitions": func(w *Writer) { WritePartitions(w, 1000, &api.PartitionList{Partitions: []api.PartitionRecord{part}}) },
		"reservations": func(w *Writer) {
			WriteReservations(w, &api.ReservationList{Reservations: []api.ReservationRecord{{Name: "r"}}})
		},
		"licenses": func(w *Writer) {
			WriteLicenses(w, &api.LicenseList{Licenses: []api.LicenseRecord{{Name: "foo", Total: 4}}})
		},
		"pings": func(w *Writer) { WritePing(w, &api.PingReply{Controllers: []api.ControllerRecord{{Name: "c1"}}}, 5) },
		"sinfo": func(w *Writer) {
			WriteNodeGroups(w, []*format.NodeGroup{{Part: &part, Nodes: []*api.NodeRecord{&node}}, {Part: &part}})
		},
		"slurm_conf": func(w *Writer) {
			WriteConfig(w, &api.ConfigReply{Pairs: []api.ConfigPair{{Key: "KillWait", Number: 5, HasNumber: true}}})
		},
		"statistics": func(w *Writer) { WriteStats(w, &api.StatsReply{}) },
	} {
		text := document(t, false, fill)
		var d map[string]any
		if err := json.Unmarshal([]byte(text), &d); err != nil {
			t.Errorf("%s: %v in\n%s", key, err, text)
			continue
		}
		for _, want := range []string{key, "meta", "errors", "warnings"} {
			if _, ok := d[want]; !ok {
				t.Errorf("%s: missing key %s", key, want)
			}
		}
	}
}

func TestJobValues(t *testing.T) {
	var d struct {
		Jobs []struct {
			JobID    int      `json:"job_id"`
			Name     string   `json:"name"`
			JobState []string `json:"job_state"`
			Limit    struct {
				Set    bool
				Number int
			} `json:"time_limit"`
			Tasks     string `json:"array_task_string"`
			Resources struct {
				Nodes struct{ Allocation []struct{ Name string } }
			} `json:"job_resources"`
			TRES string `json:"tres_req_str"`
		}
		Meta struct {
			Plugin struct {
				Parser string `json:"data_parser"`
			}
		}
	}
	text := document(t, false, func(w *Writer) { WriteJobList(w, testJobs()) })
	if err := json.Unmarshal([]byte(text), &d); err != nil {
		t.Fatal(err)
	}
	j := d.Jobs[0]
	if j.JobID != 13 || j.Name != "a/b \"c\"\n\x01" || j.JobState[0] != "RUNNING" || !j.Limit.Set || j.Limit.Number != 10 ||
		j.Resources.Nodes.Allocation[0].Name != "n1" || j.TRES != "cpu=2,mem=200M,node=1,billing=2,gres/gpu=1" {
		t.Errorf("got %+v", j)
	}
	if d.Jobs[1].Tasks != "1-3" || d.Meta.Plugin.Parser != "data_parser/v0.0.45" {
		t.Errorf("got %+v, %+v", d.Jobs[1], d.Meta)
	}
	// The layout must match Slurm's, because people process it with line-based tools.
	if !strings.HasPrefix(text, "{\n  \"jobs\": [\n    {\n      \"account\": \"bio\",\n      \"accrue_time\": {\n        \"set\": true,\n        \"infinite\": false,\n") ||
		!strings.HasSuffix(text, "  \"errors\": [\n  ],\n  \"warnings\": [\n  ]\n}\n") {
		t.Errorf("layout:\n%s", text)
	}
}

func TestAccountingValues(t *testing.T) {
	var d struct {
		Jobs []struct {
			JobID int `json:"job_id"`
			User  string
			State struct{ Current []string }
			Steps []struct {
				Step struct{ ID string }
			}
		}
	}
	text := document(t, false, func(w *Writer) { writeAccounting(w, testJobs()) })
	if err := json.Unmarshal([]byte(text), &d); err != nil {
		t.Fatal(err)
	}
	if j := d.Jobs[0]; j.JobID != 13 || j.User != "bob" || j.State.Current[0] != "RUNNING" || len(j.Steps) != 1 || j.Steps[0].Step.ID != "13.batch" {
		t.Errorf("got %+v", j)
	}
}

func TestYAML(t *testing.T) {
	text := document(t, true, func(w *Writer) { WriteJobList(w, testJobs()) })
	for _, want := range []string{
		"%YAML 1.1\n--- !!map\n!!str jobs: !!seq\n- !!map\n  !!str account: !!str bio\n  !!str accrue_time: !!map\n    !!str set: !!bool true\n",
		"\n  !!str admin_comment: !!str\n", "\n  !!str job_size_str: !!seq []\n", "\n    !!str number: !!float 2.000000\n",
		"\n  !!str name: !!str \"a\\/b \\\"c\\\"\\n\\u0001\"\n", "\n  !!str command: !!seq\n  - !!str squeue\n  - !!str --json\n",
		"\n!!str errors: !!seq []\n!!str warnings: !!seq []\n...\n",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("missing %q in\n%s", want, text)
		}
	}
}

// Parts that are formatted concurrently come out in order as one list, up to the first that fails.
func TestWriteJobs_OrdersParts(t *testing.T) {
	const parts, jobsPerPart = 40, 3
	for _, yaml := range []bool{false, true} {
		for _, bad := range []int{parts, 7} {
			var text strings.Builder
			w := NewWriter(&text, yaml)
			err := WriteJobs(w, parts, func(i int) (*api.JobList, error) {
				list := &api.JobList{Jobs: make([]api.JobRecord, jobsPerPart)}
				for k := range list.Jobs {
					list.Jobs[k].ID = job.ID(1000 + i*jobsPerPart + k)
				}
				if i == bad {
					return nil, errors.New("corrupt chunk")
				}
				return list, nil
			})
			if w.Close() != nil || (err != nil) != (bad < parts) {
				t.Errorf("yaml %v: %v", yaml, err)
			}
			var want []string
			for id := range bad * jobsPerPart {
				want = append(want, strconv.Itoa(1000+id))
			}
			got := regexp.MustCompile(`"?job_id"?: (?:!!int )?(\d+)`).FindAllStringSubmatch(text.String(), -1)
			if !slices.EqualFunc(got, want, func(g []string, w string) bool { return g[1] == w }) {
				t.Errorf("yaml %v: jobs %v, want %v", yaml, got, want)
			}
			if !yaml && !json.Valid([]byte(text.String())) {
				t.Errorf("invalid JSON:\n%.400s", text.String())
			}
		}
	}
}

func TestWriteReservations_PurgeComp(t *testing.T) {
	list := &api.ReservationList{Reservations: []api.ReservationRecord{{Flags: []string{"PURGE_COMP"}, PurgeSeconds: 300}}}
	text := strings.Join(strings.Fields(document(t, false, func(w *Writer) { WriteReservations(w, list) })), "")
	for _, want := range []string{`"flags":["PURGE_COMP"]`, `"purge_completed":{"time":{"set":true,"infinite":false,"number":300}}`} {
		if !strings.Contains(text, want) {
			t.Errorf("missing %s in %s", want, text)
		}
	}
}

func writeAccounting(w *Writer, list *api.JobList) {
	for i := range list.Jobs {
		r := &list.Jobs[i]
		j := &job.Job{State: r.State, Flags: r.Flags, Times: r.Times, Alloc: r.Alloc, Request: &job.Request{}}
		j.Attempt = job.Attempt{Steps: r.Steps, Result: *cmp.Or(r.End, &job.Result{}), Terms: &job.Terms{Requested: r.Requested, Memory: r.Memory}}
		r.Period = j.Period(list.Now)
		r.Period.Allocated = r.Used
	}
	w.List("jobs", func() { WriteAccountingElements(w, list) })
}
