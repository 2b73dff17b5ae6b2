package chart

import (
	"bytes"
	"encoding/xml"
	"slices"
	"strings"
	"testing"

	"muster/job"
	"muster/sched/sim"
)

const hour = job.Time(3_600_000)

// image is the part of an SVG that the tests inspect.
type image struct {
	Texts []string `xml:"text"`
	Rects []struct {
		Y      float64 `xml:"y,attr"`
		Height string  `xml:"height,attr"`
		Title  string  `xml:"title"`
	} `xml:"rect"`
}

func draw(t *testing.T, r *sim.Result) image {
	t.Helper()
	var b bytes.Buffer
	if err := WriteSVG(&b, r); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(b.String(), "NaN") || strings.Contains(b.String(), "Inf") {
		t.Error("the image has coordinates that are not finite")
	}
	var img image
	if err := xml.Unmarshal(b.Bytes(), &img); err != nil {
		t.Fatal(err)
	}
	return img
}

// sharedNode returns a result in which two accounts each hold half of a node for six hours.
func sharedNode(gpus uint32) *sim.Result {
	r := &sim.Result{CPUs: 8, GPUs: uint64(gpus), Nodes: []sim.Node{{ID: 1, Name: "gpu01", Size: sim.Resources{CPUs: 8, GPUs: gpus}}}}
	for i, account := range []string{"r&d", "nlp"} {
		r.Spans = append(r.Spans, sim.Span{
			Job: job.ID(i + 1), Account: account, Submit: hour, Start: hour, End: 7 * hour, Final: true,
			CPUs: 4, GPUs: uint64(gpus / 2), Nodes: []job.NodeID{1}, Shares: []sim.Resources{{CPUs: 4, GPUs: gpus / 2}},
		})
	}
	return r
}

func TestWriteSVG_Labels(t *testing.T) {
	for _, tt := range []struct {
		name   string
		result *sim.Result
		want   []string
	}{
		{"GPUs", sharedNode(4), []string{"GPUs (of 4)", "CPUs (of 8)", "Jobs (height: GPUs)", "gpu01", "r&d", "nlp", "time since the first submission (hours)", "6", "80"}},
		{"no GPUs", sharedNode(0), []string{"CPUs (of 8)", "Jobs (height: CPUs)"}},
		{"no jobs", &sim.Result{}, []string{"Queue"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			texts := draw(t, tt.result).Texts
			for _, want := range tt.want {
				if !slices.Contains(texts, want) {
					t.Errorf("no label %q in %q", want, texts)
				}
			}
		})
	}
}

func TestWriteSVG_StacksJobsOnANode(t *testing.T) {
	var tops []float64
	for _, rect := range draw(t, sharedNode(4)).Rects {
		if strings.HasPrefix(rect.Title, "job ") {
			tops = append(tops, rect.Y)
		}
	}
	if len(tops) != 2 || tops[1]-tops[0] < 0.45*ganttHeight {
		t.Errorf("bars begin at %v, want two that are half a node apart", tops)
	}
}

func TestFreeLanes(t *testing.T) {
	busy := []laneRange{{first: 1, end: 3}, {first: 5, end: 7}} // 0, 3, 4 and 7 are free
	for _, tt := range []struct {
		name  string
		count int
		want  []laneRange
	}{
		{"one range", 2, []laneRange{{first: 3, end: 5}}},
		{"split", 3, []laneRange{{first: 0, end: 1}, {first: 3, end: 5}}},
		{"oversubscribed", 5, []laneRange{{first: 0, end: 1}, {first: 3, end: 5}, {first: 7, end: 8}}},
	} {
		if got := freeLanes(busy, 8, tt.count); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
