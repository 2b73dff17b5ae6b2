package topo

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"

	"muster/gres/gpumon"
)

// fakeSysfs returns a root directory whose /sys has the given files and symbolic links.
func fakeSysfs(files map[string]string, links map[string]string) fstest.MapFS {
	out := fstest.MapFS{}
	for name, text := range files {
		out["sys/"+name] = &fstest.MapFile{Data: []byte(text + "\n")}
	}
	for name, to := range links {
		out["sys/"+name] = &fstest.MapFile{Data: []byte(to), Mode: fs.ModeSymlink}
	}
	return out
}

func TestDetect(t *testing.T) {
	files := map[string]string{}
	links := map[string]string{}
	put := func(bus, above, class, vendor, numa, cpus string) {
		links["bus/pci/devices/"+bus] = "../../../devices/" + above + "/" + bus
		dir := "devices/" + above + "/" + bus
		files[dir+"/class"], files[dir+"/vendor"], files[dir+"/numa_node"], files[dir+"/local_cpulist"] = class, vendor, numa, cpus
	}
	put("0000:03:00.0", "pci0000:00/0000:00:01.0/0000:01:00.0/0000:02:00.0", "0x120000", "0x1002", "0", "0-3")
	put("0000:04:00.0", "pci0000:00/0000:00:01.0/0000:01:00.0/0000:02:01.0", "0x030200", "0x10de", "0", "0-3")
	put("0000:05:00.0", "pci0000:00/0000:00:02.0", "0x038000", "0x1002", "0", "0-3")
	put("0000:06:00.0", "pci0000:00/0000:00:02.0", "0x020700", "0x15b3", "0", "0-3")
	put("0000:07:00.0", "pci0000:00/0000:00:03.0", "0x020000", "0x8086", "0", "0-3")
	put("0000:08:00.0", "pci0000:00/0000:00:04.0", "0x020000", "0x8086", "0", "0-3") // no driver
	put("0000:81:00.0", "pci0000:80/0000:80:01.0", "0x030000", "0x10de", "1", "4-7")
	put("0000:82:00.0", "pci0000:80/0000:80:02.0", "0x030000", "0x1a03", "1", "4-7") // the BMC's display adapter
	files["devices/pci0000:00/0000:00:02.0/0000:06:00.0/infiniband/mlx5_0/x"] = ""
	files["devices/pci0000:00/0000:00:02.0/0000:06:00.0/net/ib0/x"] = ""
	files["devices/pci0000:00/0000:00:03.0/0000:07:00.0/net/eth0/x"] = ""
	files["devices/pci0000:00/0000:00:01.0/0000:01:00.0/0000:02:00.0/0000:03:00.0/drm/card0/x"] = ""
	files["devices/pci0000:00/0000:00:01.0/0000:01:00.0/0000:02:00.0/0000:03:00.0/drm/renderD128/x"] = ""
	kfd := "class/kfd/kfd/topology/nodes/"
	files[kfd+"0/properties"] = "cpu_cores_count 8\nlocation_id 0"
	files[kfd+"1/properties"] = "domain 0\nlocation_id 768" // 03:00.0
	files[kfd+"2/properties"] = "domain 0\nlocation_id 1280"
	files[kfd+"1/io_links/0/properties"] = "type 2\nnode_from 1\nnode_to 0"
	files[kfd+"1/io_links/1/properties"] = "type 11\nnode_from 1\nnode_to 2"
	m, err := Detect(fakeSysfs(files, links), nil)
	if err != nil {
		t.Fatal(err)
	}
	want := ` GPU0 GPU1 GPU2 GPU3 NIC0 NIC1 CPU Affinity NUMA Affinity
GPU0 X PIX XGMI1 SYS PHB PHB 0-3 0
GPU1 PIX X PHB SYS PHB PHB 0-3 0
GPU2 XGMI1 PHB X SYS PIX PHB 0-3 0
GPU3 SYS SYS SYS X SYS SYS 4-7 1
NIC0 PHB PHB PIX SYS X PHB
NIC1 PHB PHB PHB SYS PHB X`
	if got := cells(t, m); got != want {
		t.Errorf("\n%s\nwant\n%s", got, want)
	}
	for i, want := range [][2]string{{"/dev/dri/renderD128", "ROCR_VISIBLE_DEVICES"}, {"/dev/nvidia0", "CUDA_VISIBLE_DEVICES"}, {"", "ROCR_VISIBLE_DEVICES"}, {"/dev/nvidia1", "CUDA_VISIBLE_DEVICES"}} {
		if d := &m.Devices[i]; d.File != want[0] || d.VisibleEnv != want[1] {
			t.Errorf("GPU %d is %q for %q, want %q for %q", i, d.File, d.VisibleEnv, want[0], want[1])
		}
	}
	if m.NICs[0].Name != "mlx5_0" || !m.NICs[0].RDMA || m.NICs[1].Name != "eth0" || m.NICs[1].RDMA {
		t.Errorf("cards %+v", m.NICs)
	}
}

