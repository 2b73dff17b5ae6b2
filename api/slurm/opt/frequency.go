package opt

import (
	"slices"
	"strings"

	"muster/api/slurm"
)

// nothing is what a job is told of an option without a variable.
func nothing(string) ([]string, error) { return nil, nil }

// frequencyWords are the words of --cpu-freq (sbatch(1)), as SLURM_CPU_FREQ_REQ has them: first
// those for frequencies, then those for governors.
var frequencyWords = []string{"Low", "Medium", "HighM1", "High", "Conservative", "OnDemand", "Performance", "PowerSave", "SchedUtil", "UserSpace"}

// cpuFrequency reads --cpu-freq: a frequency in kHz or a word for one, a range of two, each of them with a
// governor behind a colon, or a governor alone.
func cpuFrequency(value string) ([]string, error) {
	frequency, governor, governed := strings.Cut(value, ":")
	words := strings.Split(frequency, "-")
	if governed {
		words = append(words, governor)
	}
	for i, w := range words {
		at := slices.IndexFunc(frequencyWords, func(f string) bool { return strings.EqualFold(f, w) })
		n, number := slurm.ParseDigits(w)
		switch {
		case at >= 0:
			words[i] = frequencyWords[at]
		case w == "", number && n == 0, i > 1 && !governed:
			return nil, &OptionError{Text: "Invalid --cpu-freq argument", Code: 255}
		case !number || governed && i == len(words)-1:
			return nil, &OptionError{Explain: "unrecognized --cpu-freq argument \"" + w + "\"", Text: "Invalid --cpu-freq argument", Code: 255}
		}
	}
	text := strings.Join(words, "-")
	if governed {
		text = strings.Join(words[:len(words)-1], "-") + ":" + words[len(words)-1]
	}
	return []string{"SLURM_CPU_FREQ_REQ=" + text}, nil
}

// gpuFrequency reads --gpu-freq: [type=]value[,type=value][,verbose] (sbatch(1)).
func gpuFrequency(value string) ([]string, error) {
	for item := range strings.SplitSeq(strings.ToLower(value), ",") {
		kind, frequency, typed := strings.Cut(item, "=")
		if !typed {
			kind = ""
			frequency = item
		}
		_, number := slurm.ParseDigits(frequency)
		known := slices.Contains([]string{"low", "medium", "highm1", "high"}, frequency)
		if typed && kind != "memory" && kind != "graphics" || !number && !known && item != "verbose" {
			return nil, &OptionError{Text: "Invalid --gpu-freq argument: gpu:" + value, Code: 255}
		}
	}
	return []string{"SLURM_GPU_FREQ=" + value}, nil
}

// samplingFrequency reads --acctg-freq: seconds, or type=seconds of several types (sbatch(1)).
func samplingFrequency(value string) ([]string, error) {
	var wrong []string
	for item := range strings.SplitSeq(value, ",") {
		kind, seconds, typed := strings.Cut(item, "=")
		if !typed {
			kind = "task"
			seconds = item
		}
		if _, number := slurm.ParseDigits(seconds); item != "" && (!number || !slices.Contains([]string{"energy", "filesystem", "network", "task"}, strings.ToLower(kind))) {
			wrong = append(wrong, "Invalid --acctg-freq specification: "+item)
		}
	}
	if last := len(wrong) - 1; last >= 0 {
		return nil, &OptionError{Explain: strings.Join(wrong[:last], "\n"), Text: wrong[last], Code: 255}
	}
	return nil, nil
}
