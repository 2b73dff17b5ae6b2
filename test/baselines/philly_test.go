package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const phillyHeader = "timestamp,duration,num_gpus,gpu_time,cluster\n"

func TestParsePhilly(t *testing.T) {
	w, err := parsePhilly([]byte(phillyHeader +
		"2017-10-09 07:01:00,66.0,12,792.0,late\n" +
		"2017-10-09 07:00:00,30.0,8,240.0,early\n"))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, j := range w.Jobs {
		got = append(got, fmt.Sprintf("%s at=%d run=%d nodes=%d gpus=%d cpus=%d",
			j.Account, j.Submit-w.Jobs[0].Submit, j.Run, j.Request.Size.MinNodes, j.Request.GRES.PerNode[0].Count, j.Procs))
	}
	want := []string{"early at=0 run=30 nodes=1 gpus=8 cpus=8", "late at=60 run=66 nodes=2 gpus=6 cpus=12"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestParsePhilly_InvalidInput(t *testing.T) {
	for line, want := range map[string]string{
		"today,66.0,1,66.0,a":               "line 2: timestamp",
		"2017-10-09 07:01:00,long,1,66.0,a": "line 2: duration",
		"2017-10-09 07:01:00,66.0,0,66.0,a": "line 2: num_gpus",
	} {
		if _, err := parsePhilly([]byte(phillyHeader + line)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got error %v, want %q", line, err, want)
		}
	}
}
