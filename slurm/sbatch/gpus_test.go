package sbatch

import (
	"fmt"
	"strings"
	"testing"

	"muster/api"
)

// describeResources lists what the components of a request ask for.
func describeResources(request *api.SubmitRequest) string {
	var parts []string
	for _, j := range request.Jobs {
		q := &j.Request
		add := func(name string, value any) {
			if text := fmt.Sprint(value); text != "" && text != "0" {
				parts = append(parts, name+"="+text)
			}
		}
		add("job", q.GRES.PerJob)
		add("node", q.GRES.PerNode)
		add("socket", q.GRES.PerSocket)
		add("task", q.GRES.PerTask)
		add("cpus", q.Size.CPUsPerTask)
		add("cpus/gpu", q.GRES.CPUsPerGPU)
		add("mb", q.Memory.MB)
	}
	return strings.Join(parts, " ")
}

func TestOverrides_ReplaceEverySpellingAlsoInARerun(t *testing.T) {
	h100 := GPUChoice{Type: "gpu:h100"}
	one := GPUChoice{PerNode: new(1)}
	for _, test := range []struct {
		directives, overrides string
		gpus                  GPUChoice
		want                  string
	}{
		{"--gpus-per-node=4", "", h100, "node=gpu:h100:4"},
		{"--gres=gpu:a100:4,nvme:2", "", h100, "node=nvme:2,gpu:h100:4"},
		{"-G 8", "", h100, "job=gpu:h100:8"},
		{"-n2 --tres-per-task=cpu=3,gres/gpu=2", "", h100, "task=gpu:h100:2 cpus=3"},
		{"-J none", "", h100, "node=gpu:h100:1"},
		{"--gpus=2\n#SBATCH hetjob\n#SBATCH --gres=gpu:3", "", h100, "job=gpu:h100:2 node=gpu:h100:3"},
		{"--gpus-per-node=4", "", GPUChoice{Type: "npu"}, "node=npu:4"},
		{"--gpus=4", "", GPUChoice{Type: "npu"}, "error: --gpus=4 cannot ask for npu"},
		{"--gpus=4", "", GPUChoice{Type: "gpu:4"}, "error: invalid GPU type"},
		{"--gpus=4", "", one, "node=gpu:1"},
		{"--gres=gpu:2", "", one, "node=gpu:1"},
		{"--gpus=a100:4", "", one, "node=gpu:a100:1"},
		{"-n4 --gpus-per-task=2", "", one, "node=gpu:1"},
		{"--sockets-per-node=2 --gpus-per-socket=2", "", one, "node=gpu:1"},
		{"--gres=gpu:a100:1,gpu:h100:1", "", one, "error: the job asks for several types"},
		{"--gres=gpu:2,nvme:1", "", GPUChoice{PerNode: new(0)}, "node=nvme:1"},
		{"--gpus=4 --mem-per-gpu=1G", "--mem=5", GPUChoice{}, "job=gpu:4 mb=5"},
		{"--mem-per-cpu=1G", "--mem=5", GPUChoice{}, "mb=5"},
		{"--gpus=1 --cpus-per-gpu=8", "--cpus-per-task=2", GPUChoice{}, "job=gpu:1 cpus=2"},
		{"-n1 --tres-per-task=cpu=8,gres/gpu=1", "--cpus-per-task=2", GPUChoice{}, "task=gpu:1 cpus=2"},
	} {
		script := []byte("#!/bin/sh\n#SBATCH " + test.directives + "\ntrue\n")
		remote := Remote{Script: script, Options: [][]string{nil}, Dir: "/", Overrides: strings.Fields(test.overrides), GPUs: test.gpus}
		request, _, err := remote.Request()
		if err != nil {
			if !strings.HasPrefix("error: "+err.Error(), test.want) {
				t.Errorf("%s: %v", test.directives, err)
			}
			continue
		}
		again, _, err := new(Rerun).Request(&api.Original{IsOwn: true, Request: &request.Jobs[0].Request, Script: script})
		if err != nil {
			t.Errorf("%s: the rerun: %v", test.directives, err)
		} else if got, rerun := describeResources(request), describeResources(again); got != test.want || rerun != test.want {
			t.Errorf("%s: got %q and in a rerun %q, want %q", test.directives, got, rerun, test.want)
		}
	}
}
