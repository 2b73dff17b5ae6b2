// Package atomicfile replaces files so that readers see either the old or the new contents.
package atomicfile

import (
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Write replaces the file at path with data and gives it exactly the permissions perm. It does not
// sync, so the change may not survive a power failure. A symbolic link at path is replaced, not
// followed.
func Write(path string, data []byte, perm fs.FileMode) error {
	return replace(path, uniqueTemp(path), perm, func(f *os.File) error {
		_, err := f.Write(data)
		return errors.Join(err, f.Chmod(perm))
	})
}

// Stream durably replaces the file at path with the output of write. Its permissions are perm minus
// the umask. If writing fails, the old file is left intact. The temporary file has an unpredictable
// name, so concurrent calls and directories shared with other users are safe.
func Stream(path string, perm fs.FileMode, write func(io.Writer) error) error {
	return replaceDurably(path, uniqueTemp(path), perm, write)
}

// StreamVerified is like Stream, but first reads the new file back, and leaves the old one intact unless verify accepts it.
func StreamVerified(path string, perm fs.FileMode, write func(io.Writer) error, verify func(*os.File) error) error {
	temp := uniqueTemp(path)
	return replaceDurably(path, temp, perm, func(w io.Writer) error {
		if err := write(w); err != nil {
			return err
		}
		f, err := os.Open(temp)
		if err != nil {
			return err
		}
		defer f.Close()
		return verify(f)
	})
}

// WriteDurably is like Stream for data that is already in memory.
func WriteDurably(path string, data []byte, perm fs.FileMode) error {
	return Stream(path, perm, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// Save durably replaces a daemon's private state file with data. Calls for one path must not
// overlap: they share the temporary file path+".new", so that crashes do not accumulate files.
func Save(path string, data []byte) error {
	temp := path + ".new"
	syscall.Unlink(temp) // left by a crash; if it remains, creating the file reports the error
	return replaceDurably(path, temp, 0o600, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

func uniqueTemp(path string) string {
	return filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+"."+rand.Text()+".new")
}

func replaceDurably(path, temp string, perm fs.FileMode, write func(io.Writer) error) error {
	err := replace(path, temp, perm, func(f *os.File) error {
		if err := write(f); err != nil {
			return err
		}
		return f.Sync()
	})
	if err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// replace creates temp, fills it and renames it to path. It removes temp on failure.
func replace(path, temp string, perm fs.FileMode, fill func(*os.File) error) error {
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, perm)
	if err != nil {
		return err
	}
	err = errors.Join(fill(f), f.Close())
	if err == nil {
		err = os.Rename(temp, path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp))
	}
	return nil
}
