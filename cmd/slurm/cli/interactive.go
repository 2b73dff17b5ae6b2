package cli

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"

	"muster/internal/stdio"
	"muster/internal/textfile"
)

// maxCommandBytes bounds a line of the interactive mode.
const maxCommandBytes = 4 << 20

// RunInteractive implements the interactive mode of scontrol(1) and sacctmgr(1). It reads one
// command per line and passes it to run, until end of input, "quit" or "exit". "!!" repeats the
// previous command. Input that does not come from a terminal is echoed after the prompt, and
// commands that ask for confirmation read from the same input. The exit code is 1 if any command
// failed.
func (in *Invocation) RunInteractive(run func(words []string) int) int {
	isTerminal := stdio.IsTerminal(os.Stdin)
	if !isTerminal {
		in.Stdin = textfile.NewDecoder(in.Stdin)
	}
	lines := bufio.NewReader(in.Stdin)
	in.Stdin = lines
	code, last := 0, ""
	for {
		fmt.Fprint(in.Stdout, in.Name+": ")
		if err := in.Stdout.Flush(); err != nil {
			in.Errorf("write output: %v", err)
			return 1
		}
		text, err := textfile.ReadLine(lines, maxCommandBytes)
		if err != nil {
			fmt.Fprintln(in.Stdout)
			if err != io.EOF {
				in.Errorf("read command: %v", err)
				return 1
			}
			return code
		}
		line := strings.TrimSpace(textfile.Words(text))
		if !isTerminal {
			fmt.Fprintln(in.Stdout, line)
			in.Stdout.Flush()
		}
		if line == "!!" {
			line = last
		}
		words := SplitWords(line)
		if len(words) == 0 {
			continue
		}
		last = line
		switch w := strings.ToLower(words[0]); {
		case w != "quit" && w != "exit" && w != `\q`:
			code = max(code, run(words))
		case len(words) == 1:
			return code
		default:
			fmt.Fprintf(in.Stderr, "too many arguments for keyword:%s\n", words[0])
			return 1
		}
	}
}
