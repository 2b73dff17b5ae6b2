package machines

import (
	"fmt"
	"slices"
	"strings"
)

// The machines in this file follow public reports, but have two CPUs like a small test host: a socket is CPU 0 or CPU 1.

// SetCPUs describes the online CPUs. Each socket is a list of cores, such as {"0-1", "2"}.
func (m *Machine) SetCPUs(sockets ...[]string) *Machine {
	var online []string
	for _, cores := range sockets {
		online = append(online, cores...)
		for _, threads := range cores {
			first, _, _ := strings.Cut(threads, "-")
			m.Files["/sys/devices/system/cpu/cpu"+first+"/topology/thread_siblings_list"] = threads + "\n"
			m.Files["/sys/devices/system/cpu/cpu"+first+"/topology/core_siblings_list"] = strings.Join(cores, ",") + "\n"
		}
	}
	m.Files["/sys/devices/system/cpu/online"] = strings.Join(online, ",") + "\n"
	return m
}

func address(bus int) string { return fmt.Sprintf("0000:%02x:00.0", bus) }

// newServer returns a machine with two sockets, and the display adapter of its management controller.
func newServer() *Machine {
	m := New().SetCPUs([]string{"0"}, []string{"1"})
	m.AddPCI(PCIDevice{Bus: address(3), Vendor: 0x1a03, Device: 0x2000, Class: 0x030000, Driver: "ast"})
	return m
}

// behindSwitch returns a device on one of eight PCIe switches, half of which belong to each socket.
func behindSwitch(number, bus int) PCIDevice {
	bridges := []string{fmt.Sprintf("0000:f%d:01.0", number), fmt.Sprintf("0001:%02x:00.0", number), fmt.Sprintf("0002:%02x:00.0", bus)}
	return PCIDevice{Bus: address(bus), Bridges: bridges, NUMA: number / 4, CPUs: fmt.Sprint(number / 4)}
}

func (m *Machine) addRDMA(d PCIDevice, prefix string, number int) {
	d.Class = 0x020700
	name := fmt.Sprint(prefix, number)
	m.Files[m.AddPCI(d)+"/infiniband/"+name+"/node_type"] = "1: CA\n"
	m.Files[fmt.Sprintf("/sys/class/infiniband_verbs/uverbs%d/ibdev", number)] = name + "\n"
	m.Devices[fmt.Sprint("/dev/infiniband/uverbs", number)] = Device{125, uint32(number)}
}

func (m *Machine) addSXM(d PCIDevice, device uint32, model string, minor, links int) {
	d.Device, d.Class = device, 0x030200
	m.AddNVIDIA(d, model, uint32(minor))
	m.Files[gpuFile(d.Bus, "nvlinks")] = fmt.Sprintln(links)
	m.AddPCI(PCIDevice{Bus: address(4), Vendor: 0x10de, Class: 0x068000, Driver: "nvidia-nvswitch"})
}

func h100Server(nicPrefix string, nicsPerGPU int) *Machine {
	m := newServer()
	for i := range 8 {
		bus := 0x10 * (i + 1)
		m.addSXM(behindSwitch(i, bus), 0x2330, "NVIDIA H100 80GB HBM3", i, 18)
		for k := range nicsPerGPU {
			m.addRDMA(behindSwitch(i, bus+1+k), nicPrefix, i*nicsPerGPU+k)
		}
	}
	return m
}

// HGXH100 has one NIC on the switch of each GPU (NVIDIA/nccl issue 1264).
func HGXH100() *Machine { return h100Server("mlx5_", 1) }

// AWSP5 has four EFA devices there instead (topology/p5.48xl-topo.xml in aws/aws-ofi-nccl, commit 79565c0e).
func AWSP5() *Machine { return h100Server("efa_", 4) }

// DGXA100 has pairs of GPUs and NICs on the NUMA nodes 3, 1, 7 and 5 (NVIDIA/nccl issue 1505). The minor numbers do not
// follow the bus (google/gvisor issue 9389): the first GPU, at 0000:10:00.0, has 2.
func DGXA100() *Machine {
	m := newServer()
	for i, minor := range []int{2, 3, 0, 1, 6, 7, 4, 5} {
		gpu, nic := behindSwitch(i&^1, 0x10*(i+1)), behindSwitch(i&^1, 0x10*(i+1)+1)
		gpu.NUMA = []int{3, 1, 7, 5}[i/2]
		nic.NUMA = gpu.NUMA
		m.addSXM(gpu, 0x20b2, "NVIDIA A100-SXM4-80GB", minor, 12)
		m.addRDMA(nic, "mlx5_", i)
	}
	return m
}

// GraceHopper has eight NUMA nodes without CPUs (bytedance/xpu-perf issue 129), and its GPU in a PCI domain of its own.
// The first of them is the memory of the GPU.
func GraceHopper() *Machine {
	m := New().SetCPUs([]string{"0", "1"})
	for node, gigabytes := range [9]int{480, 96} {
		m.Files[fmt.Sprintf("/sys/devices/system/node/node%d/meminfo", node)] = fmt.Sprintf("Node %d MemTotal: %d kB\n", node, gigabytes<<20)
		m.Files[fmt.Sprintf("/sys/devices/system/node/node%d/cpulist", node)] = "\n"
	}
	m.Files["/sys/devices/system/node/node0/cpulist"] = "0-1\n"
	m.AddNVIDIA(PCIDevice{Bus: "0009:01:00.0", Bridges: []string{"0009:00:00.0"}, Device: 0x2342, Class: 0x030200, CPUs: "0-1"}, "NVIDIA GH200 480GB", 0)
	m.Files[gpuFile("0009:01:00.0", "numa_status")] = "Node: 1\nStatus: online\n"
	return m
}

