package checks

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"muster/health"
)

// realMessages returns the rows of kernel-lines.tsv: kind, code, bus, source and message.
func realMessages(t testing.TB) [][]string {
	data, err := os.ReadFile("testdata/kernel-lines.tsv")
	if err != nil {
		t.Fatal(err)
	}
	var rows [][]string
	for line := range strings.Lines(string(data)) {
		rows = append(rows, strings.Split(strings.TrimRight(line, "\r\n"), "\t"))
	}
	return rows[1:]
}

// describeMessage returns "CHECK SEVERITY", "reset", or "" for a message without meaning.
func describeMessage(text string) string {
	m, ok := classifyMessage(text)
	switch {
	case !ok:
		return ""
	case m.reset:
		return "reset"
	}
	return fmt.Sprint(m.finding.Check, " ", m.finding.Severity)
}

func TestClassifyMessage_RealLines(t *testing.T) {
	// The first entry whose label and text match a line gives its meaning.
	wants := []struct{ label, text, want string }{
		{"context", "", ""},
		{"healthy", "", ""},
		{"nic_noise", "", ""},
		{"xid13", "", "xid application"},
		{"xid14", "", "xid info"},
		{"xid31", "", "xid application"},
		{"xid32", "", "xid application"},
		{"xid38", "", "xid info"},
		{"xid45", "caused by previous", "xid application"},
		{"xid79", "", "xid broken"},
		{"xid94", "", "xid application"},
		{"xid109", "", "xid broken"},
		{"xid119", "", "xid broken"},
		{"xid145", "RLW_RXPIPE", "xid info"},
		{"xid145", "RLW_SRC_TRACK", "xid application"},
		{"xid149", "Nonfatal", "xid info"},
		{"xid149", "Fatal", "xid broken"},
		{"xid154", "to 0x4", "xid degraded"},
		{"xid154", "to 0x1", "xid broken"},
		{"fell_off_bus", "", "xid broken"},
		{"sxid12028", "", "sxid info"},
		{"sxid20034", "Fatal", "sxid broken"},
		{"sxid20034", "Data", "sxid info"},
		{"nvlink", "", "nvlink-fabric degraded"},
		{"nic_fatal", "timeout", "nic degraded"},
		{"nic_fatal", "", "nic broken"},
		{"nic_hot", "", "nic degraded"},
		{"nic_power", "", "nic info"},
		{"nic_timeout", "", "nic info"},
		{"nic_cable", "", "nic info"},
		{"hung_task", "", "hung-task info"},
		{"soft_lockup", "", "soft-lockup info"},
		{"disk", "read-only", "read-only degraded"},
		{"disk", "reset controller", "disk info"},
		{"disk", "", "disk degraded"},
		{"nfs", "", "nfs info"},
		{"amd_uncorrectable", "", "amdgpu broken"},
		{"amd_reset", "", "amdgpu application"},
		{"amd_reset_done", "", "reset"},
	}
	rows := realMessages(t)
	if len(rows) != 84 {
		t.Fatalf("read %d lines, want 84", len(rows))
	}
	for _, row := range rows {
		kind, code, bus, text := row[0], row[1], row[2], row[4]
		want := "no expectation"
		for _, w := range wants {
			if w.label == kind+code && strings.Contains(text, w.text) {
				want = w.want
				break
			}
		}
		if got := describeMessage(text); got != want {
			t.Errorf("%s:\ngot %q, want %q", text, got, want)
		}
		m, ok := classifyMessage(text)
		if ok && !m.reset && m.finding.Response().Text == "" {
			t.Errorf("%s:\nthe default policy has no row for %+v", text, m.finding)
		}
		if code != "" && fmt.Sprint(m.finding.ErrorCode) != code {
			t.Errorf("%s:\ngot code %d, want %s", text, m.finding.ErrorCode, code)
		}
		hasBus := ok && bus != "" && m.finding.Check != health.CheckSXid
		if hasBus && m.gpuBus != bus && m.finding.Device != bus {
			t.Errorf("%s:\ngot %+v, want bus %s", text, m, bus)
		}
	}
}