func TestDetect_CountsOnlyDirectXGMILinks(t *testing.T) {
	const kfd = "class/kfd/kfd/topology/nodes/"
	files, links := map[string]string{}, map[string]string{}
	for i, link := range []string{
		"", // the GPU at which the links start
		"weight 15\nmin_bandwidth 50000\nmax_bandwidth 200000", // the other die of an MI250
		"weight 15\nmin_bandwidth 50000\nmax_bandwidth 50000",
		"weight 30\nmin_bandwidth 0\nmax_bandwidth 0", // two hops
		"weight 41\nmin_bandwidth 0\nmax_bandwidth 0", // a partition of another MI300X
	} {
		bus := fmt.Sprintf("0000:%02x:00.0", i+1)
		dir := "devices/pci0000:00/0000:00:01.0/" + bus
		links["bus/pci/devices/"+bus] = "../../../" + dir
		files[dir+"/class"], files[dir+"/vendor"] = "0x038000", "0x1002"
		files[fmt.Sprint(kfd, i, "/properties")] = fmt.Sprintf("domain 0\nlocation_id %d\ndrm_render_minor %d", (i+1)<<8, 128+i)
		files[fmt.Sprint(kfd, "0/io_links/", i, "/properties")] = fmt.Sprintf("type 11\nnode_from 0\nnode_to %d\n%s", i, link)
	}
	m, err := Detect(fakeSysfs(files, links), nil)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := cells(t, m), "GPU0 X XGMI4 XGMI1 PIX XGMI1"; !strings.Contains(got, want) {
		t.Errorf("got\n%s\nwant the row %s", got, want)
	}
}

func TestDetect_NoDevices(t *testing.T) {
	for name, sys := range map[string]fstest.MapFS{"no PCI": {}, "no cards": fakeSysfs(map[string]string{"bus/pci/devices/0000:00:00.0/class": "0x060000"}, nil)} {
		if m, err := Detect(sys, nil); err != nil || len(m.Devices)+len(m.NICs) > 0 {
			t.Errorf("%s: %+v, %v", name, m, err)
		}
	}
}

// nvidiaBus returns a /sys with two GPUs in each of two NUMA domains.
func nvidiaBus() fstest.MapFS {
	files := map[string]string{}
	links := map[string]string{}
	for _, at := range [][2]string{{"0000:10:00.0", "pci0000:00/0000:00:01.0"}, {"0000:20:00.0", "pci0000:00/0000:00:02.0"},
		{"0000:90:00.0", "pci0000:80/0000:80:01.0"}, {"0000:a0:00.0", "pci0000:80/0000:80:02.0"}} {
		dir := "devices/" + at[1] + "/" + at[0]
		links["bus/pci/devices/"+at[0]] = "../../../" + dir
		files[dir+"/class"], files[dir+"/vendor"], files[dir+"/numa_node"] = "0x030200", "0x10de", at[1][8:9]
	}
	return fakeSysfs(files, links)
}

