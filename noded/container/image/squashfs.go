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

	"golang.org/x/sys/unix"

	"muster/noded/cache"
)

const (
	superblockBytes = 96
	// mountTimeout bounds the start of squashfuse.
	mountTimeout = time.Minute
	// maxToolThreads bounds the threads of mksquashfs and unsquashfs.
	maxToolThreads = 8
	// inheritedFile is the path of a child's first extra file. Passing the open image guarantees that a
	// tool reads the version that was examined, even if the path is replaced.
	inheritedFile = "/proc/self/fd/3"
)

// openSquashfs uses a cached copy of a squashfs file, or else mounts or unpacks the file.
func openSquashfs(ctx context.Context, file *os.File, opts Options) (*Image, error) {
	version, err := squashfsVersion(file)
	if err != nil {
		return nil, err
	}
	dir, release, err := squashfsRoot(ctx, file, squashfsID(file.Name(), version), opts)
	if err != nil {
		return nil, err
	}
	return newSquashfsImage(file.Name(), version, dir, release)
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
	inode := info.Sys().(*syscall.Stat_t).Ino
	return fmt.Sprintf("%d-%d-%d-%08x", inode, info.Size(), info.ModTime().UnixNano(), crc32.ChecksumIEEE(superblock)), nil
}

func squashfsRoot(ctx context.Context, file *os.File, id cache.ID, opts Options) (dir string, release func(), err error) {
	if entry, err := opts.Store.Lookup(id); err == nil {
		return filepath.Join(entry.Dir, rootName), entry.Release, nil
	}
	var mountErr error
	if !opts.Unpack {
		dir, release, mountErr = mountSquashfs(ctx, file, opts.Store)
		if mountErr == nil {
			return dir, release, nil
		}
	}
	unsquashfs, err := findTool("unsquashfs")
	if err != nil && mountErr != nil {
		return "", nil, fmt.Errorf("cannot mount it (%v) or unpack it (%v); ask the administrator to install the package "+
			"squashfs-tools, or squashfuse with access to /dev/fuse", mountErr, err)
	}
	if err != nil {
		return "", nil, fmt.Errorf("%w; ask the administrator to install the package squashfs-tools", err)
	}
	entry, err := opts.Store.Get(ctx, id, func(dir string) error {
		if err := checkUnpackedSize(ctx, unsquashfs, file, opts.Store.MaxBytes()); err != nil {
			return err
		}
		return unpackSquashfs(ctx, unsquashfs, file, filepath.Join(dir, rootName))
	})
	if err != nil {
		return "", nil, err
	}
	return filepath.Join(entry.Dir, rootName), entry.Release, nil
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

// toolCommand returns a command that inherits files and prints untranslated messages.
func toolCommand(ctx context.Context, path string, args []string, files ...*os.File) *exec.Cmd {
	cmd := exec.CommandContext(ctx, path, args...)
	// The job's variables, such as LD_PRELOAD and SOURCE_DATE_EPOCH, are meant for the container.
	cmd.Env = []string{"LC_ALL=C", "PATH=" + strings.Join(toolDirs, ":")}
	cmd.ExtraFiles = files
	cmd.WaitDelay = time.Second
	return cmd
}

// runTool runs a command, and kills it if this process dies.
func runTool(cmd *exec.Cmd) error {
	return <-startTool(cmd)
}

// startTool is runTool in the background. The caller may close the inherited files as soon as it
// returns. The channel receives the error of starting the command or of waiting for it.
func startTool(cmd *exec.Cmd) <-chan error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	started := make(chan struct{})
	result := make(chan error, 1)
	go func() {
		// The kernel sends the signal when the thread that started the command exits.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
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
	return result
}

func toolThreads() string { return strconv.Itoa(min(runtime.NumCPU(), maxToolThreads)) }

// mountSquashfs mounts a file with squashfuse. The release function unmounts it.
func mountSquashfs(ctx context.Context, file *os.File, store *cache.Store) (dir string, release func(), err error) {
	squashfuse, err := findTool("squashfuse")
	if err != nil {
		return "", nil, err
	}
	device, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		return "", nil, err
	}
	device.Close()
	entry, err := store.Temp()
	if err != nil {
		return "", nil, err
	}
	// The image never changes, so the kernel may cache all of it.
	options := fmt.Sprintf("ro,uid=%d,gid=%d,kernel_cache,entry_timeout=86400,attr_timeout=86400,negative_timeout=86400",
		os.Geteuid(), os.Getegid())
	// The tasks need their files while they handle a signal that was sent to the whole job.
	const script = `trap '' HUP INT QUIT TERM USR1 USR2 ALRM; exec "$@"`
	serveCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	cmd := toolCommand(serveCtx, "/bin/sh", []string{"-c", script, "sh", squashfuse, "-f", "-o", options, inheritedFile, entry.Dir}, file)
	var output strings.Builder
	cmd.Stderr = &output
	result := startTool(cmd)
	exited := make(chan struct{})
	var runErr error
	go func() {
		defer close(exited)
		runErr = <-result
	}()
	release = func() {
		stop()
		<-exited
		_ = unix.Unmount(entry.Dir, unix.MNT_DETACH) // fails if nothing was mounted
		entry.Release()
	}
	if err := awaitMount(ctx, entry.Dir, exited); err != nil {
		release()
		return "", nil, fmt.Errorf("%w: %v: %s", err, runErr, strings.Join(strings.Fields(output.String()), " "))
	}
	return entry.Dir, release, nil
}

