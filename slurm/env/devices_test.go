package env

import (
	"slices"
	"testing"
)

func TestVisibleDevices(t *testing.T) {
	gpu := func(index int, file string, given bool) Device {
		return Device{Name: "gpu", Index: index, File: file, Assigned: given, Variables: "CUDA_VISIBLE_DEVICES"}
	}
	mig := func(id string) Device {
		return Device{Name: "gpu", Type: "1g.10gb", UUID: id, Assigned: true, Variables: "CUDA_VISIBLE_DEVICES"}
	}
	cases := []struct {
		name        string
		open        []Device
		constrained bool
		want        []string
	}{
		{"node indexes", []Device{gpu(4, "/dev/nvidia4", true), gpu(6, "/dev/nvidia6", true)}, false, []string{"CUDA_VISIBLE_DEVICES=4,6"}},
		{"constrained devices are numbered from 0", []Device{gpu(4, "/dev/nvidia4", true), gpu(6, "/dev/nvidia6", true)}, true, []string{"CUDA_VISIBLE_DEVICES=0,1"}},
		{"task's subset of the job's devices", []Device{gpu(4, "/dev/nvidia4", false), gpu(6, "/dev/nvidia6", true)}, true, []string{"CUDA_VISIBLE_DEVICES=1"}},
		{"device file order, not index order", []Device{gpu(0, "/dev/nvidia10", true), gpu(1, "/dev/nvidia9", false)}, true, []string{"CUDA_VISIBLE_DEVICES=1"}},
		{"none assigned", []Device{gpu(0, "/dev/nvidia0", false)}, true, nil},
		{"MIG instances by UUID", []Device{mig("MIG-b"), mig("MIG-a")}, true, []string{"CUDA_VISIBLE_DEVICES=MIG-b,MIG-a"}},
		{"whole GPUs by index despite UUIDs", []Device{{Name: "gpu", UUID: "GPU-1", Assigned: true, Variables: "CUDA_VISIBLE_DEVICES"}}, false, []string{"CUDA_VISIBLE_DEVICES=0"}},
		{"default GPU variables", []Device{{Name: "gpu", Index: 2, Assigned: true}}, false,
			[]string{"CUDA_VISIBLE_DEVICES=2", "ROCR_VISIBLE_DEVICES=2", "GPU_DEVICE_ORDINAL=2", "ZE_AFFINITY_MASK=2"}},
		{"other vendors", []Device{{Name: "gpu", Type: "Ascend910", Assigned: true}, {Name: "mlu", Index: 1, Assigned: true}, {Name: "dcu", Index: 3, Assigned: true}}, false,
			[]string{"HIP_VISIBLE_DEVICES=3", "ASCEND_RT_VISIBLE_DEVICES=0", "MLU_VISIBLE_DEVICES=1"}},
		{"variables from cluster.toml", []Device{{Name: "tpu", Index: 1, Assigned: true, Variables: "TPU_A,TPU_B"}}, true, []string{"TPU_A=0", "TPU_B=0"}},
		{"GRES without variables", []Device{{Name: "nvme", Assigned: true}}, false, nil},
		{"each kind is numbered separately", []Device{{Name: "gpu", Index: 5, Assigned: true, Variables: "X"}, {Name: "npu", Index: 5, Assigned: true}}, true,
			[]string{"X=0", "ASCEND_RT_VISIBLE_DEVICES=0"}},
	}
	for _, c := range cases {
		if got := VisibleDevices(c.open, c.constrained); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// srun --gres=none removes these variables from a batch script's environment.
func TestIsVisibleDevicesVar(t *testing.T) {
	for name, want := range map[string]bool{"CUDA_VISIBLE_DEVICES": true, "HIP_VISIBLE_DEVICES": true, "ASCEND_RT_VISIBLE_DEVICES": true, "CUDA_HOME": false} {
		if IsVisibleDevicesVar(name) != want {
			t.Errorf("%s: %v, want %v", name, !want, want)
		}
	}
}