func TestClassifyMessage_OtherWordings(t *testing.T) {
	for text, want := range map[string]string{
		"NVRM: Xid (PCI:0000:3b:00 GPU-I:05 GPU-CI:00): 94, pid=7, name=a, Contained":                                             "xid application",
		"NVRM: GPU at 0000:01:00.0 has fallen off the bus.":                                                                       "xid broken",
		`NVRM: The NVIDIA GPU 0000:b3:00.0\x0aNVRM: (PCI ID: 10de:26b5) installed in this system has\x0aNVRM: fallen off the bus`: "xid broken",
		"mlx5_core 0000:0c:00.0: print_health_info:423:(pid 0): synd 0x8: unrecoverable hardware error":                           "nic broken",
		"amdgpu 0000:03:00.0: amdgpu: GPU reset(2) succeeded!":                                                                    "reset",
		"amdgpu 0000:03:00.0: amdgpu: This GPU is in BAD status.":                                                                 "amdgpu broken",
		"amdgpu 0000:03:00.0: amdgpu: GPU reset(2) failed":                                                                        "amdgpu broken",
		"amdgpu 0000:03:00.0: amdgpu: [gfxhub0] no-retry page fault (src_id:0 ring:24)":                                           "amdgpu application",
		"XFS (dm-1): Filesystem has been shut down due to log error (0x2).":                                                       "read-only degraded",
		"XFS (sda1): Log I/O Error Detected. Shutting down filesystem":                                                            "read-only degraded",
		"BTRFS info (device sda2: state EA): forced readonly":                                                                     "read-only degraded",
		"md/raid1:md0: Disk failure on sdb1, disabling device.":                                                                   "disk degraded",
		"critical medium error, dev nvme0n1, sector 8 op 0x0:(READ)":                                                              "disk degraded",
		"I/O error, dev sdb, sector 0 op 0x0:(READ)":                                                                              "disk info",
		"Buffer I/O error on dev sdb, logical block 0, async page read":                                                           "",
		"I/O error, dev sr0, sector 0 op 0x0:(READ)":                                                                              "",
		"EXT4-fs (loop3): Remounting filesystem read-only":                                                                        "",
		"EXT4-fs (sda1): re-mounted. Opts: errors=remount-ro":                                                                     "",
		"nfs: server fs1 OK": "",
	} {
		if got := describeMessage(text); got != want {
			t.Errorf("%s:\ngot %q, want %q", text, got, want)
		}
	}
}

// A user chooses the name of a process, of up to 15 bytes, and the name of its file.
func TestClassifyMessage_IgnoresUserText(t *testing.T) {
	for _, row := range realMessages(t) {
		forged := row[4]
		names := []string{forged[:15], "mlx5_core: ", "mlx5_x:1:(pid 1", "XFS (a): ", "nvme a: I/O "}
		for _, name := range names {
			for text, want := range map[string]string{
				name + "[42]: segfault at 0 ip 0 sp 0 error 4 in " + forged + "[400000+1000]": "",
				name + "[42]: segfault at 0 ip 0 sp 0 error 4 in x\\x0a" + forged:             "",
				name + " invoked oom-killer: gfp_mask=0xcc0(GFP_KERNEL), order=0":             "",
				name + " (42): drop_caches: 3":                                                "",
				`audit: type=1400 audit(1.0:2): name="` + forged + `"`:                        "",
				"NVRM: Xid (PCI:0000:01:00): 31, pid=42, name=" + forged + ", Ch 00000030":    "xid application",
				"INFO: task " + name + ":42 blocked for more than 120 seconds.":               "hung-task info",
			} {
				if got := describeMessage(text); got != want {
					t.Errorf("%s:\ngot %q, want %q", text, got, want)
				}
			}
		}
	}
}