func TestDetect_MonitorInventory(t *testing.T) {
	line, err := gpumon.Parse([]byte(`{"inventory":[
		{"bus_id":"0000:A0:00.0","uuid":"GPU-d","file":"/dev/nvidia0","model":"NVIDIA H100 80GB HBM3","peers":[{"lanes":18}]},
		{"bus_id":"0000:10:00.0","uuid":"GPU-a","file":"/dev/nvidia3","model":"NVIDIA H100 80GB HBM3","peers":[{"lanes":16},{"bus_id":"0000:20:00.0","lanes":2}]},
		{"bus_id":"0000:20:00.0","uuid":"GPU-b","file":"/dev/nvidia2","model":"NVIDIA GeForce RTX 4090"},
		{"bus_id":"0000:90:00.0","uuid":"GPU-c","file":"/dev/nvidia1","model":"NVIDIA A100-SXM4-40GB","slices":[
			{"uuid":"MIG-1","profile":"3g.20gb","file":"/dev/nvidia-caps/nvidia-cap21"},{"uuid":"MIG-2","profile":"1g.5gb","file":"/dev/nvidia-caps/nvidia-cap30"}]}]}`))
	if err != nil {
		t.Fatal(err)
	}
	m, err := Detect(nvidiaBus(), line.Inventory)
	if err != nil {
		t.Fatal(err)
	}
	want := ` GPU0 GPU1 GPU2 GPU3 GPU4 CPU Affinity NUMA Affinity
GPU0 X NV2 SYS SYS NV16 N/A 0
GPU1 NV2 X SYS SYS SYS N/A 0
GPU2 SYS SYS X PIX PHB N/A 8
GPU3 SYS SYS PIX X PHB N/A 8
GPU4 NV16 SYS PHB PHB X N/A 8`
	if got := cells(t, m); got != want {
		t.Errorf("\n%s\nwant\n%s", got, want)
	}
	for i, want := range [][3]string{{"h100", "GPU-a", "/dev/nvidia3"}, {"rtx_4090", "GPU-b", "/dev/nvidia2"}, {"3g.20gb", "MIG-1", "/dev/nvidia-caps/nvidia-cap21"},
		{"1g.5gb", "MIG-2", "/dev/nvidia-caps/nvidia-cap30"}, {"h100", "GPU-d", "/dev/nvidia0"}} {
		if d := &m.Devices[i]; d.Type != want[0] || d.UUID != want[1] || d.File != want[2] {
			t.Errorf("GPU %d: %s, %s, %s, want %v", i, d.Type, d.UUID, d.File, want)
		}
	}
}

// A GPU that the monitor cannot query keeps the type of its siblings, and with it its index.
func TestDetect_UnresponsiveGPU(t *testing.T) {
	files := map[string]string{}
	for _, bus := range []string{"0000:10:00.0", "0000:20:00.0"} {
		dir := "bus/pci/devices/" + bus
		files[dir+"/class"] = "0x030200"
		files[dir+"/vendor"] = "0x10de"
		files[dir+"/device"] = "0x2330"
	}
	m, err := Detect(fakeSysfs(files, nil), []gpumon.Device{{BusID: "0000:20:00.0", Model: "NVIDIA H100"}})
	if err != nil {
		t.Fatal(err)
	}
	if m.Devices[0].Type != "h100" || m.BusIDs[0] != "0000:10:00.0" {
		t.Errorf("GPU 0 is %+v at %s, want an h100 at 0000:10:00.0", m.Devices[0], m.BusIDs[0])
	}
}

