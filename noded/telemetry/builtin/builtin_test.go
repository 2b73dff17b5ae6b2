package builtin

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"muster/gres"
	"muster/gres/gpumon"
	"muster/noded/host/hostio"
	"muster/noded/host/inventory"
)

// fakeHost has files, and the output of each command line. Other commands fail.
func fakeHost(files, outputs map[string]string) hostio.Host {
	tree := fstest.MapFS{}
	for name, text := range files {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return hostio.Host{FS: tree, Run: func(_ context.Context, tool string, args ...string) ([]byte, error) {
		output, ok := outputs[tool+" "+strings.Join(args, " ")]
		if !ok {
			return nil, errors.New("exit status 1")
		}
		return []byte(output), nil
	}}
}

func gpusAt(busIDs ...string) []inventory.GPU {
	var gpus []inventory.GPU
	for i, id := range busIDs {
		gpus = append(gpus, inventory.GPU{Number: i, BusID: id})
	}
	return gpus
}

func wantJSON(t *testing.T, got any, want string) {
	t.Helper()
	if text, _ := json.Marshal(got); string(text) != want {
		t.Errorf("got  %s\nwant %s", text, want)
	}
}

// verdict summarizes what a sample means for the device's health.
func verdict(s gpumon.Sample) string {
	var words []string
	for word, applies := range map[string]bool{"lost": s.Lost != "", "unresponsive": s.Unresponsive != "", "unmonitored": s.Unmonitored != ""} {
		if applies {
			words = append(words, word)
		}
	}
	for _, f := range s.Faults {
		words = append(words, f.Severity)
	}
	if isPositive(s.ECCUncorrected) {
		words = append(words, fmt.Sprint("ecc=", *s.ECCUncorrected))
	}
	return strings.Join(words, " ")
}

const ascendTable = `+------------------------------------------------------------------------------------------------+
| npu-smi 24.1.0                   Version: 24.1.0.3                                             |
+---------------------------+---------------+----------------------------------------------------+
| NPU   Name                | Health        | Power(W)    Temp(C)           Hugepages-Usage(page)|
| Chip                      | Bus-Id        | AICore(%)   Memory-Usage(MB)  HBM-Usage(MB)        |
+===========================+===============+====================================================+
| 0     910B3               | OK            | 312.5       58                0    / 0             |
| 0                         | 0000:C1:00.0  | 87          0    / 0          60001/ 65536         |
+===========================+===============+====================================================+
| 1     910B3               | OK            | 90.1        37                0    / 0             |
| 0                         | 0000:01:00.0  | 0           0    / 0          3300 / 65536         |
+===========================+===============+====================================================+
+---------------------------+---------------+----------------------------------------------------+
| NPU     Chip              | Process id    | Process name             | Process memory(MB)      |
+===========================+===============+====================================================+
| 0       0                 | 4711          | a|b                      | 56000                   |
+===========================+===============+====================================================+
`

const ascendDuoTable = `| npu-smi 24.1.0                                   Version: 24.1.0                                       |
| NPU     Name                  | Health          | Power(W)     Temp(C)           Hugepages-Usage(page) |
| Chip    Device                | Bus-Id          | AICore(%)    Memory-Usage(MB)                        |
| 4       310P3                 | OK              | NA           50                0     / 0             |
| 0       0                     | 0000:81:00.0    | 10           1500 / 44000                            |
| 4       310P3                 | Alarm           | NA           51                0     / 0             |
| 1       1                     | 0000:81:00.0    | 20           1500 / 44000                            |
`

func ascendECC(chip, uncorrected int) string {
	return fmt.Sprintf("\tHBM Single Bit Error Count : 2\n\tHBM Double Bit Error Count : %d\n"+
		"\tHBM Double Bit Aggregate Total Err Cnt : 9\n\tChip ID : %d\n", uncorrected, chip)
}

func ascendOutputs() map[string]string {
	return map[string]string{
		"npu-smi info":               ascendTable,
		"npu-smi info -t ecc -i 0":   ascendECC(0, 0),
		"npu-smi info -t ecc -i 1":   ascendECC(0, 0),
		"npu-smi info -t board -i 0": "\tNPU ID : 0\n\tFirmware Version : 7.5.0.1.220\n",
	}
}

func TestAscend_Readings(t *testing.T) {
	host := fakeHost(map[string]string{"dev/davinci0": "", "dev/davinci1": "", "dev/davinci_manager": ""}, ascendOutputs())
	got := New(host, gres.Ascend, gpusAt("0000:01:00.0", "0000:c1:00.0")).Read(t.Context())
	wantJSON(t, got.Samples[1], `{"index":1,"bus_id":"0000:c1:00.0","model":"910B3","driver_version":"24.1.0.3","firmware_version":"7.5.0.1.220",`+
		`"utilization_percent":87,"memory_used_bytes":62915608576,"memory_total_bytes":68719476736,"temperature_celsius":58,`+
		`"power_milliwatts":312500,"ecc_corrected":2,"ecc_uncorrected":0}`)
	wantJSON(t, got.Inventory, `[{"bus_id":"0000:c1:00.0","file":"/dev/davinci0","model":"910B3"},{"bus_id":"0000:01:00.0","file":"/dev/davinci1","model":"910B3"}]`)
}

func TestAscend_Verdicts(t *testing.T) {
	const table, ecc = "npu-smi info", "npu-smi info -t ecc -i 0"
	edit := func(old, new string) string { return strings.Replace(ascendTable, old, new, 1) }
	for name, tt := range map[string]struct {
		outputs map[string]string
		want    string
	}{
		"healthy":                {nil, ""},
		"minor alarm":            {map[string]string{table: edit("OK", "Warning")}, "info"},
		"major alarm":            {map[string]string{table: edit("OK", "Alarm")}, "degraded"},
		"critical alarm":         {map[string]string{table: edit("OK", "Critical")}, "broken"},
		"not started":            {map[string]string{table: edit("OK", "UNKNOWN")}, "unresponsive"},
		"new word":               {map[string]string{table: edit("OK", "Fine")}, "unmonitored"},
		"new column":             {map[string]string{table: edit("AICore(%) ", "AICore(%) AIV(%)")}, "unmonitored"},
		"new unit":               {map[string]string{table: edit("HBM-Usage(MB)", "HBM-Usage(GB)")}, "unmonitored"},
		"bad number":             {map[string]string{table: edit("312.5", "high")}, "unmonitored"},
		"not listed":             {map[string]string{table: edit("C1:00", "C2:00")}, "unmonitored"},
		"truncated":              {map[string]string{table: ascendTable[:700]}, "unmonitored"},
		"empty":                  {map[string]string{table: ""}, "unmonitored"},
		"memory error":           {map[string]string{ecc: ascendECC(0, 3)}, "ecc=3"},
		"no ECC":                 {map[string]string{ecc: "This device does not support querying ecc.\n"}, ""},
		"unknown ECC":            {map[string]string{ecc: "Errors : 0\n"}, "unmonitored"},
		"alarm with unknown ECC": {map[string]string{table: edit("OK", "Critical"), ecc: ""}, "broken"},
	} {
		outputs := ascendOutputs()
		for command, output := range tt.outputs {
			outputs[command] = output
		}
		got := Read(t.Context(), fakeHost(nil, outputs), gres.Ascend, gpusAt("0000:c1:00.0"))[0]
		if verdict(got) != tt.want || got.Unmonitored != "" && got.Utilization != nil {
			t.Errorf("%s: got %q, want %q: %+v", name, verdict(got), tt.want, got)
		}
	}
}

func TestAscend_ChipsShareAnAddress(t *testing.T) {
	outputs := map[string]string{"npu-smi info": ascendDuoTable, "npu-smi info -t ecc -i 4": ascendECC(0, 0) + ascendECC(1, 5)}
	host := fakeHost(map[string]string{"dev/davinci0": "", "dev/davinci1": ""}, outputs)
	got := New(host, gres.Ascend, gpusAt("0000:81:00.0", "0000:81:00.0")).Read(t.Context())
	if first, second := got.Samples[0], got.Samples[1]; verdict(first) != "" || verdict(second) != "degraded ecc=5" || first.Power != nil {
		t.Errorf("got %+v", got.Samples)
	}
	wantJSON(t, got.Inventory, `[{"bus_id":"0000:81:00.0","file":"/dev/davinci0","model":"310P3"},{"bus_id":"0000:81:00.0","file":"/dev/davinci1","model":"310P3"}]`)
}

func TestAscend_SlowQueriesAreNotRepeated(t *testing.T) {
	host := fakeHost(nil, ascendOutputs())
	var runs atomic.Int32
	run := host.Run
	host.Run = func(ctx context.Context, tool string, args ...string) ([]byte, error) {
		runs.Add(1)
		return run(ctx, tool, args...)
	}
	m := New(host, gres.Ascend, gpusAt("0000:c1:00.0"))
	var got []int32
	for i := range 3 {
		if i == 2 {
			m.ExpireErrorCounts()
		}
		m.Read(t.Context())
		got = append(got, runs.Swap(0))
	}
	if diff := cmp.Diff([]int32{5, 1, 3}, got); diff != "" {
		t.Errorf("commands per reading (-want +got):\n%s", diff)
	}
}

const cambriconInfo = `================CNMON v5.10.29================
Card 0
    Product Name                   : MLU370-X8 
    Firmware                       : v1.1.6 
    Driver                         : v5.10.29 
    Health State                   :  
        Device                     : Good 
        Driver                     : Running 
    Utilization                    :  
        MLU Average                : 71 %
        MLU 0-3                    : 70 % 72 % 70 % 72 % 
    Temperature                    :  
        Board                      : 40 C
        Chip                       : 52 C
    Physical Memory Usage          :  
        Total                      : 2048 MiB
        Used                       : 1024 MiB
    Virtual Memory Usage           :  
        Total                      : 1048576 MiB
    Power                          :  
        Usage                      : 130 W
    DDR ECC Err Count              : 1 
        Corrected Err              : 1 
            One Bit Err            : 1 
        Uncorrected Err            : 0 
    PCI                            :  
        Domain ID                  : 0000  
        Bus num                    : 3d  
        Device                     : 00  
        Function                   : 0  
    Processes                      :  
        Process                    : 0 
            cmdline                : ./train 
`

func TestCambricon(t *testing.T) {
	read := func(output string) gpumon.Sample {
		return Read(t.Context(), fakeHost(nil, map[string]string{"cnmon info": output}), gres.Cambricon, gpusAt("0000:3d:00.0"))[0]
	}
	wantJSON(t, read(cambriconInfo), `{"index":0,"bus_id":"0000:3d:00.0","model":"MLU370-X8","driver_version":"5.10.29","firmware_version":"1.1.6",`+
		`"utilization_percent":71,"memory_used_bytes":1073741824,"memory_total_bytes":2147483648,"temperature_celsius":52,`+
		`"power_milliwatts":130000,"ecc_corrected":1,"ecc_uncorrected":0}`)
	edit := func(old, new string) string { return strings.Replace(cambriconInfo, old, new, 1) }
	withErrors := edit("Uncorrected Err            : 0", "Uncorrected Err : 2")
	for name, tt := range map[string]struct{ output, want string }{
		"memory error":         {withErrors, "ecc=2"},
		"problem":              {edit("Good", "In Problem"), "degraded"},
		"new word":             {edit("Good", "Fine"), "unmonitored"},
		"new unit":             {edit("2048 MiB", "2 GiB"), "unmonitored"},
		"new section":          {edit("Physical Memory Usage", "Memory"), "unmonitored"},
		"garbage":              {"Card games\n", "unmonitored"},
		"process forges field": {edit("./train", "x\n    DDR ECC Err Count : 1\n        Uncorrected Err : 1"), ""},
		"process forges card":  {cambriconInfo + withErrors, "unmonitored"},
	} {
		if got := read(tt.output); verdict(got) != tt.want {
			t.Errorf("%s: got %q, want %q: %+v", name, verdict(got), tt.want, got)
		}
	}
}

func TestRead_MissingToolLosesNoDevice(t *testing.T) {
	host := fakeHost(nil, nil)
	host.Run = func(context.Context, string, ...string) ([]byte, error) { return nil, fs.ErrNotExist }
	for _, vendor := range []gres.Vendor{gres.Ascend, gres.Cambricon, gres.Hygon} {
		if got := Read(t.Context(), host, vendor, gpusAt("0000:01:00.0")); verdict(got[0]) != "unmonitored" {
			t.Errorf("%s: got %+v", vendor, got)
		}
	}
}

// amdHost has one GPU, at 0000:05:00.0, with the given files.
func amdHost(driver string, files map[string]string) hostio.Host {
	dir := driversDir + driver + "/0000:05:00.0/"
	all := map[string]string{"sys/module/" + driver + "/version": "6.10.5\n", dir + "gpu_busy_percent": "98\n", dir + "drm/card3/dev": ""}
	for name, text := range files {
		all[dir+name] = text
	}
	return fakeHost(all, nil)
}

func TestAMDGPU_Readings(t *testing.T) {
	files := map[string]string{
		"product_name": "MI300X", "unique_id": "9f3a", "vbios_version": "113-X", "mem_busy_percent": "31",
		"mem_info_vram_used": "1024", "mem_info_vram_total": "4096", "pcie_replay_count": "2", "ras/umc_err_count": "ue: 0\nce: 12",
		"hwmon/hwmon4/temp2_input": "101000", "hwmon/hwmon4/temp2_crit": "100000", "hwmon/hwmon4/temp3_input": "64000",
		"hwmon/hwmon4/power1_input": "702000000", "hwmon/hwmon4/freq1_input": "2100000000", "hwmon/hwmon4/freq2_input": "1300000000",
	}
	for driver, vendor := range map[string]gres.Vendor{"amdgpu": gres.AMD, "hycu": gres.Hygon, "hydcu": gres.Hygon} {
		got := Read(t.Context(), amdHost(driver, files), vendor, gpusAt("0000:05:00.0"))
		wantJSON(t, got[0], `{"index":0,"uuid":"GPU-9f3a","bus_id":"0000:05:00.0","model":"MI300X","driver_version":"6.10.5","firmware_version":"113-X",`+
			`"utilization_percent":98,"memory_utilization_percent":31,"memory_used_bytes":1024,"memory_total_bytes":4096,`+
			`"temperature_celsius":101,"memory_temperature_celsius":64,"slowdown_temperature_celsius":100,"power_milliwatts":702000,`+
			`"sm_clock_mhz":2100,"memory_clock_mhz":1300,"throttle":["thermal"],"ecc_corrected":12,"ecc_uncorrected":0,"pcie_replays":2}`)
	}
}

func TestAMDGPU_HotMemoryIsASlowdown(t *testing.T) {
	for limit, isSlowed := range map[string]bool{"94000": true, "95000": false, "0": false} {
		files := map[string]string{
			"hwmon/hwmon4/temp2_input": "80000", "hwmon/hwmon4/temp2_crit": "100000", "hwmon/hwmon4/temp3_input": "94000", "hwmon/hwmon4/temp3_crit": limit,
		}
		if got := Read(t.Context(), amdHost("amdgpu", files), gres.AMD, gpusAt("0000:05:00.0"))[0].Throttle; (got != nil) != isSlowed {
			t.Errorf("94 C with the limit %s: got %v", limit, got)
		}
	}
}

func TestAMDGPU_ReportsItsScreen(t *testing.T) {
	for _, state := range []string{"enabled", "disabled"} {
		host := amdHost("amdgpu", map[string]string{"drm/card3/card3-DP-1/enabled": state + "\n"})
		if got := Read(t.Context(), host, gres.AMD, gpusAt("0000:05:00.0"))[0].HasDisplay; got != (state == "enabled") {
			t.Errorf("an output that is %s: got %t", state, got)
		}
	}
}

func TestAMDGPU_GPUThatAwaitsItsDriverIsNotLost(t *testing.T) {
	host := amdHost("amdgpu", map[string]string{"gpu_busy_percent": "0"})
	if got := Read(t.Context(), host, gres.AMD, gpusAt("0000:05:00.0", "0000:46:00.0"))[1]; verdict(got) != "unresponsive" {
		t.Errorf("got %+v, want it unresponsive", got)
	}
}

func TestAMDGPU_ErrorsOfAllBlocks(t *testing.T) {
	const three, none = "ue: 3\nce: 0\nde: 0\n", "ue: 0\nce: 7\n"
	for name, tt := range map[string]struct {
		files map[string]string
		want  string
	}{
		"healthy":     {map[string]string{"ras/aca_umc": none, "ras/gfx_err_count": none, "ras/hdp_err_count": "", "ras/features": "feature mask: 0x3f"}, ""},
		"ACA name":    {map[string]string{"ras/aca_umc": three}, "ecc=3"},
		"both names":  {map[string]string{"ras/aca_umc": three, "ras/umc_err_count": three}, "ecc=3"},
		"XGMI":        {map[string]string{"ras/xgmi_wafl_err_count": three}, "broken ecc=3"},
		"two blocks":  {map[string]string{"ras/aca_gfx": three, "ras/aca_sdma": three}, "broken ecc=6"},
		"deferred":    {map[string]string{"ras/aca_umc": "ue: 0\nce: 0\nde: 1\n"}, "info"},
		"being reset": {map[string]string{"ras/aca_umc": "Query currently inaccessible\n"}, "unmonitored"},
	} {
		if got := Read(t.Context(), amdHost("amdgpu", tt.files), gres.AMD, gpusAt("0000:05:00.0"))[0]; verdict(got) != tt.want {
			t.Errorf("%s: got %q, want %q", name, verdict(got), tt.want)
		}
	}
}

func TestAMDGPU_MetricsHaveEnergyAndXGMILinks(t *testing.T) {
	pack := func(data []byte, values ...any) []byte {
		for _, value := range values {
			data, _ = binary.Append(data, binary.NativeEndian, value)
		}
		return data
	}
	read := [8]uint64{math.MaxUint64, 1, 2}
	written := [8]uint64{math.MaxUint64, 4}
	status := [8]uint16{0xffff, 1, 0, 2, 0xffff, 0xffff, 0xffff, 0xffff}
	const energy = uint64(7 << 15) // 3.5 J
	key := func(kind, id, count uint64) uint64 { return kind<<20 | id<<10 | count }
	fixed := func(minor byte) []byte {
		return pack([]byte{0, 0, 1, minor}, [20]byte{}, energy, [104]byte{}, read, written, status)
	}
	attributes := pack([]byte{0, 0, 1, 9}, int32(5), key(2, 0, 1), uint16(55), key(6, 7, 1), energy,
		key(6, 29, 8), read, key(6, 30, 8), written, key(2, 31, 8), status)
	const links = `{"index":0,"energy_millijoules":3500,"links":[{"index":1,"up":true},{"index":2,"up":false}],"link_received_bytes":3072,"link_sent_bytes":4096}`
	for _, tt := range []struct {
		data []byte
		want string
	}{{fixed(7), links}, {fixed(8), links}, {attributes, links}, {fixed(6), `{"index":0}`}, {fixed(7)[:270], `{"index":0}`}, {attributes[:60], `{"index":0}`}} {
		var s gpumon.Sample
		addAMDMetrics(tt.data, &s)
		wantJSON(t, s, tt.want)
	}
}

func TestReset(t *testing.T) {
	for result, wantErr := range map[string]bool{"0\n": false, "gpu recover\n": false, "-22\n": true, "": true} {
		host := amdHost("amdgpu", nil)
		if result != "" {
			host.FS.(fstest.MapFS)["sys/kernel/debug/dri/3/amdgpu_gpu_recover"] = &fstest.MapFile{Data: []byte(result)}
		}
		if err := New(host, gres.AMD, gpusAt("0000:05:00.0")).Reset(t.Context(), 0); (err != nil) != wantErr {
			t.Errorf("the driver answered %q: got %v", result, err)
		}
	}

	host := fakeHost(nil, map[string]string{"npu-smi info": ascendDuoTable})
	var command string
	host.RunWithInput = func(_ context.Context, _, _ string, args ...string) ([]byte, error) {
		command = strings.Join(args, " ")
		return nil, nil
	}
	gpus := gpusAt("0000:81:00.0", "0000:81:00.0")
	if err := New(host, gres.Ascend, gpus).Reset(t.Context(), 1); err != nil || command != "set -t reset -i 4 -c 1" {
		t.Errorf("ran npu-smi %s: %v", command, err)
	}
	if err := New(host, gres.Cambricon, gpus).Reset(t.Context(), 0); err == nil || !strings.Contains(err.Error(), "reboot") {
		t.Errorf("reset of an MLU: %v", err)
	}
}

func TestReset_SparesAGPUWithAScreen(t *testing.T) {
	host := amdHost("amdgpu", map[string]string{"drm/card3/card3-DP-1/enabled": "enabled\n"})
	if err := New(host, gres.AMD, gpusAt("0000:05:00.0")).Reset(t.Context(), 0); err == nil || !strings.Contains(err.Error(), "screen") {
		t.Errorf("got %v, want a refusal that names the screen", err)
	}
}

func TestRead_DeviceThatIsNotOnTheBus(t *testing.T) {
	for name, tt := range map[string]struct{ table, file, want string }{
		"absent":      {strings.Join(strings.SplitAfter(ascendDuoTable, "\n")[:5], ""), "", "lost"},
		"partition":   {strings.Join(strings.SplitAfter(ascendDuoTable, "\n")[:5], ""), "/dev/vdavinci100", "unmonitored"},
		"second chip": {ascendDuoTable, "", "unmonitored"},
		"broken tool": {"", "", "unmonitored"},
	} {
		gpus := gpusAt("0000:81:00.0", "")
		gpus[1].Devices = []inventory.Device{{File: tt.file}}
		got := Read(t.Context(), fakeHost(nil, map[string]string{"npu-smi info": tt.table}), gres.Ascend, gpus)[1]
		if verdict(got) != tt.want {
			t.Errorf("%s: got %q, want %q", name, verdict(got), tt.want)
		}
	}
}
