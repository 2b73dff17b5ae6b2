package store

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"muster/job"
	"muster/state"
)

// Entries come back as they were, long ones with a fraction of their bytes in the log.
func TestEntriesComeBack(t *testing.T) {
	var c entryEncoder
	var d entryDecoder
	environment := bytes.Repeat([]byte("A=some text that other jobs have, too\x00"), 100)
	for _, jobs := range []int{1, 20, 0} {
		e := &state.Entry{Now: 5, Commands: []state.Envelope{state.NewEnvelope(&state.Tick{}, state.Actor{UID: 7}, state.RequestID{1})}}
		for i := range jobs {
			e.Blobs = append(e.Blobs, state.Blob{Hash: job.Hash{byte(i + 1)}, Data: append(fmt.Appendf(nil, "OWN=%d\x00", i), environment...)})
		}
		b := c.encode(e)
		if want := len(environment) / 2 * (jobs + 1); len(b) > max(want, packFrom) {
			t.Errorf("%d jobs take %d bytes, want at most %d", jobs, len(b), want)
		}
		c.encode(&state.Entry{Now: 6}) // the memory of the encoder is not that of the entry
		if got, err := d.decode(b); err != nil || !reflect.DeepEqual(got, e) {
			t.Errorf("%d jobs: %v, or another entry", jobs, err)
		}
	}
}

func TestDamagedEntriesAreRefused(t *testing.T) {
	for _, b := range [][]byte{nil, {packedEntry}, {packedEntry, 5, 1, 2}, {packedEntry, 0xff, 0xff, 0xff, 0xff, 0xff, 1}, {77}} {
		if e, err := new(entryDecoder).decode(b); err == nil {
			t.Errorf("%x is read as %+v", b, e)
		}
	}
}
