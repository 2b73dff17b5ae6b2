package joboutput

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"muster/api/pb"
	"muster/internal/nss"
	"muster/test/framework/nsstest"
)

func TestRead_RefusesRoot(t *testing.T) {
	reader := NewReader(fakeHelper(t, "echo {}"), newNames(t))
	if chunk, err := reader.Read(t.Context(), &pb.OutputRequest{Uid: 0}); err == nil {
		t.Errorf("got %v, want an error", chunk)
	}
}

func TestRead_RefusesAUIDThatIsAnotherUsersHere(t *testing.T) {
	reader := NewReader(fakeHelper(t, "echo {}"), newNames(t))
	chunk, err := reader.Read(t.Context(), &pb.OutputRequest{Uid: uint32(cmp.Or(os.Geteuid(), 1000)), User: "erin"})
	if !errors.Is(err, nss.ErrUnknown) {
		t.Errorf("got %v, %v; want an unknown user", chunk, err)
	}
}

func TestRead_Bounds(t *testing.T) {
	request := &pb.OutputRequest{Uid: uint32(cmp.Or(os.Geteuid(), 1000)), User: "alice"}
	for _, test := range []struct {
		name    string
		helper  string
		timeout time.Duration
		others  []uint32 // the users of the helpers that are stuck
		want    pb.OutputChunk_Status
	}{
		{"another user is stuck", "echo {}", time.Minute, make([]uint32, maxHelpersPerUser), pb.OutputChunk_STATUS_OK},
		{"the user is stuck", "echo {}", time.Minute, []uint32{request.Uid, request.Uid, request.Uid, request.Uid}, pb.OutputChunk_STATUS_BUSY},
		{"timeout", "sleep 600", 10 * time.Millisecond, nil, pb.OutputChunk_STATUS_BUSY},
	} {
		t.Run(test.name, func(t *testing.T) {
			reader := NewReader(fakeHelper(t, test.helper), newNames(t))
			reader.timeout = test.timeout
			for _, uid := range test.others {
				reader.acquire(uid)
			}
			if chunk, err := reader.Read(t.Context(), request); err != nil || chunk.Status != test.want {
				t.Errorf("got %v, %v; want %v", chunk, err, test.want)
			}
		})
	}
}

func fakeHelper(t *testing.T, script string) string {
	path := filepath.Join(t.TempDir(), "helper")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+script), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

// newNames returns a name service that knows alice: the user of this process or, for root, UID 1000.
func newNames(t *testing.T) *nss.Resolver {
	directory := new(nsstest.Directory)
	directory.SetUser(uint32(cmp.Or(os.Geteuid(), 1000)), "alice")
	names := nss.NewResolver(directory, time.Now)
	t.Cleanup(names.Close)
	return names
}
