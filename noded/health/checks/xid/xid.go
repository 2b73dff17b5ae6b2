// Package xid classifies the errors of NVIDIA GPUs (Xids) and NVSwitches (SXids) according to the
// immediate action in NVIDIA's catalogs, which are embedded.
package xid

import (
	_ "embed"
	"encoding/csv"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"muster/health"
)

// Xids with special handling.
const (
	cleanup        = 45
	nvlinkError    = 74
	FallenOffBus   = 79
	recoveryAction = 154 // the driver's verdict on another Xid
)

var (
	//go:embed xid.csv
	xidTable string
	//go:embed nvlink5.csv
	nvlinkTable string
	//go:embed sxid.csv
	sxidTable string

	xidRows    = sync.OnceValue(func() map[uint32][][]string { return parseTable(xidTable) })
	nvlinkRows = sync.OnceValue(func() map[uint32][][]string { return parseTable(nvlinkTable) })
	sxidRows   = sync.OnceValue(func() map[uint32][][]string { return parseTable(sxidTable) })
)

// parseTable groups the rows of an embedded table by the number in their first column, which it
// removes.
func parseTable(text string) map[uint32][][]string {
	reader := csv.NewReader(strings.NewReader(text))
	reader.Comment = '#'
	records, err := reader.ReadAll()
	if err != nil {
		panic(err)
	}
	rows := map[uint32][][]string{}
	for _, record := range records[1:] {
		code, err := strconv.ParseUint(record[0], 10, 32)
		if err != nil {
			panic(err)
		}
		rows[uint32(code)] = append(rows[uint32(code)], record[1:])
	}
	return rows
}

// descriptions replaces the catalog's mnemonics for the Xids that users and administrators see
// most often.
var descriptions = map[uint32]string{
	13:  "graphics engine exception",
	31:  "GPU memory page fault",
	43:  "GPU stopped processing",
	45:  "preemptive cleanup after another error or a killed process",
	48:  "double-bit ECC error",
	63:  "memory row marked for remapping",
	64:  "memory row remapping failed",
	74:  "NVLink error",
	79:  "GPU has fallen off the bus",
	92:  "high rate of single-bit ECC errors",
	94:  "contained ECC error",
	95:  "uncontained ECC error",
	109: "context switch timeout",
	119: "GSP RPC timeout",
	120: "GSP error",
}

// displayErrors are the Xids of the display engine, which jobs do not use. The catalog refers to support because it takes
// them to be unused, but desktops log them. If CUDA suffers too, the probe of the driver finds that.
var displayErrors = []uint32{15, 16, 19, 56, 112, 113, 114, 115, 116, 117, 118}

// IsKnown reports whether the catalog lists the Xid.
func IsKnown(code uint32) bool { return xidRows()[code] != nil }

// Classify returns the finding for an Xid, without a device or evidence. text is the part of the
// kernel's message that follows the number, or "" if the Xid was reported without one.
//
// text may begin with a process name, which any user can choose. Classify only reads its end.
func Classify(code uint32, text string) health.Finding {
	description := "not in NVIDIA's catalog"
	action := ""
	if rows := xidRows()[code]; rows != nil {
		description = strings.TrimPrefix(rows[0][0], "ROBUST_CHANNEL_")
		action = rows[0][1]
	}
	if known, ok := descriptions[code]; ok {
		description = known
	}
	switch {
	case code == recoveryAction:
		action, description = decodeRecoveryAction(text)
	case slices.Contains(displayErrors, code):
		action = "IGNORE"
	case code == cleanup && followsFault(text):
		action = "RESTART_APP"
	case code == nvlinkError && isHarmlessLinkError(text):
		action = "IGNORE"
	case nvlinkRows()[code] != nil:
		action = decodeNVLinkError(code, text)
	}
	return health.Finding{
		Check:       health.CheckXid,
		ErrorCode:   code,
		Severity:    severityOf(action),
		Summary:     fmt.Sprintf("Xid %d: %s", code, description),
		NeedsReboot: action == "RESTART_BM" || action == "RESTART_VM",
	}
}

// drainAndReset is an action that the driver can request in Xid 154. The catalog has no name for it.
const drainAndReset = "DRAIN_AND_RESET"

// severityOf maps an immediate action of the catalog to a severity.
func severityOf(action string) health.Severity {
	switch action {
	case "RESET_GPU", "RESTART_BM", "RESTART_VM", "WORKFLOW_XID_48", "WORKFLOW_NVLINK_ERR":
		return health.SeverityBroken
	case "CONTACT_SUPPORT", "CHECK_MECHANICALS", "CHECK_UVM", "UPDATE_SWFW", drainAndReset:
		return health.SeverityDegraded
	case "RESTART_APP", "XID_154_EVAL": // Xid 154 follows if the GPU needs more
		return health.SeverityApplication
	}
	// IGNORE; WORKFLOW_XID_45, which leaves the action to the Xid that it follows; or no action.
	return health.SeverityInfo
}

