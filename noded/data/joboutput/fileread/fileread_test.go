package fileread

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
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

func TestServe_AnswersSeveralRequestsWithRawData(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte("01\n\xff456"), 0o600); err != nil {
		t.Fatal(err)
	}
	var in, out bytes.Buffer
	for _, offset := range []int64{0, 4} {
		json.NewEncoder(&in).Encode(Request{Path: []byte(path), Offset: offset, Limit: 4, WantsRawData: true})
	}
	if err := Serve(&in, &out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"01\n\xff", "456"} {
		line, _ := out.ReadBytes('\n')
		var response Response
		err := json.Unmarshal(line, &response)
		if got := string(out.Next(response.RawBytes)); err != nil || got != want || response.Data != nil {
			t.Errorf("got %q after %s, and error %v; want %q", got, line, err, want)
		}
	}
}
