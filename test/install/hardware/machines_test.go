package hardware

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"muster/test/framework/machines"
	"muster/test/framework/poll"
)

// gpuFiles matches the files of all vendors' GPUs, apart from Intel's integrated graphics.
const gpuFiles = "/dev/nvidia[0-9] /dev/nvidia-caps/* /dev/dri/renderD1* /dev/davinci*"

// withConsoleCard returns a workstation with a card that the driver does not support.
func withConsoleCard(bus string) *machines.Machine {
	m := machines.Workstation(2)
	m.AddPCI(machines.PCIDevice{Bus: bus, Vendor: 0x10de, Device: 0x128b, Class: 0x030000, NUMA: -1})
	return m
}

func wantGRES(t *testing.T, h *machines.Host, want string) {
	t.Helper()
	var got string
	if !poll.Happens(poll.Timeout, func() bool {
		got = regexp.MustCompile(`\(S:.*?\)`).ReplaceAllString(h.Root("sinfo -h -o %G"), "")
		return got == want
	}) {
		t.Fatalf("the GRES are %s, want %s", got, want)
	}
}

// awaitEmptyQueue waits for the cleanup of earlier jobs, whose CPUs would steer the next job to another socket.
func awaitEmptyQueue(t *testing.T, h *machines.Host) {
	t.Helper()
	poll.Until(t, "the queue is empty", func() bool { return h.Root("squeue -h") == "" })
}

// wantNoConditions checks that the node has never had a condition that concerns its GPUs.
func wantNoConditions(t *testing.T, h *machines.Host) {
	t.Helper()
	if report := h.Root("muster health " + h.Name); !strings.Contains(report, "healthy") || regexp.MustCompile(`unhealthy|gpu\d|gpu-|unmonitored`).MatchString(report) {
		t.Errorf("the node has had a condition:\n%s", report)
	}
}

// wantLocal checks that the job on each socket gets the GPUs of that socket.
func wantLocal(first, second string) func(*testing.T, *machines.Host) {
	return func(t *testing.T, h *machines.Host) {
		h.Write(machines.Tools+"/where", `#!/bin/sh
echo $(awk '/Cpus_allowed_list/ { print $2 }' /proc/self/status): $(head -c0 `+gpuFiles+` 2>&1 | grep 'No such device' | grep -o '[0-9]\+')
`)
		got := h.User(`for i in 1 2; do
			srun -c1 --mem=100 --gpus=4 --gres-flags=enforce-binding sh -c "where; touch $i; until [ -e 1 -a -e 2 ]; do sleep 0.1; done" &
		done | sort`)
		if want := "0: " + first + "\n1: " + second; got != want {
			t.Errorf("CPUs and GPUs:\n%s\nwant\n%s", got, want)
		}
	}
}

