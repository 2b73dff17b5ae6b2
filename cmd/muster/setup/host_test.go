package setup

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"muster/conf"
)

func TestWriteMarker_DoesNotFollowSymlink(t *testing.T) {
	h := &Host{Layout: DirLayout(t.TempDir()), Out: io.Discard}
	victim := filepath.Join(t.TempDir(), "victim")
	data := h.Layout.ControllerData
	err := errors.Join(
		os.WriteFile(victim, []byte("intact"), 0o600),
		os.Mkdir(data, 0o700),
		os.Symlink(victim, filepath.Join(data, conf.BootstrapMarker)))
	if err != nil {
		t.Fatal(err)
	}
	if err := writeMarker(filepath.Join(data, conf.BootstrapMarker), nil); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(victim); string(text) != "intact" {
		t.Errorf("the target of the link contains %q (error: %v)", text, err)
	}
}

func TestWriteFlags_RejectsLineBreaks(t *testing.T) {
	h := &Host{Layout: DirLayout(t.TempDir())}
	_, err := h.writeFlags(Daemon{Unit: LoginUnit, Flags: []string{"--controllers", "c1\nLD_PRELOAD=/tmp/x\n"}})
	if err == nil {
		t.Error("a flag with line breaks was accepted")
	}
	if _, err := os.Stat(h.Layout.Environment); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the environment file was written (error: %v)", err)
	}
}
