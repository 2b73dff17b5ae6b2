package opt

import (
	"slices"
	"strings"

	"muster/api/slurm"
)

// The functions in this file validate the values of ignored options and return the variables that
// Slurm would put in the job's environment.

// noVariables accepts any value and sets no variable.
func noVariables(string) ([]string, error) { return nil, nil }

// networkVariables accepts any value of --network.
func networkVariables(value string) ([]string, error) {
	return []string{"SLURM_NETWORK=" + value}, nil
}

// cpuFreqKeywords lists the keywords of --cpu-freq (sbatch(1)) as spelled in SLURM_CPU_FREQ_REQ:
// frequencies first, then governors.
var cpuFreqKeywords = []string{"Low", "Medium", "HighM1", "High", "Conservative", "OnDemand", "Performance", "PowerSave", "SchedUtil", "UserSpace"}

// parseCPUFreq parses --cpu-freq: a frequency or a range of two, optionally followed by a colon
// and a governor, or a governor alone. A frequency is a number of kHz or a keyword.
func parseCPUFreq(value string) ([]string, error) {
	frequency, governor, hasGovernor := strings.Cut(value, ":")
	words := strings.Split(frequency, "-")
	if hasGovernor {
		words = append(words, governor)
	}
	for i, w := range words {
		at := slices.IndexFunc(cpuFreqKeywords, func(f string) bool { return strings.EqualFold(f, w) })
		n, isNumber := slurm.ParseDigits(w)
		switch {
		case at >= 0:
			words[i] = cpuFreqKeywords[at]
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

// parseGPUFreq parses --gpu-freq: [type=]value[,type=value][,verbose] (sbatch(1)).
func parseGPUFreq(value string) ([]string, error) {
	for item := range strings.SplitSeq(strings.ToLower(value), ",") {
		kind, frequency, hasType := strings.Cut(item, "=")
		if !hasType {
			kind = ""
			frequency = item
		}
		_, isNumber := slurm.ParseDigits(frequency)
		isValidType := !hasType || kind == "memory" || kind == "graphics"
		isValidValue := isNumber || item == "verbose" || slices.Contains([]string{"low", "medium", "highm1", "high"}, frequency)
		if !isValidType || !isValidValue {
			return nil, &Error{Text: "Invalid --gpu-freq argument: gpu:" + value, Code: 255}
		}
	}
	return []string{"SLURM_GPU_FREQ=" + value}, nil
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