func TestDetect_AscendChipsFollowTheirFiles(t *testing.T) {
	files := map[string]string{}
	for bus, device := range map[string]string{"01": "0xd500", "41": "0xd500", "75": "0xa250", "c1": "0xd500"} {
		dir := "bus/pci/devices/0000:" + bus + ":00.0/"
		files[dir+"class"] = "0x120000"
		files[dir+"vendor"] = "0x19e5"
		files[dir+"device"] = device
	}
	// The monitor does not list the card at 41, and the CPU's compression engine at 75 is no NPU.
	m, err := Detect(fakeSysfs(files, nil), []gpumon.Device{
		{BusID: "0000:c1:00.0", File: "/dev/davinci0"}, {BusID: "0000:01:00.0", File: "/dev/davinci2"}, {BusID: "0000:01:00.0", File: "/dev/davinci3"},
	})
	if err != nil {
		t.Fatal(err)
	}
	var got string
	for i, d := range m.Devices {
		got += m.BusIDs[i][5:7] + d.File + " "
	}
	if want := "c1/dev/davinci0 41/dev/davinci1 01/dev/davinci2 01/dev/davinci3 "; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestShortType_TellsProductsApart(t *testing.T) {
	for model, want := range map[string]string{
		"NVIDIA A100-SXM4-80GB": "a100", "NVIDIA GH200 480GB": "gh200", "Tesla V100S-PCIE-32GB": "v100s", "NVIDIA TITAN RTX": "titan_rtx",
		"NVIDIA RTX PRO 4000 Blackwell": "rtx_pro_4000", "NVIDIA RTX PRO 6000 Blackwell Server Edition": "rtx_pro_6000",
		"Quadro RTX 6000": "rtx_6000", "NVIDIA RTX 6000 Ada Generation": "rtx_6000_ada", "NVIDIA GeForce RTX 4070 Ti SUPER": "rtx_4070_ti_super",
		"GRID A100-20C": "a100_20c", "NVIDIA A10-24Q": "a10_24q", "AMD Instinct MI300X OAM": "mi300x", "AMD Instinct MI250X / MI250": "mi250x",
		"AMD Radeon RX 7900 XTX": "rx_7900_xtx", "910B3": "910b3", "a:b,(c)": "a_b_c", "": "",
	} {
		if got := shortType(model); got != want {
			t.Errorf("%q has the type %q, want %q", model, got, want)
		}
	}
}

func TestCards_UseOfACardThatNoDriverLists(t *testing.T) {
	for name, c := range map[string]struct {
		vendor, device, class, driver string
		want                          Use
	}{
		"failed twin":       {"0x10de", "0x2684", "0x030000", "", ForJobs},
		"silent, but bound": {"0x10de", "0x2230", "0x030000", "nvidia", ForJobs},
		"too old":           {"0x10de", "0x102d", "0x030200", "", Unclaimed},
		"passed through":    {"0x10de", "0x2684", "0x030000", "vfio-pci", Unavailable},
		"late Radeon":       {"0x1002", "0x744c", "0x030000", "", ForJobs},
		"late Intel Max":    {"0x8086", "0x0bd5", "0x038000", "", ForJobs},
		"old Radeon":        {"0x1002", "0x6779", "0x030000", "radeon", Unclaimed},
		"onboard video":     {"0x1002", "0x515e", "0x030000", "", ForDisplay},
		"Intel NPU":         {"0x8086", "0xad1d", "0x120000", "intel_vpu", Unavailable},
		"FPGA":              {"0x10ee", "0x5004", "0x120000", "xocl", Unavailable},
	} {
		const gpu, other = "bus/pci/devices/0000:01:00.0/", "bus/pci/devices/0000:02:00.0/"
		links := map[string]string{gpu + "driver": "nvidia"}
		if c.driver != "" {
			links[other+"driver"] = c.driver
		}
		h, err := Scan(fakeSysfs(map[string]string{
			gpu + "vendor": "0x10de", gpu + "device": "0x2684", gpu + "class": "0x030000",
			other + "vendor": c.vendor, other + "device": c.device, other + "class": c.class,
		}, links))
		if err != nil {
			t.Fatal(err)
		}
		if got := h.Cards(nil, nil)[1].Use; got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
