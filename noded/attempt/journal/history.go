package journal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"muster/api/pb"
)

const historyFile = "history"

// historyFormat has a fixed length, so that the file is overwritten in place and within one sector.
const historyFormat = "term %20d index %20d entry %20d\n"

// LoadHistory returns what SaveHistory has stored in a data directory, or nil if it has stored nothing.
func LoadHistory(dir string) (*pb.History, error) {
	name := filepath.Join(dir, historyFile)
	text, err := os.ReadFile(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	h := new(pb.History)
	if _, err := fmt.Sscanf(string(text), historyFormat, &h.Term, &h.Index, &h.EntryMs); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return h, nil
}

// SaveHistory durably stores h, which may be nil, in a data directory.
func SaveHistory(dir string, h *pb.History) error {
	f, err := os.OpenFile(filepath.Join(dir, historyFile), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := fmt.Fprintf(f, historyFormat, h.GetTerm(), h.GetIndex(), h.GetEntryMs()); err != nil {
		return err
	}
	if err := unix.Fdatasync(int(f.Fd())); err != nil {
		return &os.PathError{Op: "sync", Path: f.Name(), Err: err}
	}
	return nil
}
