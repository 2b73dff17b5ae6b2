package checks

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/gres/gpumon"
	"muster/health"
	"muster/noded/telemetry"
)

// withPorts gives the host identical RDMA ports with the given rates in Gb/s. A port with 0 is down.
func (h *host) withPorts(rates ...uint64) {
	h.snapshot.Ports = nil
	for i, rate := range rates {
		h.snapshot.Ports = append(h.snapshot.Ports, telemetry.Port{
			Name: fmt.Sprintf("mlx5_%d/1", i), RDMA: true, Up: rate > 0, BitsPerSecond: max(rate, 10) * 1e9, Firmware: "28.39",
		})
	}
}

// withLinks gives the host identical GPUs with the given numbers of working links, of four.
func (h *host) withLinks(counts ...int) {
	h.snapshot.GPUs = nil
	for i, count := range counts {
		gpu := healthyGPU(i)
		gpu.Sample.Links = nil
		for link := range 4 {
			gpu.Sample.Links = append(gpu.Sample.Links, gpumon.Link{Index: link, Up: link < count})
		}
		h.snapshot.GPUs = append(h.snapshot.GPUs, gpu)
	}
}

// withoutMonitor replaces the samples by the state of the PCI bus, with the given numbers of lanes.
func (h *host) withoutMonitor(widths ...uint64) {
	h.snapshot.GPUs = nil
	for i, width := range widths {
		gpu := healthyGPU(i)
		gpu.Sample = gpumon.Sample{BusID: gpu.Sample.BusID, Unmonitored: "no tool"}
		gpu.PCI = &telemetry.PCIState{ID: "19e5:d802", Width: &width, MaxWidth: new(uint64(16))}
		h.snapshot.GPUs = append(h.snapshot.GPUs, gpu)
	}
}

func TestPeers_FirstStart(t *testing.T) {
	for _, tt := range []struct {
		name  string
		setUp func(*host)
		want  []string
	}{
		{"a dead rail and a slow one", func(h *host) { h.withPorts(400, 400, 0, 400, 400, 100, 400, 400) },
			[]string{"ib-down mlx5_2/1 degraded", "link-rate mlx5_5/1 degraded"}},
		{"eight rails and a card for storage", func(h *host) { h.withPorts(400, 400, 400, 400, 400, 400, 400, 400, 200) },
			[]string{"link-rate mlx5_8/1 info"}},
		{"a spare card", func(h *host) { h.withPorts(400, 400, 0) }, []string{"ib-down mlx5_2/1 info"}},
		{"half without a cable", func(h *host) { h.withPorts(400, 0, 400, 0) }, nil},
		{"two networks", func(h *host) { h.withPorts(400, 200, 400, 200) }, nil},
		{"another model", func(h *host) {
			h.withPorts(400, 400, 400, 0)
			h.snapshot.Ports[3].Kind = "other"
		}, nil},
		{"outside the declared fabric", func(h *host) {
			h.withPorts(400, 400, 100, 0)
			h.SetFabricNICs([]string{"mlx5_0", "mlx5_1"})
		}, nil},
		{"within the declared fabric", func(h *host) {
			h.withPorts(400, 400, 100)
			h.SetFabricNICs([]string{"mlx5_0", "mlx5_1", "mlx5_2"})
		}, []string{"link-rate mlx5_2/1 degraded"}},
		{"an ignored NIC", func(h *host) {
			h.withPorts(400, 400, 400, 0)
			h.configure(func(c *health.NodeConfig) { c.Checks.IgnoredDevices = []string{"mlx5_3"} })
		}, nil},

		{"a dead link to a switch", func(h *host) { h.withLinks(4, 4, 3, 4) }, []string{"nvlink-down gpu2 degraded"}},
		{"a dead link between two GPUs", func(h *host) { h.withLinks(4, 3, 3, 4) },
			[]string{"nvlink-down gpu1 degraded", "nvlink-down gpu2 degraded"}},
		{"no link of one GPU", func(h *host) { h.withLinks(4, 4, 0, 4) }, []string{"nvlink-down gpu2 degraded"}},
		{"a card without a bridge", func(h *host) { h.withLinks(4, 4, 0) }, []string{"nvlink-down gpu2 info"}},
		{"unused links", func(h *host) { h.withLinks(2, 2, 2, 2) }, nil},
		{"MIG", func(h *host) {
			h.withLinks(4, 4, 0, 4)
			h.snapshot.GPUs[2].IsSliced = true
		}, nil},

		{"a narrow link", func(h *host) {
			h.withLinks(4, 4, 4, 4)
			*h.snapshot.GPUs[0].Sample.PCIeWidth = 8
		}, []string{"pcie-degraded gpu0 degraded"}},
		{"a narrow link without a monitor", func(h *host) { h.withoutMonitor(4, 16, 16) },
			[]string{"pcie-degraded gpu0 degraded", "unmonitored gpu[0-2] info"}},
		{"a narrow slot", func(h *host) {
			h.withoutMonitor(8, 16, 16)
			*h.snapshot.GPUs[0].PCI.MaxWidth = 8
		}, []string{"unmonitored gpu[0-2] info"}},
		{"all links narrow", func(h *host) { h.withoutMonitor(1, 1, 1, 1) }, []string{"unmonitored gpu[0-3] info"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newHost(t)
			tt.setUp(h)
			h.sample(1)
			h.want(tt.want...)
			h.sample(60)
			h.want(tt.want...)
		})
	}
}

