package shepherd

import "strings"

// TaskPrologCommand is the muster-shepherd subcommand that runs a task's prologs and then execs
// the task.
const TaskPrologCommand = "become"

// TaskPrologArgs returns the command line that runs the prologs and then execs args with the same
// PID. program is the path of muster-shepherd.
func TaskPrologArgs(program string, prologs []Prolog, args []string) []string {
	out := []string{program, TaskPrologCommand}
	for _, p := range prologs {
		out = append(out, p.Name+"="+p.Path)
	}
	return append(append(out, "--"), args...)
}

// Prolog is a program that runs before a task, as the task's user. Name identifies it in error
// messages.
type Prolog struct{ Name, Path string }

// CutTaskPrologs reverses TaskPrologArgs. It returns any other command line as it is, without prologs.
func CutTaskPrologs(program string, args []string) (prologs []Prolog, command []string) {
	if len(args) > 2 && args[0] == program && args[1] == TaskPrologCommand {
		if prologs, command = ParseTaskPrologs(args[2:]); len(command) > 0 {
			return prologs, command
		}
	}
	return nil, args
}

// ParseTaskPrologs splits the arguments that follow TaskPrologCommand. command is empty if they are malformed.
func ParseTaskPrologs(args []string) (prologs []Prolog, command []string) {
	for i, arg := range args {
		if arg == "--" {
			return prologs, args[i+1:]
		}
		name, path, _ := strings.Cut(arg, "=")
		prologs = append(prologs, Prolog{Name: name, Path: path})
	}
	return nil, nil
}
