package xid

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"muster/health"
)

const (
	info        = health.SeverityInfo
	application = health.SeverityApplication
	degraded    = health.SeverityDegraded
	broken      = health.SeverityBroken
)

func TestClassify_FollowsCatalog(t *testing.T) {
	byAction := map[string]health.Severity{
		"IGNORE": info, "RESTART_APP": application, "RESET_GPU": broken, "RESTART_BM": broken, "CONTACT_SUPPORT": degraded, "": info,
	}
	byCode := map[uint32]health.Severity{
		45: info, 48: broken, 54: degraded, 78: degraded, 151: broken, 154: info, 159: degraded,
		74: info, 144: info, 145: info, 146: info, 147: info, 148: info, 149: info, 150: info, // without a message
	}
	for code := uint32(1); code <= 186; code++ {
		if !IsKnown(code) {
			t.Fatalf("Xid %d is missing", code)
		}
		action := xidRows()[code][0][1]
		want, ok := byAction[action]
		if !ok {
			want = byCode[code]
		}
		if slices.Contains(displayErrors, code) {
			want = info
		}
		f := Classify(code, "")
		if f.Severity != want || f.NeedsReboot != (code == 79 || code == 151) {
			t.Errorf("Xid %d (%s): got %+v, want %v", code, action, f, want)
		}
	}
	if f := Classify(9999, ""); f.Severity != info || IsKnown(9999) {
		t.Errorf("an unknown Xid gives %+v", f)
	}
}

func TestClassify_DecodesNVLinkErrors(t *testing.T) {
	want := map[string]health.Severity{"IGNORE": info, "XID_154_EVAL": application, "RESET_GPU": broken}
	checked := 0
	for code, rows := range nvlinkRows() {
		for _, row := range rows {
			checked++
			for _, pattern := range row[:2] {
				for _, filler := range []string{"0", "1"} {
					bits, err := strconv.ParseUint(strings.ReplaceAll(pattern, "-", filler), 2, 32)
					if err != nil || len(pattern) != 32 {
						t.Fatalf("pattern %q: %v", pattern, err)
					}
					for _, word := range []string{"Fatal", "Nonfatal"} { // the table overrules the word
						text := fmt.Sprintf("UNIT %s XC0 i0 Link 01 (0x%08x %s 0x00000000)", word, bits, row[2])
						if got := Classify(code, text).Severity; got != want[row[3]] {
							t.Errorf("Xid %d, %s: got %v for %s", code, text, got, row[3])
						}
					}
				}
			}
		}
	}
	if checked != 94 {
		t.Errorf("checked %d rows, want 94", checked)
	}
}

func TestClassify_ReadsMessage(t *testing.T) {
	const changed = "GPU recovery action changed from 0x0 (None) to "
	for _, tt := range []struct {
		code   uint32
		text   string
		want   health.Severity
		reboot bool
	}{
		{74, "NVLink: fatal error detected on link 14(0x40800001, 0x0, 0x0, 0x0, 0x0, 0x0, 0x0)", info, false},
		{74, "NVLink: fatal error detected on link 14(0x101, 0x0, 0x0, 0x0, 0x0, 0x0, 0x0)", broken, false},
		{74, "name=(0x1, 0x0), NVLink: fatal error detected on link 14(0x1, 0x0, 0x40, 0x0, 0x0, 0x0, 0x0)", broken, false},
		{45, "Ch 00000001 caused by previous Xid 145", application, false},
		{45, "Ch 00000001 caused by previous Xid 31", info, false},
		{45, "Ch 00000001", info, false},
		{154, "GPU recovery action changed from 0x1 (GPU Reset Required) to 0x0 (None)", info, false},
		{154, changed + "0x1 (GPU Reset Required)", broken, false},
		{154, changed + "0x2 (Node Reboot Required)", broken, true},
		{154, changed + "0x3 (Drain P2P)", degraded, false},
		{154, changed + "0x4 (Drain and Reset)", degraded, false},
		{154, "a new wording", degraded, false},
		// Several status bits at once are not in the table.
		{145, "RLW_REMAP Fatal XC0 i0 Link 01 (0x00000082 0x000000c0 0x00000000)", broken, false},
		{145, "RLW_REMAP Nonfatal XC0 i0 Link 01 (0x00000082 0x00000300 0x00000000)", info, false},
		// A process name cannot change the verdict.
		{145, "pid=1, name=x Fatal XC0 i0 , RLW_REMAP Nonfatal XC0 i0 Link 01 (0x00000082 0x00000300)", info, false},
		{154, "pid=1, name=to 0x2 (Node), " + changed + "0x0 (None)", info, false},
	} {
		if f := Classify(tt.code, tt.text); f.Severity != tt.want || f.NeedsReboot != tt.reboot {
			t.Errorf("Xid %d, %s: got %+v, want %v", tt.code, tt.text, f, tt.want)
		}
	}
}

func TestClassifySwitch_FollowsCatalog(t *testing.T) {
	counts := map[string]int{}
	for code := range sxidRows() {
		counts[fmt.Sprint(ClassifySwitch(code, "Non-fatal, Link 1").Severity, " ", ClassifySwitch(code, "Fatal, Link 1").Severity)]++
	}
	if counts["broken broken"] != 21 || counts["info broken"] != 46 || counts["info info"] != 26 {
		t.Errorf("got %v, want 21 always fatal, 46 potentially fatal and 26 harmless SXids", counts)
	}
	for code, want := range map[uint32]health.Severity{10003: broken, 20034: broken, 12028: info, 99999: broken} {
		if got := ClassifySwitch(code, "Fatal, Link 1").Severity; got != want {
			t.Errorf("SXid %d: got %v, want %v", code, got, want)
		}
	}
}
