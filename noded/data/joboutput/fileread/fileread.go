// Package fileread reads or searches a part of a file. It runs in a helper process with the identity of a user, so
// that root never resolves the user's path and a stalled file server blocks only the helper.
//
// The helper reads each JSON Request from its standard input, and answers it with a JSON Response on one line. During an
// upgrade the helper and noded may be of different releases; that of release 0.1 exits after one Response.
package fileread

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"
	"time"

	"muster/internal/sharedpath"
)

// Command is the muster-shepherd subcommand that runs Serve.
const Command = "read-file"

// MaxBytes bounds the data in a Response.
const MaxBytes = 1<<20 + 4<<10

// Request selects at most Limit bytes from Offset. If Offset is negative or beyond the end of the file,
// it selects the last Limit bytes.
type Request struct {
	Path   []byte // not a string, which JSON would force into UTF-8
	Offset int64
	Limit  int64
	// Search, if set, asks for the lines from Offset on that contain it as they are displayed, ignoring the case of ASCII letters.
	Search []byte
	// Stat, if set, asks for the status, the size and the last Limit bytes of each of these files instead.
	Stat [][]byte
	// WantsRawData asks for the bytes of Response.Data to follow the line of the Response.
	WantsRawData bool `json:",omitzero"`
}

// Status is the outcome of a Request.
type Status int

// Outcomes of a Request.
const (
	OK Status = iota
	Missing
	Denied
	NotRegular
)

// Response is the answer to a Request.
type Response struct {
	Status Status
	Offset int64 // of Data, or at which a search continues
	Size   int64 // of the file
	Data   []byte
	// RawBytes is the number of bytes that follow the line, and take the place of Data.
	RawBytes int `json:",omitzero"`
	// ModifiedMS is when the file was last modified, in Unix milliseconds.
	ModifiedMS int64

	Matches []Match
	Files   []Response // for Request.Stat
}

// ErrNotRegular means that a path names something other than a regular file.
var ErrNotRegular = errors.New("not a regular file")

// Serve answers requests until in ends.
func Serve(in io.Reader, out io.Writer) error {
	requests := json.NewDecoder(in)
	var buffer []byte
	for {
		var request Request
		if err := requests.Decode(&request); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		response, err := answer(request, buffer)
		if err != nil {
			return err
		}
		buffer = response.Data
		if err := writeResponse(out, response, request.WantsRawData); err != nil {
			return err
		}
	}
}

// answer carries out a request. The Data of the response may be stored in buffer.
func answer(request Request, buffer []byte) (response Response, err error) {
	if len(request.Stat) == 0 {
		return withStatus(read(request, buffer))
	}
	for _, path := range request.Stat {
		file, statErr := withStatus(read(Request{Path: path, Offset: -1, Limit: min(request.Limit, MaxBytes/int64(len(request.Stat)))}, nil))
		err = errors.Join(err, statErr)
		response.Files = append(response.Files, file)
	}
	return response, err
}

func writeResponse(out io.Writer, response Response, isRaw bool) error {
	var raw []byte
	if isRaw {
		raw, response.Data = response.Data, nil
		response.RawBytes = len(raw)
	}
	if err := json.NewEncoder(out).Encode(response); err != nil || len(raw) == 0 {
		return err
	}
	_, err := out.Write(raw)
	return err
}

// withStatus turns the errors that describe the file into a status.
func withStatus(response Response, err error) (Response, error) {
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR), errors.Is(err, syscall.ENAMETOOLONG), errors.Is(err, syscall.ESTALE):
		return Response{Status: Missing}, nil
	case errors.Is(err, fs.ErrPermission):
		return Response{Status: Denied}, nil
	case errors.Is(err, ErrNotRegular), errors.Is(err, syscall.ELOOP):
		return Response{Status: NotRegular}, nil
	}
	return response, err
}

// Open opens a regular file for reading, and returns it with its status.
func Open(path string) (*os.File, fs.FileInfo, error) {
	// Merely opening a FIFO or a device has effects, such as unblocking a writer.
	if err := checkRegular(os.Stat(path)); err != nil {
		return nil, nil, err
	}
	f, err := sharedpath.Open(path, syscall.O_NONBLOCK|syscall.O_NOCTTY)
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	if err := checkRegular(info, err); err != nil { // the path may have been replaced
		f.Close()
		return nil, nil, err
	}
	return f, info, nil
}

func read(request Request, buffer []byte) (Response, error) {
	f, info, err := Open(string(request.Path))
	if err != nil {
		return Response{}, err
	}
	defer f.Close()
	size := info.Size()
	if len(request.Search) > 0 {
		return search(f, size, request, time.Now().Add(searchTime))
	}
	limit := min(max(request.Limit, 0), MaxBytes)
	offset := request.Offset
	if offset < 0 || offset > size {
		offset = max(size-limit, 0)
	}
	length := int(min(limit, size-offset))
	if buffer == nil || cap(buffer) < length {
		buffer = make([]byte, length)
	}
	n, err := f.ReadAt(buffer[:length], offset)
	if err == io.EOF { // the file has shrunk
		err = nil
	}
	return Response{Offset: offset, Size: size, Data: buffer[:n], ModifiedMS: info.ModTime().UnixMilli()}, err
}

func checkRegular(info fs.FileInfo, err error) error {
	if err == nil && !info.Mode().IsRegular() {
		return ErrNotRegular
	}
	return err
}
