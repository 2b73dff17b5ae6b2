package support

import (
	"regexp"
	"slices"

	"muster/internal/redact"
	"muster/noded/health/checks"
)

// maxLogLines bounds each log of a bundle.
const maxLogLines = 300

var (
	// driverMessage matches the kernel messages of accelerators, NICs, PCIe and memory controllers. Other messages can
	// hold anything, such as the kernel's command line.
	driverMessage = regexp.MustCompile(`(?i)^[\[{]?(?:\d+\}\[)?(?:NVRM|nvidia|amdgpu|drm|kfd|hy[d]?cu|ascend|devdrv|cambricon|cnmon|` +
		`mlx\d|efa|infiniband|pci|EDAC|mce|Hardware Error)`)
	// processList matches the parts of the tools' output that list the users' processes: elements of nvidia-smi's XML, the
	// last table of npu-smi, and the last section of each card of cnmon.
	processList = regexp.MustCompile(`(?s:<(?:accounted_)?processes>.*?</(?:accounted_)?processes>)|` +
		`(?m:^.*Process id(?s:.*))|(?ms:^ +Processes +:.*?(^Card \d+\s*$|\z))`)
)

func filterKernelLog(lines []string) []string {
	return filterLog(lines, func(line string) (string, bool) {
		if !driverMessage.MatchString(line) && !checks.IsHealthMessage(line) {
			return "", false
		}
		return redact.Credentials(line), true
	})
}

// filterLog returns the last lines that filter keeps, as it has changed them.
func filterLog(lines []string, filter func(string) (string, bool)) []string {
	kept := []string{}
	for _, line := range slices.Backward(lines) {
		if len(kept) == maxLogLines {
			break
		}
		if line, ok := filter(line); ok {
			kept = append(kept, line)
		}
	}
	slices.Reverse(kept)
	return kept
}

func filterDaemonLog(lines []string) []string { return filterLog(lines, redact.LogLine) }

func withoutProcesses(output []byte) []byte { return processList.ReplaceAll(output, []byte("$1")) }
