package control

import (
	"fmt"
	"strconv"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/slurm"
	"muster/slurm/field"
)

// jobFieldBits returns the size in bits of a numeric field of "scontrol update JobId=", or 0 if
// the field is not numeric.
func jobFieldBits(name string) int {
	if f := field.ForUpdate(name); f != nil {
		switch f.Value.(type) {
		case field.Count:
			return 16
		case field.Megabytes:
			return 32
		}
	}
	switch name {
	case "Requeue":
		return 16
	case "Priority", "NumTasks", "wait-for-switch":
		return 32
	case "MinMemoryNode", "MinMemoryCPU":
		return 64
	}
	return 0
}

// checkJobField validates and normalizes the value of a job field on the client, as Slurm's
// scontrol does. It prints an error and returns false if the value is invalid. typed is the field
// name as the user typed it.
func checkJobField(in *cli.Invocation, p *api.Pair, typed string) bool {
	switch {
	case p.Op != "" && p.Name == "AdminComment":
		in.Errorf("Invalid syntax, AdminComment can not be added/subtracted from.")
		return false
	case (p.Op == "+" || p.Op == "-") && p.Name != "TimeLimit":
		in.Errorf("Option %s%s=%s does not accept [+|-]= syntax", typed, p.Op, p.Value)
		return false
	}
	if megabytes, err := slurm.ParseMegabytes(p.Value); err == nil && strings.HasPrefix(p.Name, "MinMemory") {
		p.Value = strconv.FormatUint(megabytes, 10)
	}
	if bits := jobFieldBits(p.Name); bits != 0 {
		if _, err := strconv.ParseUint(p.Value, 10, bits); err != nil {
			in.Errorf("Invalid %s value: %s", p.Name, p.Value)
			return false
		}
		return true
	}
	switch p.Name {
	case "TimeLimit":
		return checkTimeLimit(in, p)
	case "TimeMin":
		if _, err := slurm.ParseTimeLimit(p.Value); err != nil {
			in.Errorf("Invalid TimeMin value")
			return false
		}
	case "NumCPUs":
		if low, high, ok := parseCountRange(p.Value); !ok || low == 0 || high < low {
			in.Errorf("Invalid NumCPUs value: %s", p.Value)
			return false
		}
	case "MailType":
		if _, err := slurm.ParseMailTypes(p.Value); err != nil || len(slurm.UnknownMailTypes(p.Value)) > 0 {
			fmt.Fprintf(in.Stderr, "Invalid MailType: %s\n", p.Value)
			return false
		}
	case "Reboot":
		if word, ok := expandKeyword(yesOrNo, p.Value); ok {
			p.Value = word
		} else if _, err := strconv.ParseUint(p.Value, 10, 16); err != nil {
			in.Errorf("Invalid reboot value: %s", p.Value)
			return false
		}
	case "UserId":
		return resolveUser(in, p)
	}
	return true
}

// checkTimeLimit validates a time limit. It accepts relative changes as TimeLimit=+5 or
// TimeLimit+=5 and normalizes them to the latter.
func checkTimeLimit(in *cli.Invocation, p *api.Pair) bool {
	if rest := strings.TrimLeft(p.Value, "+-"); rest != p.Value {
		if p.Op != "" || len(p.Value)-len(rest) > 1 {
			in.Errorf("Invalid syntax, variations of +=- are not accepted.")
			return false
		}
		p.Op = p.Value[:1]
		p.Value = rest
	}
	if _, err := slurm.ParseTimeLimit(p.Value); err != nil {
		in.Errorf("Invalid TimeLimit value")
		return false
	}
	return true
}

// resolveUser replaces a user name in p with its numeric ID. It prints an error and returns false
// if the user is unknown.
func resolveUser(in *cli.Invocation, p *api.Pair) bool {
	if _, err := strconv.ParseUint(p.Value, 10, 32); err == nil {
		return true
	}
	u, err := cli.LookupUser(p.Value, in.UID)
	if err != nil {
		fmt.Fprintf(in.Stderr, "Invalid UserID: %s\nRequest aborted\n", p.Value)
		return false
	}
	p.Value = strconv.FormatUint(uint64(u.UID), 10)
	return true
}

// parseCountRange parses N or N-M.
func parseCountRange(s string) (low, high uint64, ok bool) {
	first, second, ranged := strings.Cut(s, "-")
	low, err := strconv.ParseUint(first, 10, 31)
	if err != nil {
		return 0, 0, false
	}
	if !ranged {
		return low, low, true
	}
	high, err = strconv.ParseUint(second, 10, 31)
	return low, high, err == nil
}
