package journal

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/proto"

	"muster/api/pb"
	"muster/internal/wire"
)

// A valid journal followed by arbitrary bytes is either rejected or yields all its valid reports.
func FuzzJournal(f *testing.F) {
	name := filepath.Join(f.TempDir(), "journal")
	j, err := openLog(name, "0123456789abcdef")
	if err != nil {
		f.Fatal(err)
	}
	if err := j.append([]entry{{1, []byte("one")}, {2, []byte("two")}}); err != nil {
		f.Fatal(err)
	}
	good, err := os.ReadFile(name)
	if err != nil {
		f.Fatal(err)
	}
	good = good[:j.size]
	more := j.encodeBatch(func(b []byte) []byte { return appendEntry(b, entry{3, []byte("three")}) })
	f.Add(more)
	f.Add(more[:len(more)-1])
	f.Add(append([]byte("x"), more...))
	f.Add(append(bytes.Clone(more), good...))
	f.Fuzz(func(t *testing.T, tail []byte) {
		k := &logFile{next: 1, live: map[uint64][]byte{}}
		if err := k.load(append(bytes.Clone(good), tail...)); err == nil && (string(k.live[1]) != "one" || string(k.live[2]) != "two") {
			// Only a batch with a valid checksum may delete a report.
			if entries, _ := k.parseBatch(tail); entries == nil {
				t.Errorf("reports are lost: %v", k.live)
			}
		}
		(&logFile{next: 1, live: map[uint64][]byte{}}).load(tail) // must not panic or hang on any input
	})
}

// Any input is either rejected or survives a round trip.
func FuzzDecodeEntry(f *testing.F) {
	launch, err := proto.Marshal(&pb.Launch{Attempt: &pb.Attempt{Job: 1}, User: "alice"})
	if err != nil {
		f.Fatal(err)
	}
	b := wire.Encode(nil, &launchEntry{Record: &Record{Index: 5, Instance: "i", TrackerID: "b"}, Launch: launch})
	f.Add(b)
	f.Add(b[:4])
	f.Fuzz(func(t *testing.T, b []byte) {
		e, err := decodeEntry(b)
		if err != nil {
			return
		}
		frame := appendFrame(nil, wire.Encode(nil, e))
		payload, _, ok := cutFrame(frame)
		if again, err := decodeEntry(payload); !ok || err != nil || !bytes.Equal(appendFrame(nil, wire.Encode(nil, again)), frame) {
			t.Errorf("%+v became %+v, %v", e, again, err)
		}
	})
}
