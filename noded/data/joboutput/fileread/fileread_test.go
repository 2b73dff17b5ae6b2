package fileread

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestServe(t *testing.T) {
	dir := t.TempDir()
	err := errors.Join(
		os.WriteFile(filepath.Join(dir, "file"), []byte("0123456789"), 0o600),
		os.Chtimes(filepath.Join(dir, "file"), time.Time{}, time.UnixMilli(5000)),
		syscall.Mkfifo(filepath.Join(dir, "fifo"), 0o600),
		os.Symlink("/dev/zero", filepath.Join(dir, "device")),
	)
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name, file string
		offset     int64
		want       Response
	}{
		{"middle", "file", 2, Response{Offset: 2, Size: 10, ModifiedMS: 5000, Data: []byte("2345")}},
		{"tail", "file", -1, Response{Offset: 6, Size: 10, ModifiedMS: 5000, Data: []byte("6789")}},
		{"end", "file", 10, Response{Offset: 10, Size: 10, ModifiedMS: 5000, Data: []byte{}}},
		{"beyond the end", "file", 11, Response{Offset: 6, Size: 10, ModifiedMS: 5000, Data: []byte("6789")}},
		{"missing", "missing", 0, Response{Status: Missing}},
		{"FIFO", "fifo", 0, Response{Status: NotRegular}},
		{"link to a device", "device", 0, Response{Status: NotRegular}},
		{"directory", ".", 0, Response{Status: NotRegular}},
	} {
		t.Run(test.name, func(t *testing.T) {
			request, _ := json.Marshal(Request{Path: []byte(filepath.Join(dir, test.file)), Offset: test.offset, Limit: 4})
			var out bytes.Buffer
			var got Response
			if err := errors.Join(Serve(bytes.NewReader(request), &out), json.Unmarshal(out.Bytes(), &got)); err != nil {
				t.Fatal(err)
			}
			if !reflect.DeepEqual(got, test.want) {
				t.Errorf("got %+v, want %+v", got, test.want)
			}
		})
	}
}

func TestSearch(t *testing.T) {
	filler := strings.Repeat("x", searchBlock-len("an Error, an error\rbar\n")-2)
	text := "an Error, an error\rbar\n" + filler + "ERROR across blocks\n" + strings.Repeat("error\n", maxMatches)
	run := func(offset int64, deadline time.Time) Response {
		got, err := search(strings.NewReader(text), int64(len(text)), Request{Offset: offset, Search: []byte("eRRor")}, deadline)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range got.Matches {
			if !strings.HasPrefix(text[match.Offset:], string(match.Line)) {
				t.Errorf("%q is not at offset %d", match.Line, match.Offset)
			}
		}
		return got
	}
	later := time.Now().Add(time.Hour)
	first := run(0, later)
	if len(first.Matches) != maxMatches || string(first.Matches[0].Line) != "an Error, an error" || string(first.Matches[1].Line) != filler[:contextBytes]+"ERROR across blocks" {
		t.Errorf("got %d matches, beginning with %v", len(first.Matches), first.Matches[:2])
	}
	if rest := run(first.Offset, later); len(rest.Matches) != 2 || rest.Offset != rest.Size {
		t.Errorf("the rest has %d matches up to %d, want 2 up to the end", len(rest.Matches), rest.Offset)
	}
	if late := run(0, time.Time{}); len(late.Matches) != 2 || late.Offset == late.Size {
		t.Errorf("after the deadline: got %d matches up to %d, want those of one block", len(late.Matches), late.Offset)
	}
}
