package steps

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"muster/api"
)

// systemDirs are those whose libraries every node has: none is sent from there, unless the user names other
// directories (slurm.conf(5), BcastExclude).
const systemDirs = "/lib,/usr/lib,/lib64,/usr/lib64"

// makeDirectory stands in the place of a library's name in the arguments of sbcastScript.
const makeDirectory = "/"

// libraries are the shared libraries that a program is linked with, but those in the directories of exclude: a list
// of absolute paths, NONE, or "" for systemDirs. A script and a static program have none.
func libraries(program, exclude string) ([]string, error) {
	var without []string
	if exclude == "" {
		exclude = systemDirs
	}
	if !strings.EqualFold(exclude, "NONE") {
		without = strings.Split(exclude, ",")
	}
	for _, dir := range without {
		if !filepath.IsAbs(dir) {
			return nil, fmt.Errorf("Directories whose libraries are not sent: %q is no absolute path", dir)
		}
	}
	program, err := filepath.Abs(program)
	if err != nil {
		return nil, err
	}
	out, err := exec.Command("ldd", program).Output()
	var failed *exec.ExitError
	if errors.As(err, &failed) {
		return nil, nil // ldd(1) says so of what is not linked
	}
	if err != nil {
		return nil, fmt.Errorf("Libraries of %s: %w", program, err)
	}
	return linked(string(out), without)
}

// linked reads what ldd(1) prints: a line for each library, "name => path (address)".
func linked(text string, without []string) ([]string, error) {
	var out []string
	for line := range strings.Lines(text) {
		name, at, found := strings.Cut(strings.TrimSpace(line), " => ")
		if !found {
			continue // the kernel's own, or the program's interpreter
		}
		if at == "not found" {
			return nil, fmt.Errorf("The library %s is not on this host: add its directory to LD_LIBRARY_PATH", name)
		}
		path, _, _ := strings.Cut(at, " (")
		excluded := slices.ContainsFunc(without, func(dir string) bool {
			return strings.HasPrefix(path, strings.TrimSuffix(dir, "/")+"/")
		})
		if filepath.IsAbs(path) && !excluded {
			out = append(out, path)
		}
	}
	return out, nil
}

// sendLibraries puts the libraries of a program, of which a copy is at dest on the nodes, into a directory beside that:
// its name with _libs. request says on which nodes.
func (c *StepCommand) sendLibraries(request *api.StepRequest, program, dest, exclude string, force bool) error {
	files, err := libraries(program, exclude)
	if err != nil || len(files) == 0 {
		return err
	}
	keep := "keep"
	if force {
		keep = "force"
	}
	for i, name := range append([]string{makeDirectory}, files...) {
		from := os.DevNull
		if i > 0 {
			// the directory is ours now
			from = name
			keep = "force"
		}
		f, err := os.Open(from)
		if err != nil {
			return err
		}
		c.In.Stdin = f
		c.args = []string{"/bin/sh", "-c", sbcastScript, "sbcast", dest, keep, "0700", "", filepath.Base(program), "", filepath.Base(name)}
		again := *request
		code := c.runHidden(&again)
		f.Close()
		if code != 0 {
			return fmt.Errorf("Unable to copy the libraries of %s to the nodes", program)
		}
	}
	return nil
}