func TestPCI_LossWithoutMonitor(t *testing.T) {
	const unmonitored = "unmonitored gpu[0-1] info"
	h := newHost(t)
	h.withoutMonitor(16, 16)
	h.sample(1)
	bus := h.snapshot.GPUs[1].PCI
	bus.Silent = true // as during a reset by the driver
	h.sample(10)
	h.want("gpu-hang gpu1 degraded", unmonitored)
	h.sample(11)
	h.want("gpu-hang gpu1 degraded", "gpu-lost gpu1 broken", unmonitored)
	*bus = telemetry.PCIState{Gone: true}
	h.sample(1)
	h.want("gpu-lost gpu1 broken", unmonitored)

	h.withoutMonitor(16) // all that the next daemon detects
	h.restart("boot-1")
	h.sample(1)
	h.want("gpu-lost 0000:02:00.0 broken", "unmonitored gpu0 info")
	h.write(pciDevices+"/0000:02:00.0/vendor", "") // it is there, but cluster.toml leaves it out
	h.sample(1)
	h.want("unmonitored gpu0 info")
}

func TestMonitor_UnmonitoredGPUKeepsItsFaults(t *testing.T) {
	h := newHost(t)
	sample := &h.snapshot.GPUs[1].Sample
	sample.Faults = []gpumon.Fault{{Code: 3, Severity: "broken"}}
	h.sample(1)
	h.want("gpu-error gpu1 broken")
	*sample = gpumon.Sample{Unmonitored: "npu-smi did not answer"}
	h.sample(1)
	h.want("gpu-error gpu1 broken", "unmonitored gpu1 info")
	h.restoreHardware()
	h.sample(1)
	h.want()
}

func TestFacts_ChangeRarely(t *testing.T) {
	h := newHost(t)
	h.write("proc/sys/kernel/osrelease", "6.8.0\n")
	h.restart("boot-1")
	h.withPorts(400, 400, 200)
	h.withLinks(4, 4)
	h.snapshot.GPUs[0].Sample.Driver = "570.1"
	want := map[health.FactName]string{
		"kernel": "6.8.0", "bios": "unknown", "product": "unknown", "gpu_id": "unknown", "gpu_count": "2", "gpu_driver": "570.1",
		"gpu_firmware": "unknown", "gpu_links": "4", "pcie_width": "x16", "nic_firmware": "28.39", "rdma_ports": "1 x 200 Gb/s, 2 x 400 Gb/s",
	}
	check := func(when string) {
		t.Helper()
		h.sample(1)
		got := map[health.FactName]string{}
		for _, f := range h.cfg.Reporter.Report().Facts {
			got[f.Name] = f.Value()
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("facts %s (-want +got):\n%s", when, diff)
		}
	}
	check("at the start")
	h.withPorts(0, 100, 200)
	h.withoutMonitor(8, 16)
	want["gpu_id"] = "19e5:d802"
	h.restart("boot-1")
	check("during faults")
	h.restart("boot-2")
	want["gpu_driver"] = "unknown"
	check("after a reboot")
}

func TestMemory_ErrorsOutlastAFailedQueryUntilAReset(t *testing.T) {
	h := newHost(t)
	sample := &h.snapshot.GPUs[0].Sample
	*sample.ECCUncorrected = 1
	h.sample(1)
	sample.ECCUncorrected = nil
	h.sample(1)
	h.want("ecc gpu0 broken")
	*sample.Resets++
	h.sample(1)
	h.want()
}