func TestMachines(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		machine *machines.Machine
		gres    string
		opens   map[string]string // a pattern of the files that a job opens, by the value of --gpus
		check   func(*testing.T, *machines.Host)
	}{
		"HGX H100": {machines.HGXH100(), "gpu:h100:8", map[string]string{"8": "/dev/nvidia?"}, func(t *testing.T, h *machines.Host) {
			wantLocal("0 1 2 3", "4 5 6 7")(t, h)
			wantText(t, h.Root("muster gres show"), "NV18")
			h.User(`srun --gpus=1 sh -c '[ $MUSTER_JOB_NICS = mlx5_$SLURM_STEP_GPUS ]'`)
		}},
		"DGX A100": {machines.DGXA100(), "gpu:a100:8", map[string]string{"1": "/dev/nvidia2"}, wantLocal("0 1 2 3", "4 5 6 7")},
		"DGX A100 with MIG": {machines.DGXA100().SetMIG("0000:10:00.0", 2, "4g.40gb", "3g.40gb"), "gpu:4g.40gb:1,gpu:3g.40gb:1,gpu:a100:7",
			map[string]string{"3g.40gb:1": "/dev/nvidia2 /dev/nvidia-caps/nvidia-cap291", "7": "/dev/nvidia[013-7]"}, nil},
		"AWS p5": {machines.AWSP5(), "gpu:h100:8", nil, func(t *testing.T, h *machines.Host) {
			if got := h.Opens("--gpus=4", "/dev/infiniband/*"); len(got) != 32 {
				t.Errorf("a job with half of the node opens only %v", got)
			}
		}},
		"MI300X": {machines.MI300X(1), "gpu:mi300x:8", map[string]string{"mi300x:1": "/dev/dri/renderD128"}, wantLocal("128 136 144 152", "160 168 176 184")},
		"MI300X in CPX mode": {machines.MI300X(8), "gpu:mi300x_cpx:63", map[string]string{"63": "/dev/dri/render*"}, func(t *testing.T, h *machines.Host) {
			files := h.Opens("--gpus=8", gpuFiles)
			var first int
			fmt.Sscanf(files[0], "/dev/dri/renderD%d", &first)
			if len(files) != 8 || first%8 != 0 || files[7] != fmt.Sprint("/dev/dri/renderD", first+7) {
				t.Errorf("eight partitions are %v, want those of one card", files)
			}
		}},
		"Grace Hopper": {machines.GraceHopper(), "gpu:gh200:1", map[string]string{"1 --cpu-bind=ldoms --mem-bind=local": "/dev/nvidia0"}, nil},
		"Ascend 910B":  {machines.Ascend910B(), "gpu:910b4:8", nil, wantLocal("4 5 6 7", "0 1 2 3")},
		"mixed cards": {machines.WithNVIDIA("NVIDIA RTX 6000 Ada Generation", "Quadro RTX 6000"), "gpu:rtx_6000_ada:1,gpu:rtx_6000:1",
			map[string]string{"rtx_6000:1": "/dev/nvidia1"}, func(t *testing.T, h *machines.Host) {
				wantText(t, h.User("srun --gres=gpu:rtx_6000:1,gpu:rtx_6000_ada:1 printenv CUDA_DEVICE_ORDER"), "PCI_BUS_ID")
			}},
		"DGX Station":        {machines.WithNVIDIA("NVIDIA DGX Display", "NVIDIA A100-SXM4-80GB"), "gpu:a100:1", map[string]string{"1": "/dev/nvidia1"}, nil},
		"console card first": {withConsoleCard("0000:00:10.0"), "gpu:rtx_4090:2", map[string]string{"2": "/dev/nvidia?"}, nil},
		"console card last": {withConsoleCard("0000:c1:00.0"), "gpu:rtx_4090:2", nil, func(t *testing.T, h *machines.Host) {
			wantText(t, h.Try("root", "muster doctor").Stdout, "0000:c1:00.0")
		}},
		"Intel graphics": {machines.IntelDesktop(), "gpu:rtx_3080:1", map[string]string{"1": "/dev/nvidia0"}, nil},
		"Ryzen graphics": {machines.RyzenDesktop(), "gpu:gfx1100:2", map[string]string{"2": "/dev/dri/renderD129 /dev/dri/renderD130"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := machines.Boot(t, "lab", c.machine)
			h.Init("")
			wantGRES(t, h, c.gres)
			wantOpens(t, h, "", gpuFiles)
			for gpus, pattern := range c.opens {
				awaitEmptyQueue(t, h)
				wantOpens(t, h, "--gpus="+gpus, gpuFiles, strings.Fields(h.Root("echo "+pattern))...)
			}
			if c.check != nil {
				awaitEmptyQueue(t, h)
				c.check(t, h)
			}
			// As on most distributions, only a group may use the render nodes.
			h.Root("if [ -d /dev/dri ]; then chgrp video /dev/dri/*; chmod 660 /dev/dri/*; fi; scontrol update partitionname=main maxtime=5")
			wantChecks(t, h, "lab", 0, map[string]string{"health": "passed", "isolation": "passed", "gpus": "passed", "driver": "passed|skipped: it can start only NVIDIA"})
			wantNoConditions(t, h)
		})
	}
}

// The test's host may have no more than the two threads of the first core, so only that one runs a job.
func TestHybridCores_HaveNoMoreCPUsThanExist(t *testing.T) {
	t.Parallel()
	h := machines.Boot(t, "lab", machines.IntelDesktop().SetCPUs(strings.Fields("0-1 2-3 4-5 6-7 8-9 10-11 12 13 14 15 16 17 18 19")))
	h.Init("")
	wantText(t, h.Root("scontrol show node"), "CPUTot=20 ")
	wantText(t, h.User("srun -c2 --gpus=1 grep Cpus_allowed_list /proc/self/status"), "\t0-1")
	wantNoConditions(t, h)
}