var causePattern = regexp.MustCompile(`caused by previous Xid (\d{1,4})\s*$`)

// followsFault reports whether the text of Xid 45 names a cause that can crash a correct program. Without a cause,
// the driver is cleaning up after a process that was killed.
func followsFault(text string) bool {
	match := causePattern.FindStringSubmatch(text)
	if match == nil {
		return false
	}
	code, _ := strconv.ParseUint(match[1], 10, 32) // the pattern admits only valid numbers
	cause := Classify(uint32(code), "")
	response := cause.Response()
	return response.Lookback > 0 && response.Program == health.Uninvolved
}

// firstRegisterPattern matches the end of Xid 74 if only the first register has bits set, and captures it.
var firstRegisterPattern = regexp.MustCompile(`\(0x([0-9a-f]{1,8})(?:, ?0x0+)+\)\s*$`)

// isHarmlessLinkError reports whether the text of Xid 74 has only bits that NVIDIA's WORKFLOW_NVLINK_ERR ignores.
// Without a text, the kernel's message or the state of the link decides.
func isHarmlessLinkError(text string) bool {
	const ignored = 1<<0 | 1<<23 | 1<<30
	match := firstRegisterPattern.FindStringSubmatch(text)
	if match == nil {
		return text == ""
	}
	bits, _ := strconv.ParseUint(match[1], 16, 32) // the pattern admits only valid numbers
	return bits != 0 && bits&^ignored == 0
}

var recoveryPattern = regexp.MustCompile(`GPU recovery action changed from 0x[0-9a-f]+ \([\w ]+\) to 0x([0-9a-f]+) \(([\w ]+)\)\s*$`)

// decodeRecoveryAction returns the action that the text of Xid 154 requests. The numbers are those
// of nvmlDeviceGpuRecoveryAction_t.
func decodeRecoveryAction(text string) (action, description string) {
	const changed = "GPU recovery action changed"
	if text == "" { // the monitor's samples report the new action
		return "IGNORE", changed
	}
	match := recoveryPattern.FindStringSubmatch(text)
	if match == nil {
		return drainAndReset, changed
	}
	description = changed + " to " + match[2]
	switch match[1] {
	case "0":
		return "IGNORE", description
	case "1":
		return "RESET_GPU", description
	case "2":
		return "RESTART_BM", description
	}
	return drainAndReset, description
}

// nvlinkPattern matches the end of Xid 144 to 150. It captures the driver's severity label,
// the interrupt information and the error status.
var nvlinkPattern = regexp.MustCompile(`(Nonfatal|Fatal) +XC\d+ +i\d+ +Link +-?\d+ +\(0x([0-9a-f]{8}) 0x([0-9a-f]{8})(?: 0x[0-9a-f]{8})*\)\s*$`)

// decodeNVLinkError returns the action for an error of fifth-generation NVLink. For a combination
// that the table lacks, the driver's severity label decides.
func decodeNVLinkError(code uint32, text string) (action string) {
	match := nvlinkPattern.FindStringSubmatch(text)
	if match == nil {
		return "IGNORE" // Xid 154 follows if the GPU needs a reset
	}
	info, _ := strconv.ParseUint(match[2], 16, 32) // the pattern admits only valid numbers
	bits := fmt.Sprintf("%032b", info)
	status := "0x" + match[3]
	action = "IGNORE"
	if match[1] == "Fatal" {
		action = "RESET_GPU"
	}
	for _, row := range nvlinkRows()[code] {
		// Drivers before and since R575 encode the interrupt differently, and the encodings do not
		// overlap.
		if !matchesBits(row[0], bits) && !matchesBits(row[1], bits) {
			continue
		}
		switch row[2] {
		case status:
			return row[3]
		case "0x00000000": // the interrupt alone identifies the error
			action = row[3]
		}
	}
	return action
}

// matchesBits reports whether a number in binary digits matches a pattern of the same length, in
// which "-" stands for either digit.
func matchesBits(pattern, bits string) bool {
	for i := range len(pattern) {
		if pattern[i] != '-' && pattern[i] != bits[i] {
			return false
		}
	}
	return true
}

// ClassifySwitch returns the finding for an SXid, without a device or evidence. text is the part of
// the kernel's message that follows the number. An SXid that the catalog calls potentially fatal,
// or does not list, is fatal if the text begins with "Fatal".
func ClassifySwitch(code uint32, text string) health.Finding {
	fatal := strings.HasPrefix(text, "Fatal")
	if rows := sxidRows()[code]; rows != nil {
		potentially := rows[0][0] == "1"
		always := rows[0][1] == "1"
		fatal = always || potentially && fatal
	}
	f := health.Finding{Check: health.CheckSXid, ErrorCode: code, Severity: health.SeverityInfo}
	f.Summary = fmt.Sprintf("SXid %d: NVSwitch error", code)
	if fatal {
		f.Severity = health.SeverityBroken
		f.Summary = fmt.Sprintf("SXid %d: fatal NVSwitch error", code)
		f.NeedsReboot = true
	}
	return f
}
