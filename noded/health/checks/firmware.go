package checks

import (
	"regexp"
	"strings"

	"muster/health"
)

// Summaries that the firmware's records share with other messages.
const (
	uncorrectableMemory  = "uncorrectable memory error"
	uncorrectedProcessor = "uncorrected processor error"
)

// The lines of a record, as drivers/firmware/efi/cper.c in Linux prints them. The prefix is longer than a process name.
var (
	recordLinePattern = regexp.MustCompile(`^(\{\d+\})?\[Hardware Error\]: +(.*)`)
	severityPattern   = regexp.MustCompile(`^(?:event severity|Error \d+, type): (\w+)`)
	memoryPattern     = regexp.MustCompile(`^error_type: \d+, (?:multi-bit ECC|scrub uncorrected error)`)
	processorPattern  = regexp.MustCompile(`^section_type: (?:general|IA32/X64|ARM) processor error`)
)

// firmwareRecords interprets the error records that the firmware passes to the kernel (APEI). A record spans several
// lines, and only the earlier ones tell whether the error was corrected: firmware also corrects "multi-bit ECC" errors.
type firmwareRecords struct {
	number   string // of the current record, such as "{3}"
	severity string // of its current section; "" if unknown
	// hasBootRecords is set if the kernel has printed the records of the previous boot, which have no number.
	hasBootRecords bool
}

// classify returns the meaning of the next kernel message, or false if it is not a line of a record that has one.
func (r *firmwareRecords) classify(text string) (kernelMessage, bool) {
	if strings.HasPrefix(text, "BERT: Error records from previous boot") {
		r.hasBootRecords = true
	}
	match := recordLinePattern.FindStringSubmatch(text)
	if match == nil || match[1] == "" && r.hasBootRecords {
		return kernelMessage{}, false
	}
	number, line := match[1], match[2]
	if number != r.number {
		r.number, r.severity = number, ""
	}
	severity := severityPattern.FindStringSubmatch(line)
	if severity != nil {
		r.severity = severity[1]
	}
	isUncorrected := r.severity == "recoverable" || r.severity == "fatal"
	f := health.Finding{Check: health.CheckMachineCheck, ErrorCode: health.CodeUncorrected, Severity: degraded, NeedsReboot: true, Evidence: text}
	switch {
	case line == "event severity: fatal":
		f.Summary = "fatal hardware error"
	case line == "event severity: recoverable": // such as an unsupported PCIe request
		f = health.Finding{Check: f.Check, ErrorCode: health.CodeMild, Severity: info, Summary: "recoverable hardware error", Evidence: text}
	case isUncorrected && processorPattern.MatchString(line):
		f.Summary = uncorrectedProcessor
	case isUncorrected && line == "section_type: memory error", (isUncorrected || r.severity == "") && memoryPattern.MatchString(line):
		f.Check = health.CheckEDAC
		f.Summary = uncorrectableMemory
	default:
		return kernelMessage{}, false
	}
	return kernelMessage{finding: f}, true
}
