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

func TestRead_OneHelperReadsConsecutiveParts(t *testing.T) {
	starts := filepath.Join(t.TempDir(), "starts")
	const answer = `read request && printf '{"Offset":%d,"Size":6,"RawBytes":2}\n%s' `
	for name, test := range map[string]struct {
		script     string
		want       string
		wantStarts int
	}{
		"a current helper":        {answer + "0 ab\n" + answer + "2 cd\n" + answer + "4 ef\nread request", "abcdef", 1},
		"a helper that is killed": {answer + "0 ab", "ababab", 3},
		"a helper of release 0.1": {`read request && echo '{"Size":6,"Data":"YWI="}'`, "ababab", 3},
	} {
		os.Remove(starts)
		reader := NewReader(fakeHelper(t, "printf x >>"+starts+"\n"+test.script), newNames(t))
		reader.idleTimeout = time.Minute
		reader.timeout = time.Minute
		var got []byte
		for range 3 {
			chunk, err := reader.Read(t.Context(), &pb.OutputRequest{Uid: uint32(cmp.Or(os.Geteuid(), 1000)), User: "alice", Limit: 2})
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			got = append(got, chunk.Data...)
		}
		marks, _ := os.ReadFile(starts)
		if string(got) != test.want || len(marks) != test.wantStarts {
			t.Errorf("%s: read %q with %d helpers, want %q with %d", name, got, len(marks), test.want, test.wantStarts)
		}
	}
}

func TestReader_AnIdleHelperServesOnlyItsIdentityAndExits(t *testing.T) {
	reader := NewReader("", newNames(t))
	h, err := startHelper([]string{fakeHelper(t, "read request"), "alice"})
	if err != nil {
		t.Fatal(err)
	}
	reader.idleTimeout = time.Minute
	reader.keep(h)
	if reader.takeIdle([]string{h.args[0], "bob"}) != nil || reader.takeIdle(h.args) != h || reader.takeIdle(h.args) != nil {
		t.Error("the helper was not taken exactly once, by its own identity")
	}
	reader.idleTimeout = time.Millisecond
	reader.keep(h)
	select {
	case <-h.exited:
	case <-time.After(time.Minute):
		t.Error("the idle helper is still running")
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
