package opt

import (
	"math"
	"slices"
	"strings"

	"muster/slurm"
)

// The functions in this file validate the values of ignored options and return the variables that
// Slurm would put in the job's environment.

// noVariables accepts any value and sets no variable.
func noVariables(string) ([]string, error) { return nil, nil }

// cpuFreqKeyword is a keyword of --cpu-freq (sbatch(1)).
type cpuFreqKeyword struct {
	prefix string // every word that starts with it, in any case, selects the keyword
	name   string // as spelled in SLURM_CPU_FREQ_REQ
}

// cpuFreqKeywords lists the frequencies and then the governors, in the order of matching.
var cpuFreqKeywords = []cpuFreqKeyword{
	{"lo", "Low"}, {"med", "Medium"}, {"highm1", "HighM1"}, {"him1", "HighM1"}, {"hi", "High"},
	{"co", "Conservative"}, {"onde", "OnDemand"}, {"perf", "Performance"}, {"pow", "PowerSave"}, {"sche", "SchedUtil"}, {"user", "UserSpace"},
}

// parseCPUFreq parses --cpu-freq: a frequency or a range of two, optionally followed by a colon
// and a governor, or a governor alone. A frequency is a number of kHz or a keyword.
func parseCPUFreq(value string) ([]string, error) {
	frequency, governor, hasGovernor := strings.Cut(value, ":")
	words := strings.Split(frequency, "-")
	if hasGovernor {
		words = append(words, governor)
	}
	for i, w := range words {
		at := slices.IndexFunc(cpuFreqKeywords, func(k cpuFreqKeyword) bool { return strings.HasPrefix(strings.ToLower(w), k.prefix) })
		n, isNumber := slurm.ParseDigits(w)
		switch {
		case at >= 0:
			words[i] = cpuFreqKeywords[at].name
		case w == "", isNumber && n == 0, i > 1 && !hasGovernor:
			return nil, &Error{Text: "Invalid --cpu-freq argument", Code: 255}
		case !isNumber || hasGovernor && i == len(words)-1:
			return nil, &Error{Details: "unrecognized --cpu-freq argument \"" + w + "\"", Text: "Invalid --cpu-freq argument", Code: 255}
		}
	}
	text := strings.Join(words, "-")
	if hasGovernor {
		text = strings.Join(words[:len(words)-1], "-") + ":" + words[len(words)-1]
	}
	return []string{"SLURM_CPU_FREQ_REQ=" + text}, nil
}

// parseJobPorts parses the optional count of --resv-ports.
func parseJobPorts(value string) ([]string, error) {
	_, err := parseNumber("resv-port", value, 0, math.MaxInt32-1)
	return nil, err
}

// parseMemUpdate parses --mem-update: a percentage, "@" and a time (sbatch(1)).
func parseMemUpdate(value string) ([]string, error) {
	marginText, delayText, ok := strings.Cut(value, "@")
	if !ok {
		return nil, &Error{Text: "--mem-update requires MARGIN@DELAY format", Code: 255}
	}
	margin, ok := slurm.ParseDigits(marginText)
	delay, err := slurm.ParseTimeLimit(delayText)
	if !ok || margin < 1 || margin > math.MaxUint16 || err != nil || delay > math.MaxUint16 {
		return nil, invalidValue("mem-update")
	}
	return nil, nil
}

// parseAcctgFreq parses --acctg-freq: a number of seconds, or a list of type=seconds (sbatch(1)).
func parseAcctgFreq(value string) ([]string, error) {
	var invalid []string
	for item := range strings.SplitSeq(value, ",") {
		kind, seconds, hasType := strings.Cut(item, "=")
		if !hasType {
			kind = "task"
			seconds = item
		}
		_, isNumber := slurm.ParseDigits(seconds)
		isValidType := slices.Contains([]string{"energy", "filesystem", "network", "task"}, strings.ToLower(kind))
		if item != "" && (!isNumber || !isValidType) {
			invalid = append(invalid, "Invalid --acctg-freq specification: "+item)
		}
	}
	if last := len(invalid) - 1; last >= 0 {
		return nil, &Error{Details: strings.Join(invalid[:last], "\n"), Text: invalid[last], Code: 255}
	}
	return nil, nil
}
