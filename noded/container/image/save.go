package image

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"muster/internal/atomicfile"
)

// CheckSave reports whether Save can be expected to write path, so that a step fails before its tasks
// run instead of losing their work.
func CheckSave(path string) error {
	if _, err := findMksquashfs(); err != nil {
		return saveError(path, err)
	}
	file, err := createBeside(path)
	if err != nil {
		return saveError(path, err)
	}
	file.Close()
	return os.Remove(file.Name())
}

// LoaderCacheFile is the path of ldconfig's cache, relative to a root file system.
const LoaderCacheFile = "etc/ld.so.cache"

// Changes are the differences between a root file system and its saved image.
type Changes struct {
	Omit        []string // paths relative to the root
	LoaderCache []byte   // replaces LoaderCacheFile unless it is nil
}

// Save atomically writes the directory root, with config and changes, to a squashfs file that Open and enroot can
// run. It does not modify root, and containers that use an earlier file at path are not affected. It reports
// its progress to the Notify and Display of opts.
func Save(ctx context.Context, root string, config Config, changes Changes, path string, opts Options) (err error) {
	meter := newMeter(saving, path, opts)
	defer func() { meter.stop(err) }()
	file, err := createBeside(path)
	if err != nil {
		return saveError(path, err)
	}
	defer file.Close()
	err = writeSquashfs(ctx, root, config, changes, file, meter)
	if err == nil {
		err = file.Sync()
	}
	if err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		os.Remove(file.Name())
		return saveError(path, err)
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}

func saveError(path string, err error) error {
	return fmt.Errorf("save the container to %s: %w", path, err)
}

func findMksquashfs() (string, error) {
	path, err := findTool("mksquashfs")
	if err != nil {
		return "", fmt.Errorf("%w; ask the administrator to install the package squashfs-tools", err)
	}
	return path, nil
}

// createBeside creates a temporary file that can be renamed to path.
func createBeside(path string) (*os.File, error) {
	mode := fs.FileMode(0o644)
	if info, err := os.Stat(path); err == nil {
		if !info.Mode().IsRegular() {
			return nil, errors.New("it is not a regular file; name the squashfs file to write")
		}
		mode = info.Mode().Perm() | 0o600 // a private image stays private
	}
	dir := filepath.Dir(path)
	file, err := os.OpenFile(filepath.Join(dir, ".muster-save-"+rand.Text()), os.O_RDWR|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return nil, fmt.Errorf("cannot write to %s: %w; choose an existing directory that you can write to", dir, errors.Unwrap(err))
	}
	return file, nil
}

// wildcardEscaper quotes the characters that are special in an exclusion of mksquashfs.
var wildcardEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `(`, `\(`, `...`, `\...`)

func writeSquashfs(ctx context.Context, root string, config Config, changes Changes, output *os.File, meter *meter) error {
	mksquashfs, err := findMksquashfs()
	if err != nil {
		return err
	}
	environment, rc, err := readEnrootFiles(root)
	if err != nil {
		return err
	}
	replaced := map[string]string{environmentFile: formatEnvironment(config.Env, environment), rcFile: formatRC(config, rc)}
	if len(config.Volumes) > 0 {
		replaced[volumesFile] = formatVolumes(config.Volumes)
	}
	if changes.LoaderCache != nil {
		replaced[LoaderCacheFile] = string(changes.LoaderCache)
	}

	// Without -exit-on-error, an unreadable file would be saved as an empty file.
	args := []string{"-noappend", "-all-root", "-no-xattrs", "-no-progress", "-exit-on-error", "-mem", "128M", "-processors", toolThreads()}
	survey := surveyFiles(ctx, root, changes.Omit)
	if survey.mostOfOneSize > maxComparedFiles {
		args = append(args, "-no-duplicates")
	}
	info, err := os.Lstat(filepath.Join(root, "etc"))
	switch {
	case err != nil:
		args = append(args, "-p", "etc d 755 0 0")
	case !info.IsDir():
		return errors.New("/etc in the container is not a directory")
	}
	// Pseudo files replace the excluded files. -e must be the last option.
	excluded := slices.Clone(changes.Omit)
	var contents []*os.File
	for name, text := range replaced {
		file, err := memoryFile(text)
		if err != nil {
			return err
		}
		defer file.Close()
		args = append(args, "-p", fmt.Sprintf("%s f 644 0 0 cat /proc/self/fd/%d", name, 3+len(contents)))
		contents = append(contents, file)
		excluded = append(excluded, name)
	}
	args = append(args, "-wildcards", "-e")
	for _, name := range excluded {
		args = append(args, wildcardEscaper.Replace(name))
	}

	// Whoever can write to the directory could replace the output's name with a link.
	outputPath := fmt.Sprintf("/proc/self/fd/%d", 3+len(contents))
	contents = append(contents, output)

	var pid atomic.Int64
	meter.start(survey.bytes, func() int64 {
		read, _ := transferredBytes(int(pid.Load()))
		return read
	})
	run := func(compression ...string) (messages string, err error) {
		var stderr strings.Builder
		cmd := toolCommand(ctx, mksquashfs, slices.Concat([]string{root, outputPath}, compression, args), contents...)
		cmd.Stderr = &stderr
		started, result := startTool(cmd)
		pid.Store(int64(started))
		err = <-result
		return stderr.String(), err
	}
	messages, err := run("-comp", "zstd", "-Xcompression-level", "1")
	if err != nil && strings.Contains(messages, "is not supported") {
		messages, err = run("-comp", "gzip", "-Xcompression-level", "1")
	}
	if err != nil {
		return fmt.Errorf("mksquashfs failed (%w): %.300s; check the free space and your quota", err,
			strings.Join(strings.Fields(messages), " "))
	}
	return nil
}

// maxComparedFiles is the number of files of one size among which mksquashfs may look for duplicates. It compares each
// with all before it, which takes a second or two for this many.
const maxComparedFiles = 10_000

// fileSurvey describes the regular files below a directory. A file with several links counts once.
type fileSurvey struct {
	bytes         int64
	mostOfOneSize int // among the files that are not empty
}

// surveyFiles skips the paths in omit, which are relative to root, and what it cannot read, which mksquashfs reports.
func surveyFiles(ctx context.Context, root string, omit []string) (survey fileSurvey) {
	omitted := map[string]bool{}
	for _, name := range omit {
		omitted[filepath.Join(root, name)] = true
	}
	bySize := map[int64]int{}
	linked := map[uint64]bool{}
	filepath.WalkDir(root+"/", func(path string, entry fs.DirEntry, err error) error { // the slash follows a link to root
		if err == nil && omitted[path] && entry.IsDir() {
			return fs.SkipDir
		}
		if err != nil || omitted[path] || !entry.Type().IsRegular() {
			return ctx.Err()
		}
		var stat unix.Stat_t
		if unix.Lstat(path, &stat) != nil || stat.Size == 0 || stat.Nlink > 1 && linked[stat.Ino] {
			return nil
		}
		if stat.Nlink > 1 {
			linked[stat.Ino] = true
		}
		bySize[stat.Size]++
		survey.bytes += stat.Size
		survey.mostOfOneSize = max(survey.mostOfOneSize, bySize[stat.Size])
		return nil
	})
	return survey
}

// memoryFile returns an anonymous file with the given contents.
func memoryFile(contents string) (*os.File, error) {
	fd, err := unix.MemfdCreate("config", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create a file in memory: %w", err)
	}
	file := os.NewFile(uintptr(fd), "config")
	if _, err := file.WriteString(contents); err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}
