package support

import (
	"regexp"
	"strings"

	"muster/noded/health/checks"
)

// maxLogLines bounds each log of a bundle.
const maxLogLines = 300

var (
	// driverMessage matches the kernel messages of accelerators, NICs, PCIe and memory controllers. Other messages can
	// hold anything, such as the kernel's command line.
	driverMessage = regexp.MustCompile(`(?i)^[\[{]?(?:\d+\}\[)?(?:NVRM|nvidia|amdgpu|drm|kfd|hy[d]?cu|ascend|devdrv|cambricon|cnmon|` +
		`mlx\d|efa|infiniband|pci|EDAC|mce|Hardware Error)`)
	// credential matches the user and password in a URL, its query, and an assignment to a name that suggests a secret.
	credential = regexp.MustCompile(`(?i)(://)[^/\s]+@|(\?)[\w.-]+=[^\s"]*|(\w*(?:token|secret|password|key)\w*=)(?:"[^"]*"|\S+)`)
	// processList matches the parts of the tools' output that list the users' processes: elements of nvidia-smi's XML, the
	// last table of npu-smi, and the last section of each card of cnmon.
	processList = regexp.MustCompile(`(?s:<(?:accounted_)?processes>.*?</(?:accounted_)?processes>)|` +
		`(?m:^.*Process id(?s:.*))|(?ms:^ +Processes +:.*?(^Card \d+\s*$|\z))`)
)

func filterKernelLog(lines []string) []string {
	return filterLog(lines, func(line string) bool { return driverMessage.MatchString(line) || checks.IsHealthMessage(line) })
}

// filterDaemonLog leaves out the lines about jobs, which can quote what users have written, and debug lines.
func filterDaemonLog(lines []string) []string {
	return filterLog(lines, func(line string) bool {
		return !strings.Contains(line, " job=") && !strings.Contains(line, "level=DEBUG")
	})
}

// filterLog returns the last lines for which keep returns true, without credentials.
func filterLog(lines []string, keep func(string) bool) []string {
	kept := []string{}
	for _, line := range lines {
		if keep(line) {
			kept = append(kept, line)
		}
	}
	kept = kept[max(0, len(kept)-maxLogLines):]
	for i, line := range kept {
		kept[i] = credential.ReplaceAllString(line, "$1$2$3[removed]")
	}
	return kept
}

func withoutProcesses(output []byte) []byte { return processList.ReplaceAll(output, []byte("$1")) }
