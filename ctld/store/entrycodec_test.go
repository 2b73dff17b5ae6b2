package store

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"muster/job"
	"muster/state"
)

// Entries round-trip, and large ones are compressed.
func TestEntryCodec_RoundTrip(t *testing.T) {
	var c entryEncoder
	var d entryDecoder
	environment := bytes.Repeat([]byte("A=some text that other jobs have, too\x00"), 100)
	for _, jobs := range []int{1, 20, 0} {
		e := &state.Entry{Now: 5, Commands: []state.Envelope{state.NewEnvelope(&state.Tick{}, state.Actor{UID: 7}, state.RequestID{1})}}
		for i := range jobs {
			e.Blobs = append(e.Blobs, state.Blob{Hash: job.Hash{byte(i + 1)}, Data: append(fmt.Appendf(nil, "OWN=%d\x00", i), environment...)})
		}
		b := c.encode(e)
		if want := len(environment) / 2 * (jobs + 1); len(b) > max(want, minCompressBytes) {
			t.Errorf("%d jobs take %d bytes, want at most %d", jobs, len(b), want)
		}
		c.encode(&state.Entry{Now: 6}) // reusing the encoder must not corrupt b
		if got, err := d.decode(b); err != nil || !reflect.DeepEqual(got, e) {
			t.Errorf("%d jobs: decoded entry differs, err %v", jobs, err)
		}
	}
}

func TestEntryCodec_RejectsCorruptEntries(t *testing.T) {
	for _, b := range [][]byte{nil, {compressedEntryMarker}, {compressedEntryMarker, 5, 1, 2}, {compressedEntryMarker, 0xff, 0xff, 0xff, 0xff, 0xff, 1}, {77}} {
		if e, err := new(entryDecoder).decode(b); err == nil {
			t.Errorf("%x decoded as %+v, want an error", b, e)
		}
	}
}
