package image

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"muster/noded/data/cache"
)

const (
	superblockBytes = 96
	// maxToolThreads bounds the threads of mksquashfs and unsquashfs.
	maxToolThreads = 8
	// inheritedFile is the path of a child's first extra file. Passing the open image guarantees that a
	// tool reads the version that was examined, even if the path is replaced.
	inheritedFile = "/proc/self/fd/3"
)

// openSquashfs unpacks a squashfs file into the cache, unless that holds the file's current version. Containers
// therefore never depend on the file, which its owner may overwrite.
func openSquashfs(ctx context.Context, file *os.File, opts Options) (*Image, error) {
	version, err := squashfsVersion(file)
	if err != nil {
		return nil, err
	}
	entry, err := opts.Store.Get(ctx, squashfsID(file.Name(), version), func(dir string) error {
		err := unpackSquashfs(ctx, file, filepath.Join(dir, rootName), opts)
		if current, _ := squashfsVersion(file); current != version { // a truncated file has none
			return errors.New("the file changed while it was being unpacked; try again once it is complete")
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return newSquashfsImage(file.Name(), version, filepath.Join(entry.Dir, rootName), entry.Release)
}

func squashfsID(path, version string) cache.ID {
	return cache.ID{Kind: cache.Image, Key: path + " " + version, Label: path}
}

// newSquashfsImage returns the image whose files are in dir. It calls release if it fails.
func newSquashfsImage(path, version, dir string, release func()) (*Image, error) {
	config, err := readEnrootConfig(dir)
	if err != nil {
		release()
		return nil, err
	}
	return &Image{Layers: []string{dir}, Source: path, Version: version, Config: config, releases: []func(){release}}, nil
}

func squashfsVersion(file *os.File) (string, error) {
	info, err := file.Stat()
	if err != nil {
		return "", err
	}
	superblock := make([]byte, superblockBytes)
	if _, err := file.ReadAt(superblock, 0); err != nil {
		return "", fmt.Errorf("read the squashfs superblock: %w; copy the file again", err)
	}
	// Unlike the modification time, the change time survives neither cp -p nor a reproducible build.
	stat := info.Sys().(*syscall.Stat_t)
	return fmt.Sprintf("%d-%d-%d-%08x", stat.Ino, stat.Size, stat.Ctim.Nano(), crc32.ChecksumIEEE(superblock)), nil
}

// toolDirs are searched after PATH, which the job controls and may have emptied.
var toolDirs = []string{"/usr/local/bin", "/usr/local/sbin", "/usr/bin", "/usr/sbin", "/bin", "/sbin"}

func findTool(name string) (string, error) {
	if path, err := exec.LookPath(name); err == nil {
		return path, nil
	}
	for _, dir := range toolDirs {
		if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s is not installed on the node", name)
}

// CheckTools returns an error if the node lacks the program for squashfs images.
func CheckTools() error {
	if _, err := findTool("unsquashfs"); err != nil {
		return fmt.Errorf("squashfs images cannot be used, because %w; install the package squashfs-tools", err)
	}
	return nil
}

// toolCommand returns a command that inherits files and prints untranslated messages.
func toolCommand(ctx context.Context, path string, args []string, files ...*os.File) *exec.Cmd {
	cmd := exec.CommandContext(ctx, path, args...)
	// The job's variables, such as LD_PRELOAD and SOURCE_DATE_EPOCH, are meant for the container.
	cmd.Env = []string{"LC_ALL=C", "PATH=" + strings.Join(toolDirs, ":")}
	cmd.ExtraFiles = files
	cmd.WaitDelay = time.Second
	return cmd
}

// startTool starts a command, which is killed if this process dies. The caller may close the inherited files as soon as it
// returns. The channel receives the error of starting the command or of waiting for it. The
// process ID is 0 if it did not start.
func startTool(cmd *exec.Cmd) (pid int, done <-chan error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	started := make(chan struct{})
	result := make(chan error, 1)
	go func() {
		// The kernel sends the signal when the thread that started the command exits.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		if err == nil {
			pid = cmd.Process.Pid
		}
		close(started)
		if err == nil {
			err = cmd.Wait()
		}
		if errors.Is(err, exec.ErrWaitDelay) {
			err = nil // the tool succeeded, but a leftover child holds its output open
		}
		result <- err
	}()
	<-started
	return pid, result
}

func toolThreads() string { return strconv.Itoa(min(runtime.NumCPU(), maxToolThreads)) }

// scanTool runs a command and calls visit for each line of its output, until visit returns an error. started, if
// not nil, is first called with the command's process ID.
func scanTool(cmd *exec.Cmd, started func(pid int), visit func(line string) error) error {
	r, w := io.Pipe()
	cmd.Stdout = w
	cmd.Stderr = w
	pid, result := startTool(cmd)
	if started != nil && pid != 0 {
		started(pid)
	}
	done := make(chan error, 1)
	go func() {
		done <- <-result
		w.Close()
	}()
	var err error
	lines := bufio.NewScanner(r)
	for err == nil && lines.Scan() {
		err = visit(lines.Text())
	}
	r.Close() // ends the command at its next write
	runErr := <-done
	if err := errors.Join(err, lines.Err()); err != nil {
		return err
	}
	return runErr
}

// listingPattern matches a line of "unsquashfs -lls" and captures the size.
var listingPattern = regexp.MustCompile(`^[-a-z][-a-zA-Z]{9} [^/]+/\S+ +(\d+)`)

// unpackedSize returns the total size of the files of an image, and fails if they would not fit in maxBytes.
func unpackedSize(ctx context.Context, unsquashfs string, file *os.File, maxBytes int64) (total int64, err error) {
	space := &quota{limit: maxBytes}
	var message string
	err = scanTool(toolCommand(ctx, unsquashfs, []string{"-lls", inheritedFile}, file), nil, func(line string) error {
		match := listingPattern.FindStringSubmatch(line)
		if match == nil {
			message = strings.TrimSpace(message[:min(len(message), 200)] + " " + line)
			return space.charge(inodeBytes)
		}
		size, err := strconv.ParseInt(match[1], 10, 64)
		if err != nil {
			return space.exceeded()
		}
		total += size
		return space.charge(size + inodeBytes)
	})
	if err != nil && !errors.Is(err, errTooLarge) {
		return 0, unsquashfsError(err, message)
	}
	return total, err
}

// harmlessPattern matches the complaints of unsquashfs about devices and owners, which are dropped anyway.
var harmlessPattern = regexp.MustCompile(`^\s*$|^create_inode: (could not|failed to) create (character|block) device|` +
	`failed to change uid and gids|^Parallel unsquashfs|^\d+ inodes|^created \d+`)

func unpackSquashfs(ctx context.Context, file *os.File, dir string, opts Options) (err error) {
	unsquashfs, err := findTool("unsquashfs")
	if err != nil {
		return fmt.Errorf("%w; ask the administrator to install the package squashfs-tools", err)
	}
	total, err := unpackedSize(ctx, unsquashfs, file, opts.Store.MaxBytes())
	if err != nil {
		return err
	}
	meter := newMeter(unpacking, file.Name(), opts)
	defer func() { meter.stop(err) }()
	started := func(pid int) {
		meter.start(total, func() int64 {
			_, written := transferredBytes(pid)
			return written
		})
	}

	// The queues are in megabytes, and are charged to the job's memory.
	args := []string{"-no-progress", "-no-xattrs", "-processors", toolThreads(), "-da", "16", "-fr", "16", "-d", dir, inheritedFile}
	var message string
	err = scanTool(toolCommand(ctx, unsquashfs, args, file), started, func(line string) error {
		if message == "" && !harmlessPattern.MatchString(line) {
			message = line
		}
		return nil
	})
	const nonFatalStatus = 2
	exit, ok := errors.AsType[*exec.ExitError](err)
	harmless := ok && exit.ExitCode() == nonFatalStatus && message == ""
	if err != nil && !harmless {
		return unsquashfsError(err, message)
	}
	return filepath.WalkDir(dir, sanitizeFile)
}

// transferredBytes returns how much a process has read and written, or 0 if it has exited or the kernel does not count that.
func transferredBytes(pid int) (read, written int64) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", &read, &written)
	return read, written
}

func unsquashfsError(err error, message string) error {
	if strings.Contains(message, "No space left") || strings.Contains(message, "quota exceeded") {
		return fmt.Errorf("unsquashfs: %w", syscall.ENOSPC)
	}
	return fmt.Errorf("unsquashfs failed (%w): %q; check that the file is complete and that the node supports its "+
		"compression", err, message)
}

// sanitizeFile applies the rules for the files of a layer to a file that unsquashfs created.
func sanitizeFile(path string, entry fs.DirEntry, err error) error {
	if err != nil {
		return err
	}
	info, err := entry.Info()
	if err != nil {
		return err
	}
	mode := info.Mode()
	if mode&fs.ModeDevice != 0 {
		return os.Remove(path)
	}
	stat := info.Sys().(*syscall.Stat_t)
	if int(stat.Uid) != os.Geteuid() || int(stat.Gid) != os.Getegid() {
		if err := os.Lchown(path, os.Geteuid(), os.Getegid()); err != nil {
			return err
		}
	}
	if mode&fs.ModeSymlink != 0 || mode&^fs.ModeType == safeMode(mode) {
		return nil
	}
	return os.Chmod(path, safeMode(mode))
}
