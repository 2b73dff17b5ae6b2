package codesnap

import (
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

var (
	errTooLarge = errors.New("the file is too large")
	errNotFile  = errors.New("not a regular file")
	errChanging = errors.New("it keeps changing")
)

func describe(path string, info fs.FileInfo) File {
	return File{Path: path, Mode: info.Mode() & (fs.ModePerm | fs.ModeSymlink), Size: info.Size(), ModTime: info.ModTime().UnixNano(), changed: changeTime(info)}
}

func lstat(name, path string) (File, error) {
	info, err := os.Lstat(name)
	if err != nil {
		return File{}, err
	}
	if !info.Mode().IsRegular() && info.Mode()&fs.ModeSymlink == 0 {
		return File{}, errNotFile
	}
	return describe(path, info), nil
}

func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// read returns one version of a file with its content. It tries again if the file changes meanwhile.
func read(root, path string, limit int64) (File, []byte, error) {
	for range 3 {
		f, data, err := readOnce(filepath.Join(root, filepath.FromSlash(path)), path, limit)
		if !errors.Is(err, errChanging) {
			f.Size = int64(len(data))
			f.Hash = sha256.Sum256(data)
			return f, data, err
		}
	}
	return File{}, nil, errChanging
}

func readOnce(name, path string, limit int64) (File, []byte, error) {
	info, err := os.Lstat(name)
	switch {
	case err != nil:
		return File{}, nil, err
	case info.Mode()&fs.ModeSymlink != 0:
		target, err := os.Readlink(name)
		return describe(path, info), []byte(target), err
	case !info.Mode().IsRegular():
		return File{}, nil, errNotFile
	}
	file, err := os.Open(name)
	if err != nil {
		return File{}, nil, err
	}
	defer file.Close()
	if info, err = file.Stat(); err != nil { // on NFS, only an open file has current attributes
		return File{}, nil, err
	}
	if info.Size() > limit {
		return File{}, nil, errTooLarge
	}
	data := make([]byte, info.Size())
	_, err = io.ReadFull(file, data)
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		err = errChanging
	}
	if err != nil {
		return File{}, nil, err
	}
	after, err := file.Stat()
	if err == nil && describe(path, after) != describe(path, info) {
		err = errChanging
	}
	return describe(path, info), data, err
}

// IsCurrent reports whether the real file below root has the content of f. A missing file does not.
func (f *File) IsCurrent(root string) (bool, error) {
	now, _, err := read(root, f.Path, f.Size)
	if isAbsent(err) || errors.Is(err, errTooLarge) || errors.Is(err, errNotFile) || errors.Is(err, errChanging) {
		return false, nil
	}
	return err == nil && now.Hash == f.Hash && now.IsLink() == f.IsLink(), err
}
