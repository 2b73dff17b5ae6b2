package hardware

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	v1 "muster/api/v1"
	"muster/test/framework/machines"
)

// wantChecks runs the built-in test. want maps checks to patterns for "STATUS: DETAIL", which each node must match.
func wantChecks(t *testing.T, h *machines.Host, arguments string, code int, want map[string]string) {
	t.Helper()
	out := h.Try("root", "TMPDIR=$HOME muster health test --json "+arguments)
	var result v1.List[v1.NodeTest]
	if err := json.Unmarshal([]byte(out.Stdout), &result); err != nil || out.Code != code {
		t.Fatalf("exit code %d, want %d: %v\n%s%s", out.Code, code, err, out.Stdout, out.Stderr)
	}
	got := map[string][]string{}
	for _, r := range result.Items {
		for _, n := range r.Nodes {
			name := strings.TrimPrefix(r.Test, "builtin.")
			got[name] = append(got[name], n.Status+": "+n.Detail)
		}
	}
	for name, pattern := range want {
		if lines := strings.Join(got[name], "\n") + "\n"; !regexp.MustCompile(`^((` + pattern + `).*\n)+$`).MatchString(lines) {
			t.Errorf("%s: got %q, want %q", name, got[name], pattern)
		}
	}
	bundle := regexp.MustCompile(`Wrote the bundle of node \S+ to (\S+json)`).FindStringSubmatch(out.Stderr)
	if (bundle != nil) != (code == 2) || bundle != nil && !json.Valid([]byte(h.Root("cat "+bundle[1]))) {
		t.Errorf("want a bundle only after a failure:\n%s", out.Stderr)
	}
}

func TestBuiltinTest_SkipsWhatItCannotCheck(t *testing.T) {
	t.Parallel()
	h := machines.Boot(t, "lab", machines.Workstation(4))
	h.Init("")
	h.Root("scontrol update nodename=lab state=drain reason=new")
	wantChecks(t, h, "lab", 0, map[string]string{
		"health": "passed", "cpus": "passed: a job of nobody|skipped: the smallest job", "isolation": "passed", "gpus": "passed: .* 4 GPUs", "driver": "passed: .* 4 GPUs", "container": "passed",
		"network": "skipped: no other node", "dcgm": "skipped: dcgmi is not installed", "nccl": "skipped",
	})

	h.Write(machines.Tools+"/all_reduce_perf", "#!/bin/sh\necho 'Test NCCL failure'; exit 3\n")
	wantChecks(t, h, "--test builtin.nccl lab", 2, map[string]string{"nccl": "failed: .*Test NCCL failure"})
	wantText(t, h.Root("muster health"), "1 healthy")
}

func TestBuiltinTest_NamesPlantedFaults(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, after, check, want string }{
		"one device behind two files": {after: "rm /dev/nvidia1; cp -a /dev/nvidia0 /dev/nvidia1", check: "gpus", want: "a task with one GPU opens [02] of 2"},
		"wrong device":                {after: "sed -i '/Minor/y/01/10/' /proc/driver/nvidia/gpus/*/information", check: "driver", want: "/dev/nvidia. is GPU-.*, but Muster has allocated"},
		"driver mismatch":             {after: "echo 550.54.14 >" + machines.NVIDIAVersionFile, check: "driver", want: "version mismatch"},
		"broken CUDA":                 {after: "cd /usr/local/lib; rm libcuda.so.1; echo 'int cuInit() { return 802; }' | cc -shared -xc -o libcuda.so.1 -", check: "driver", want: "initialize CUDA: error 802"},
		"no cpuset":                   {before: "umount /sys/fs/cgroup/cpuset /run/real/sys/fs/cgroup/cpuset", check: "cpus", want: "no cpuset confines it"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := machines.Boot(t, "lab", machines.Workstation(2))
			if h.Try("root", c.before).Code != 0 {
				t.Skip("needs a v1 hierarchy")
			}
			h.Init("")
			if c.check == "cpus" && h.Root("sinfo -h -o %X:%Y") == "1:1" {
				t.Skip("needs a v1 hierarchy and two cores")
			}
			h.Root(c.after)
			wantChecks(t, h, "--test builtin."+c.check+" lab", 2, map[string]string{c.check: "failed: .*" + c.want})
		})
	}
}

func TestBuiltinTest_NamesAnUnreachableAddress(t *testing.T) {
	t.Parallel()
	first, _ := bootLab(t, "")
	first.Root("scontrol update nodename=zeus nodeaddr=127.0.0.1")
	wantChecks(t, first, "--test builtin.network zeus", 2, map[string]string{"network": "failed: .*athena cannot reach zeus"})
}
