package control

import (
	"fmt"
	"os/user"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/cmd/slurm/cli"
)

// numberBits is how many bits the number may have that a field of scontrol update JobId= holds;
// 0 if it holds none.
func numberBits(field string) int {
	switch field {
	case "CPUsPerTask", "Requeue", "ReqSockets", "ReqCores", "TasksPerNode", "ReqThreads", "MinCPUsNode":
		return 16
	case "Priority", "NumTasks", "MinTmpDiskNode", "wait-for-switch":
		return 32
	case "MinMemoryNode", "MinMemoryCPU":
		return 64
	}
	return 0
}

// checkJobField looks at the value of a field as scontrol itself does, before
// anything is sent, and says what is wrong with it. typed is the name as typed.
func checkJobField(in *cli.Invocation, p *api.Pair, typed string) bool {
	switch {
	case p.Op != "" && p.Name == "AdminComment":
		in.Errorf("Invalid syntax, AdminComment can not be added/subtracted from.")
		return false
	case (p.Op == "+" || p.Op == "-") && p.Name != "TimeLimit":
		in.Errorf("Option %s%s=%s does not accept [+|-]= syntax", typed, p.Op, p.Value)
		return false
	}
	if bits := numberBits(p.Name); bits != 0 {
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
		if low, high, ok := countRange(p.Value); !ok || low == 0 || high < low {
			in.Errorf("Invalid NumCPUs value: %s", p.Value)
			return false
		}
	case "MailType":
		if _, err := slurm.ParseMailTypes(p.Value); err != nil {
			fmt.Fprintf(in.Stderr, "Invalid MailType: %s\n", p.Value)
			return false
		}
	case "Reboot":
		if word, ok := completeWord(yesOrNo, p.Value); ok {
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

// checkTimeLimit reads a limit, also TimeLimit=+5 and TimeLimit+=5.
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

// resolveUser makes a user id of a name.
func resolveUser(in *cli.Invocation, p *api.Pair) bool {
	if _, err := strconv.ParseUint(p.Value, 10, 32); err == nil {
		return true
	}
	u, err := user.Lookup(p.Value)
	if err != nil {
		fmt.Fprintf(in.Stderr, "Invalid UserID: %s\nRequest aborted\n", p.Value)
		return false
	}
	p.Value = u.Uid
	return true
}

// countRange reads N or N-M.
func countRange(s string) (low, high uint64, ok bool) {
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