func awaitMount(ctx context.Context, dir string, exited <-chan struct{}) error {
	ctx, cancel := context.WithTimeout(ctx, mountTimeout)
	defer cancel()
	var parent unix.Stat_t
	if err := unix.Stat(filepath.Dir(dir), &parent); err != nil {
		return err
	}
	for {
		var stat unix.Stat_t
		if unix.Stat(dir, &stat) == nil && stat.Dev != parent.Dev {
			return nil
		}
		select {
		case <-exited:
			return errors.New("squashfuse failed")
		case <-ctx.Done():
			return fmt.Errorf("wait for squashfuse: %w", ctx.Err())
		case <-time.After(time.Millisecond):
		}
	}
}

// scanTool runs a command and calls visit for each line of its output, until visit returns an error.
func scanTool(cmd *exec.Cmd, visit func(line string) error) error {
	r, w := io.Pipe()
	cmd.Stdout = w
	cmd.Stderr = w
	done := make(chan error, 1)
	go func() {
		done <- runTool(cmd)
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

// checkUnpackedSize fails if the files of an image would not fit in maxBytes.
func checkUnpackedSize(ctx context.Context, unsquashfs string, file *os.File, maxBytes int64) error {
	space := &quota{limit: maxBytes}
	var message string
	err := scanTool(toolCommand(ctx, unsquashfs, []string{"-lls", inheritedFile}, file), func(line string) error {
		match := listingPattern.FindStringSubmatch(line)
		if match == nil {
			message = strings.TrimSpace(message[:min(len(message), 200)] + " " + line)
			return space.charge(inodeBytes)
		}
		size, err := strconv.ParseInt(match[1], 10, 64)
		if err != nil {
			return space.exceeded()
		}
		return space.charge(size + inodeBytes)
	})
	if err != nil && !errors.Is(err, errTooLarge) {
		return unsquashfsError(err, message)
	}
	return err
}

// harmlessPattern matches the complaints of unsquashfs about devices and owners, which are dropped anyway.
var harmlessPattern = regexp.MustCompile(`^\s*$|^create_inode: (could not|failed to) create (character|block) device|` +
	`failed to change uid and gids|^Parallel unsquashfs|^\d+ inodes|^created \d+`)

func unpackSquashfs(ctx context.Context, unsquashfs string, file *os.File, dir string) error {
	// The queues are in megabytes, and are charged to the job's memory.
	args := []string{"-no-progress", "-no-xattrs", "-processors", toolThreads(), "-da", "16", "-fr", "16", "-d", dir, inheritedFile}
	var message string
	err := scanTool(toolCommand(ctx, unsquashfs, args, file), func(line string) error {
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
