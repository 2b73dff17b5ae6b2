package shepherd

import (
	"bufio"
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"muster/internal/wire"
)

// Any input yields a message or an error, and a message survives a round trip unchanged.
func FuzzReadFrame(f *testing.F) {
	key := Key{Job: 7, Attempt: 1, Step: 2, Task: 3}
	f.Add(wire.AppendFrame(nil, &Request{Launch: &Spec{Key: key, Path: "/bin/true", Args: []string{"true"}, Env: []byte("A=1\x00"), Groups: []uint32{1, 2},
		Limits: []Limit{{Name: "NOFILE", Resource: 7, Value: 1}}}}))
	f.Add(wire.AppendFrame(nil, &Request{Signal: &Signal{Key: key, Number: 9, Group: true}, Ack: []Key{key}, Release: []Key{key}}))
	f.Add(wire.AppendFrame(nil, &Event{Welcome: &Welcome{Instance: "x", Exits: []Exit{{Key: key, Status: 1}}, Failures: []Failure{{Key: key, Text: "no"}}}}))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		var req, again Request
		if readFrame(bufio.NewReader(bytes.NewReader(b)), &req) == nil {
			if err := readFrame(bufio.NewReader(bytes.NewReader(wire.AppendFrame(nil, &req))), &again); err != nil || !reflect.DeepEqual(req, again) {
				t.Errorf("%+v became %+v, %v", req, again, err)
			}
		}
		var e, same Event
		if readFrame(bufio.NewReader(bytes.NewReader(b)), &e) == nil {
			if err := readFrame(bufio.NewReader(bytes.NewReader(wire.AppendFrame(nil, &e))), &same); err != nil || !reflect.DeepEqual(e, same) {
				t.Errorf("%+v became %+v, %v", e, same, err)
			}
		}
	})
}

func TestListen_LongDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("d", 120))
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	l, err := Listen(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if _, err := os.Stat(filepath.Join(dir, socketName)); err != nil {
		t.Error(err)
	}
}