// MI300X has eight GPUs in a full mesh (topo_8p_940.xml in ROCm/rccl), with 1, 2, 4 or 8 partitions each. Eight render nodes
// are reserved for each, of which the last is beyond the kernel's 64 (testdata/topo-mi300-cpx and issue 157 of ROCm/k8s-device-plugin).
func MI300X(partitions uint32) *Machine {
	const endOfMinors = 191
	m := newServer()
	var minors []uint32
	for i, bus := range []int{0x0c, 0x15, 0x1e, 0x69, 0x9f, 0xaf, 0xbf, 0xdf} {
		d, first := behindSwitch(i, bus), uint32(128+8*i)
		d.Device, d.Class = 0x74a1, 0x120000
		count := min(partitions, endOfMinors-first)
		m.Files[m.AddAMD(d, 90402, first, count)+"/product_name"] = "AMD Instinct MI300X OAM\n"
		m.addRDMA(behindSwitch(i, bus+1), "mlx5_", i)
		for k := range count {
			minors = append(minors, first+k)
		}
		for minor := first + 1; minor < min(first+8, endOfMinors); minor++ {
			m.AddRenderNode(fmt.Sprint("/sys/devices/platform/amdgpu_xcp.", minor), minor)
		}
	}
	for _, from := range minors {
		for k, to := range minors {
			m.Files[fmt.Sprintf("%s/io_links/%d/properties", kfdNode(from), k)] = fmt.Sprintf("type 11\nnode_from %d\nnode_to %d\n", from, to)
		}
	}
	return m
}

// Ascend910B numbers its NPUs from the bus c1 on (1Panel-dev/1Panel issue 9472), and has a compression engine of the same class.
func Ascend910B() *Machine {
	m := newServer()
	m.AddPCI(PCIDevice{Bus: address(0x75), Vendor: 0x19e5, Device: 0xa250, Class: 0x120000, Driver: "hisi_zip"})
	table := `| npu-smi 24.1.1   Version: 24.1.1 |
| NPU   Name | Health | Power(W)  Temp(C)           Hugepages-Usage(page) |
| Chip       | Bus-Id | AICore(%) Memory-Usage(MB)  HBM-Usage(MB)         |
`
	for i, bus := range []int{0xc1, 0xc2, 0x81, 0x82, 0x01, 0x02, 0x41, 0x42} {
		d := behindSwitch(7-i, bus)
		d.Vendor, d.Device, d.Class, d.Driver = 0x19e5, 0xd802, 0x120000, "devdrv_device_driver"
		m.AddPCI(d)
		m.Devices[fmt.Sprint("/dev/davinci", i)] = Device{ascendMajor, uint32(i)}
		table += fmt.Sprintf("| %d 910B4 | OK | 88.2 30 0 / 0 |\n| 0 | %s | 0 0 / 0 2800 / 32768 |\n", i, strings.ToUpper(d.Bus))
	}
	m.Files[Tools+"/npu-smi"] = "#!/bin/sh\n[ $# = 1 ] || exec echo 'HBM Double Bit Error Count : 0'\necho '" + table + "'\n"
	return m
}

// WithNVIDIA returns a workstation with a card of each model, from 0000:01:00.0 on.
func WithNVIDIA(models ...string) *Machine {
	m := New()
	for i, model := range models {
		d := PCIDevice{Bus: address(i + 1), Bridges: []string{fmt.Sprintf("0000:00:01.%d", i)}, Device: 0x2684 + uint32(slices.Index(models, model)), Class: 0x030000, NUMA: -1}
		m.AddNVIDIA(d, model, uint32(i))
	}
	return m
}

// Workstation returns a machine with that many RTX 4090 cards.
func Workstation(gpus int) *Machine {
	return WithNVIDIA(slices.Repeat([]string{"NVIDIA GeForce RTX 4090"}, gpus)...)
}

// IntelDesktop has an RTX card, integrated graphics in the class of accelerators, and an NPU.
func IntelDesktop() *Machine {
	m := WithNVIDIA("NVIDIA GeForce RTX 3080")
	m.AddRenderNode(m.AddPCI(PCIDevice{Bus: "0000:00:02.0", Vendor: 0x8086, Device: 0x7d67, Class: 0x038000, NUMA: -1, Driver: "i915"}), 200)
	m.AddPCI(PCIDevice{Bus: "0000:00:0b.0", Vendor: 0x8086, Device: 0xad1d, Class: 0x120000, NUMA: -1, Driver: "intel_vpu"})
	return m
}

// RyzenDesktop has two Radeon RX 7900 cards (Syllo/nvtop issue 250), and integrated graphics that kfd lists too.
func RyzenDesktop() *Machine {
	m := New()
	m.AddAMD(PCIDevice{Bus: address(0x12), Device: 0x164e, Class: 0x030000, NUMA: -1}, 100306, 128, 1)
	m.AddPCI(PCIDevice{Bus: "0000:12:00.2", Vendor: 0x1022, Device: 0x1649, Class: 0x108000, NUMA: -1, Driver: "ccp"})
	for i := range 2 {
		m.AddAMD(PCIDevice{Bus: address(3 + 3*i), Device: 0x744c, Class: 0x030000, NUMA: -1}, 110000, uint32(129+i), 1)
	}
	return m
}
