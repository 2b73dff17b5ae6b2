package inventory

import (
	"fmt"
	"testing"
	"testing/fstest"
)

func TestWithoutGPUMemory(t *testing.T) {
	for name, tt := range map[string]struct {
		status *fstest.MapFile
		want   uint64
	}{
		"ordinary GPU": {nil, 480 + 96 + 64},
		"Grace":        {&fstest.MapFile{Data: []byte("Node:      1\nStatus:    online\n")}, 480 + 64},
		"MIG mode":     {&fstest.MapFile{}, 480},
	} {
		root := fstest.MapFS{}
		for node, size := range []int{480, 96, 64} { // the processor, the GPU and a memory expander
			dir := fmt.Sprint("sys/devices/system/node/node", node)
			root[dir+"/cpulist"] = &fstest.MapFile{Data: []byte(map[int]string{0: "0-71"}[node] + "\n")}
			root[dir+"/meminfo"] = &fstest.MapFile{Data: fmt.Appendf(nil, "Node %d MemTotal:       %d kB\n", node, size)}
		}
		if tt.status != nil {
			root["proc/driver/nvidia/gpus/0009:01:00.0/numa_status"] = tt.status
		}
		if got, err := withoutGPUMemory(root, 480+96+64); got != tt.want || err != nil {
			t.Errorf("%s: got %d, %v; want %d", name, got, err, tt.want)
		}
	}
}
