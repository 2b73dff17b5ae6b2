package enroot

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/prometheus/procfs"

	"muster/noded/container"
	"muster/noded/container/sandbox"
)

func list(_ context.Context, in *invocation) error {
	var containers []sandbox.Container
	store, _, err := openStore()
	switch {
	case err == errNotNode:
		if err := forwardOr(in.original, nil); err != nil {
			return err
		}
		fmt.Fprintln(os.Stderr, "[WARN]", errNotNode)
	case err != nil:
		return err
	default:
		containers, err = sandbox.List(store)
		if err != nil {
			return err
		}
	}
	if in.has("fancy") {
		if err := printTable(os.Stdout, containers, time.Now()); err != nil {
			return err
		}
	} else {
		for _, c := range containers {
			fmt.Println(c.Name)
		}
	}
	listNVIDIA(in)
	return nil
}

// listNVIDIA appends the containers of NVIDIA's enroot, if that is installed. Its failure must not hide Muster's.
func listNVIDIA(in *invocation) {
	cmd := nvidiaCommand(in.original...)
	if cmd == nil {
		return
	}
	output, err := cmd.Output()
	if err != nil {
		fmt.Fprintf(os.Stderr, "[WARN] the containers of %s are not listed: %v\n", cmd.Path, err)
		return
	}
	rows := string(output)
	if in.has("fancy") {
		_, rows, _ = strings.Cut(rows, "\n")
	}
	fmt.Print(rows)
}

// printTable prints a row for each running instance of each container, and for each stopped container.
func printTable(w io.Writer, containers []sandbox.Container, now time.Time) error {
	processes, err := oldestProcesses()
	if err != nil {
		return fmt.Errorf("list processes: %w", err)
	}
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NAME\tPID\tCOMM\tSTATE\tSTARTED\tTIME\tMNTNS\tUSERNS\tCOMMAND")
	for _, c := range containers {
		name := c.Name
		for _, namespace := range c.MountNamespaces {
			if p, ok := processes[namespace]; ok {
				fmt.Fprintf(table, "%s\t%s\n", name, strings.Join(p.columns(now), "\t"))
				name = ""
			}
		}
		if name != "" {
			fmt.Fprintln(table, name+strings.Repeat("\t", 8)) // empty cells keep the other rows aligned
		}
	}
	table.Flush()
	for line := range strings.Lines(text.String()) {
		if _, err := fmt.Fprintln(w, strings.TrimRight(line, " \n")); err != nil {
			return err
		}
	}
	return nil
}

// process is a row of the table.
type process struct {
	stat    procfs.ProcStat
	started time.Time
	mountNS uint64
	userNS  uint64
	command []string
}

// oldestProcesses returns the oldest of the user's processes in each mount namespace, by the namespace's inode number.
func oldestProcesses() (map[uint64]process, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	oldest := map[uint64]process{}
	for _, p := range all { // a process that fails has exited or belongs to another user
		mountNS, err := namespaceInode(p.PID, "mnt")
		if err != nil {
			continue
		}
		stat, err := p.Stat()
		if other, ok := oldest[mountNS]; err != nil || isEntering(stat.Comm) || ok && other.stat.Starttime <= stat.Starttime {
			continue
		}
		userNS, userErr := namespaceInode(p.PID, "user")
		started, timeErr := stat.StartTime()
		command, commandErr := p.CmdLine()
		if userErr == nil && timeErr == nil && commandErr == nil {
			oldest[mountNS] = process{stat: stat, started: time.Unix(int64(started), 0), mountNS: mountNS, userNS: userNS, command: command}
		}
	}
	return oldest, nil
}

// isEntering reports whether a process is a task that has not yet become its program, and lacks the environment that
// enroot exec would copy.
func isEntering(comm string) bool {
	const maxCommBytes = 15
	return comm == "nsenter" || comm == container.Program[:maxCommBytes]
}

func namespaceInode(pid int, kind string) (inode uint64, err error) {
	link, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", pid, kind))
	if err == nil {
		_, err = fmt.Sscanf(link, kind+":[%d]", &inode)
	}
	return inode, err
}

// columns returns the cells from PID on. The times have the formats of stime and etime in ps(1).
func (p *process) columns(now time.Time) []string {
	started := p.started.Format("15:04")
	if p.started.YearDay() != now.YearDay() {
		started = p.started.Format("Jan02")
	}
	seconds := max(int(now.Sub(p.started).Seconds()), 0)
	elapsed := fmt.Sprintf("%02d:%02d", seconds/60%60, seconds%60)
	if hours := seconds / 3600; hours >= 24 {
		elapsed = fmt.Sprintf("%d-%02d:%s", hours/24, hours%24, elapsed)
	} else if hours > 0 {
		elapsed = fmt.Sprintf("%02d:%s", hours, elapsed)
	}
	oneLine := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	return []string{
		fmt.Sprint(p.stat.PID), oneLine(p.stat.Comm), p.stat.State, started, elapsed,
		fmt.Sprint(p.mountNS), fmt.Sprint(p.userNS), oneLine(strings.Join(p.command, " ")),
	}
}
