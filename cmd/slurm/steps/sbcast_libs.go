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
	"muster/slurm"
)

// makeDirectory, passed to api.CopyProgram as the library name, makes it create the library
// directory.
const makeDirectory = "/"

// sharedLibraries returns the shared libraries that program is linked with, except those in
// excluded directories. exclude is a comma-separated list of absolute paths, "NONE", or "" for
// slurm.BcastExclude. Scripts and static programs have no libraries.
func sharedLibraries(program, exclude string) ([]string, error) {
	var excludedDirs []string
	if exclude == "" {
		excludedDirs = slurm.BcastExclude()
	} else if !strings.EqualFold(exclude, "NONE") {
		excludedDirs = strings.Split(exclude, ",")
	}
	for _, dir := range excludedDirs {
		if !filepath.IsAbs(dir) {
			return nil, fmt.Errorf("Excluded library directory %q is not an absolute path", dir)
		}
	}
	program, err := filepath.Abs(program)
	if err != nil {
		return nil, err
	}
	out, err := exec.Command("ldd", program).Output()
	var failed *exec.ExitError
	if errors.As(err, &failed) {
		return nil, nil // ldd fails for a file that is not dynamically linked
	}
	if err != nil {
		return nil, fmt.Errorf("Unable to list the libraries of %s: %w", program, err)
	}
	return parseLddOutput(string(out), excludedDirs)
}

// parseLddOutput returns the library paths in the output of ldd(1), whose lines have the form
// "name => path (address)". It omits libraries under the excluded directories.
func parseLddOutput(text string, excludedDirs []string) ([]string, error) {
	var out []string
	for line := range strings.Lines(text) {
		name, location, found := strings.Cut(strings.TrimSpace(line), " => ")
		if !found {
			continue // the vDSO or the dynamic loader
		}
		if location == "not found" {
			return nil, fmt.Errorf("Library %s was not found on this host: add its directory to LD_LIBRARY_PATH", name)
		}
		path, _, _ := strings.Cut(location, " (")
		excluded := slices.ContainsFunc(excludedDirs, func(dir string) bool {
			return strings.HasPrefix(path, strings.TrimSuffix(dir, "/")+"/")
		})
		if filepath.IsAbs(path) && !excluded {
			out = append(out, path)
		}
	}
	return out, nil
}

// sendLibraries copies the shared libraries of program to the directory dest+"_libs" on the nodes
// in request. dest is where the program itself was copied. The directory is created even if there are
// no libraries: it ends up in LD_LIBRARY_PATH, so another user must not be able to take its name.
func (c *StepCommand) sendLibraries(request *api.StepRequest, program, dest, exclude string, force bool) error {
	files, err := sharedLibraries(program, exclude)
	if err != nil {
		return err
	}
	overwrite := "keep"
	if force {
		overwrite = "force"
	}
	for i, name := range append([]string{makeDirectory}, files...) {
		from := os.DevNull
		if i > 0 {
			// The directory was just created or accepted, so its files may be replaced.
			from = name
			overwrite = "force"
		}
		f, err := os.Open(from)
		if err != nil {
			return err
		}
		c.In.Stdin = f
		c.args = []string{api.CopyProgram, dest, overwrite, "0700", "", filepath.Base(program), "", filepath.Base(name)}
		requestCopy := *request
		code := c.runHidden(&requestCopy)
		f.Close()
		if code != 0 {
			return fmt.Errorf("Unable to copy the libraries of %s to the nodes", program)
		}
	}
	return nil
}
