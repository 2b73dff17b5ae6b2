package sandbox

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"muster/noded/container"
	"muster/noded/container/image"
)

// saveResultFile holds the error of --container-save, or nothing if it succeeded. A restarted noded may
// call Stop again after the monitor has exited.
const saveResultFile = "save-result"

// saveProgressFile holds the lines that report the progress of --container-save. Stop looks for new ones every progressPollInterval.
const (
	saveProgressFile     = "save-progress"
	progressPollInterval = 500 * time.Millisecond
)

func shouldSave(spec *container.Spec) bool { return spec.Options.Save != "" && spec.FirstNode }

// Stop makes the monitor of the container in dir perform --container-save and exit, and waits for that.
// It passes the progress of a slow save to notify, and can be called repeatedly.
func Stop(dir string, spec *container.Spec, notify func(line string)) error {
	shown := 0
	showProgress := func() {
		text, _ := os.ReadFile(filepath.Join(dir, saveProgressFile)) // a quick save has none
		for line := range strings.Lines(string(text[min(shown, len(text)):])) {
			if complete, ok := strings.CutSuffix(line, "\n"); ok {
				notify(complete)
				shown += len(line)
			}
		}
	}
	stopMonitor(dir, showProgress)
	showProgress()
	if !shouldSave(spec) {
		return nil
	}
	failure, err := os.ReadFile(filepath.Join(dir, saveResultFile))
	switch {
	case err != nil:
		return fmt.Errorf("--container-save=%s: the container was killed before it could be saved", spec.Options.Save)
	case len(failure) > 0:
		return fmt.Errorf("--container-save: %s", failure)
	}
	return nil
}

// stopMonitor returns when the monitor has exited or cannot be reached. In the latter case, it is killed
// with the step's other processes. It calls meanwhile at intervals until the monitor answers.
func stopMonitor(dir string, meanwhile func()) {
	conn, err := dial(filepath.Join(dir, socketName))
	if err != nil {
		return
	}
	defer conn.Close()
	if _, err := conn.Write([]byte{byte(requestStop)}); err != nil {
		return
	}
	var pid int
	answered := make(chan error, 1)
	go func() { answered <- json.NewDecoder(conn).Decode(&pid) }()
	if err := await(answered, meanwhile); err != nil {
		return
	}
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return
	}
	defer unix.Close(process)
	exited := []unix.PollFd{{Fd: int32(process), Events: unix.POLLIN}}
	for {
		if _, err := unix.Poll(exited, -1); err != unix.EINTR {
			return
		}
	}
}

func await(result <-chan error, meanwhile func()) error {
	for {
		select {
		case err := <-result:
			return err
		case <-time.After(progressPollInterval):
			meanwhile()
		}
	}
}

func (m *monitor) handleStop(ctx context.Context, conn *net.UnixConn) {
	m.stopping.Do(func() {
		failure := ""
		if err := m.save(ctx); err != nil {
			failure = err.Error()
		}
		os.WriteFile(filepath.Join(m.dir, saveResultFile), []byte(failure), 0o600) // Stop reports a missing file
	})
	json.NewEncoder(conn).Encode(os.Getpid())
	m.exit()
}

// save performs --container-save. There is nothing to save if the tasks never ran, and they have then
// failed already.
func (m *monitor) save(ctx context.Context) error {
	select {
	case <-m.ready:
	default:
		return nil
	}
	if m.err != nil || !shouldSave(m.spec) {
		return nil
	}
	var lines []byte
	return m.root.save(ctx, m.spec.Options.Save, image.Options{Notify: func(line string) {
		lines = append(lines, line+"\n"...)
		os.WriteFile(filepath.Join(m.dir, saveProgressFile), lines, 0o600) // the save matters more than its progress
	}})
}
