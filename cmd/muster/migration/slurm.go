package migration

import (
	"bytes"
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// slurmCommands runs the commands of a Slurm installation.
type slurmCommands struct {
	dir string
	env []string
}

// findSlurm returns the commands in the first of dirs that has Slurm's, rather than Muster's.
func findSlurm(dirs []string) (*slurmCommands, error) {
	for _, dir := range dirs {
		isMissing := func(name string) bool {
			path := filepath.Join(dir, name)
			if _, err := exec.LookPath(path); err != nil {
				return true
			}
			_, err := buildinfo.ReadFile(path)
			return err == nil // Muster is written in Go, and Slurm is not
		}
		if filepath.IsAbs(dir) && !slices.ContainsFunc([]string{"sacct", "sacctmgr", "scontrol", "sshare"}, isMissing) {
			return &slurmCommands{dir: dir, env: slurmEnvironment(os.Environ())}, nil
		}
	}
	return nil, fmt.Errorf("Slurm's sacct, sacctmgr, scontrol and sshare are not in %s (Muster's own do not count); name their directory with --slurm-bin",
		strings.Join(dirs, ":"))
}

// slurmEnvironment returns env without the variables that change what Slurm's commands print. A
// script that wraps Muster's commands fails in it.
func slurmEnvironment(env []string) []string {
	env = slices.DeleteFunc(env, func(v string) bool {
		prefixes := []string{"SACCT", "SCONTROL_", "SSHARE_", "SLURM_CLUSTERS=", "SLURM_BITSTR_LEN="}
		return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(v, p) })
	})
	return append(env, "SLURM_TIME_FORMAT=%s", "SLURM_BITSTR_LEN=0", "TZ=UTC", "LC_ALL=C", "MUSTER_SOCKET="+os.DevNull)
}

// run runs a command. Slurm's commands report some failures only on standard error.
func (s *slurmCommands) run(ctx context.Context, stdout io.Writer, name string, args ...string) error {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, filepath.Join(s.dir, name), args...)
	cmd.Env = s.env
	cmd.Stdout = stdout
	cmd.Stderr = &stderr
	cmd.WaitDelay = 2 * time.Second // the child of a killed wrapper script keeps the pipes open
	err := cmd.Run()
	if err == nil && strings.Contains(stderr.String(), name+": error: slurmdbd:") {
		err = errors.New("the query failed")
	}
	if err != nil {
		return fmt.Errorf("%s %.80s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return nil
}

func (s *slurmCommands) output(ctx context.Context, name string, args ...string) (string, error) {
	var out strings.Builder
	err := s.run(ctx, &out, name, args...)
	return out.String(), err
}

// column is a column of a listing.
type column struct {
	name  string
	text  bool // the value may end in spaces
	width int
}

// parseColumns parses names separated by spaces. A name that ends in * is that of a text column.
func parseColumns(names string) []column {
	var columns []column
	for _, name := range strings.Fields(names) {
		name, text := strings.CutSuffix(name, "*")
		columns = append(columns, column{name: name, text: text, width: 32})
	}
	return columns
}

// maxColumnWidth is above the length of any text in Slurm's database.
const maxColumnWidth = 1 << 17

// list runs sacctmgr or sshare without a header, and returns the rows. The format is appended to the
// last argument.
//
// These commands neither escape text nor let the caller choose a delimiter, so only columns of fixed
// width are unambiguous. Columns are widened until nothing is cut off. A text column is printed twice,
// aligned left and right, which tells its own spaces from the padding.
func (s *slurmCommands) list(ctx context.Context, columns []column, name string, args ...string) ([]Row, error) {
	for {
		var format []string
		for _, c := range columns {
			format = append(format, fmt.Sprintf("%s%%-%d", c.name, c.width))
			if c.text {
				format = append(format, fmt.Sprintf("%s%%%d", c.name, c.width))
			}
		}
		full := slices.Clone(args)
		full[len(full)-1] += strings.Join(format, ",")
		out, err := s.output(ctx, name, full...)
		if err != nil {
			return nil, err
		}
		rows, narrow, err := splitRows(out, columns)
		if err != nil {
			return nil, fmt.Errorf("%s %s: %w", name, strings.Join(args, " "), err)
		}
		if len(narrow) == 0 {
			return rows, nil
		}
		for i := range narrow {
			if columns[i].width *= 4; columns[i].width > maxColumnWidth {
				return nil, fmt.Errorf("%s: a value of %s is longer than %d bytes", name, columns[i].name, maxColumnWidth)
			}
		}
	}
}

// splitRows splits the output of list, and returns the indexes of the columns that were too narrow.
func splitRows(out string, columns []column) (rows []Row, narrow map[int]bool, err error) {
	length := 1
	for _, c := range columns {
		length += c.width + 1
		if c.text {
			length += c.width + 1
		}
	}
	rows = []Row{}
	narrow = map[int]bool{}
	for out != "" {
		if len(out) < length || out[length-1] != '\n' {
			return nil, nil, fmt.Errorf("row %d does not have the requested width: %.80q", len(rows)+1, out)
		}
		r := Row{}
		for i, c := range columns {
			value := strings.TrimRight(out[:c.width], " ")
			out = out[c.width+1:]
			if len(value) == c.width {
				narrow[i] = true
			}
			if c.text {
				if right := out[:c.width]; value != "" {
					value += right[len(strings.TrimRight(right, " ")):]
				}
				out = out[c.width+1:]
			}
			if value != "" {
				r[strings.ToLower(c.name)] = strings.Clone(value)
			}
		}
		out = out[1:]
		rows = append(rows, r)
	}
	return rows, narrow, nil
}
