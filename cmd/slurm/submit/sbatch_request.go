package submit

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/rlimit"
	"muster/internal/textfile"
	"muster/slurm"
	"muster/slurm/opt"
	"muster/slurm/sbatch"
)

// buildRequest builds the submit request from the resolved options.
func (s *Submission) buildRequest() (*api.SubmitRequest, error) {
	host, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("get host name: %w", err)
	}
	origin := sbatch.Origin{
		DefaultName:    s.defaultName(),
		Dir:            s.In.Dir,
		Host:           host,
		Umask:          Umask(s.In),
		SubmitLine:     SubmitLine(s.In.Name, s.In.Args),
		Argv:           s.args,
		Environ:        s.In.Environ,
		Getenv:         s.In.Getenv,
		SoftLimit:      rlimit.Soft,
		ReadExportFile: readExportFile,
	}
	return origin.NewRequest(s.script, s.jobs)
}

// defaultName returns the name of a job without --job-name.
func (s *Submission) defaultName() string {
	switch {
	case s.early.Client.Wrapped:
		return "wrap"
	case len(s.args) > 0:
		return filepath.Base(s.args[0])
	}
	return "sbatch"
}

// readExportFile reads NUL-separated variables from a file, or from an open file descriptor if
// name is a number.
func readExportFile(name string) ([]byte, error) {
	f, err := openExportFile(name)
	if err != nil {
		return nil, &opt.Error{Text: "Could not open user environment file " + name, Hint: err.Error(), Code: 1}
	}
	defer f.Close()
	data, err := cli.ReadBounded(f, "Export file "+name)
	if errors.Is(err, syscall.EBADF) {
		return nil, &opt.Error{Text: "Could not open user environment file " + name, Hint: err.Error(), Code: 1}
	}
	if err != nil {
		return nil, err
	}
	env, err := parseExportFile(textfile.Decode(data))
	if err != nil {
		return nil, &opt.Error{Text: "Invalid --export-file specification", Hint: name + ": " + err.Error(), Code: 1}
	}
	return env, nil
}

// parseExportFile refuses the lines that people write into such a file: a value may span lines too, and nothing tells
// whether its quotes are meant for a shell.
func parseExportFile(data []byte) (env []byte, err error) {
	isText := bytes.IndexByte(data, 0) < 0
	if isText {
		data = bytes.TrimRight(data, "\r\n")
	}
	for _, entry := range slurm.SplitEnvironment(data) {
		name, _, hasValue := strings.Cut(entry, "=")
		switch {
		case textfile.Trim(entry) == "":
			continue
		case isText && strings.ContainsAny(entry, "\r\n"):
			return nil, errors.New(`its entries must end in NUL bytes instead of line breaks; write it with env -0, or convert it with tr '\n' '\0'`)
		case !hasValue || name == "" || strings.ContainsFunc(name, textfile.IsBlank):
			return nil, fmt.Errorf("the entry that starts with %.40q is not NAME=VALUE", name)
		}
		env = slurm.JoinEnvironment(env, entry)
	}
	return env, nil
}

func openExportFile(name string) (*os.File, error) {
	if fd, err := strconv.ParseUint(name, 10, 16); err == nil {
		if fd < 3 {
			return nil, fmt.Errorf("file descriptor %d is not allowed, use 3 or higher", fd)
		}
		return os.NewFile(uintptr(fd), "export-file"), nil
	}
	return os.Open(name)
}

// Umask returns the file mode creation mask for the job: SLURM_UMASK if set, otherwise that of
// this process.
func Umask(in *cli.Invocation) uint32 {
	if text, ok := in.Getenv("SLURM_UMASK"); ok {
		mask, _ := strconv.ParseUint(text, 8, 9) // an invalid value means 0, as in Slurm
		return uint32(mask)
	}
	return processUmask()
}

// processUmask returns this process's umask. It can only be read by setting it, so it is briefly
// 0. That happens once, because srun may prepare several steps at a time.
var processUmask = sync.OnceValue(func() uint32 {
	old := syscall.Umask(0)
	syscall.Umask(old)
	return uint32(old)
})

// SubmitLine returns the command line as recorded with the job: the arguments joined by spaces,
// truncated to 4096 bytes.
func SubmitLine(name string, args []string) string {
	line := name + " " + strings.Join(args, " ")
	return strings.TrimRight(line[:min(len(line), 4096)], " ")
}
