package ctld

import (
	"reflect"
	"strings"
	"testing"

	"muster/api"
	"muster/api/rpc"
	"muster/conf"
	"muster/ctld/store"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// Each limit on what is written must leave room in everything that carries it.
func TestSizeLimits_Agree(t *testing.T) {
	t.Parallel()
	const largestSubmit = conf.MaxBlobsMB<<20 + state.MaxRequestBytes
	for _, c := range []struct {
		written, carrier string
		size, limit      int
	}{
		{"submission", "frame", largestSubmit, api.MaxFrame},
		{"submission", "Raft command", largestSubmit, store.MaxUserCommandBytes},
		{"job's options and steps", "job record", state.MaxRequestBytes + state.MaxStepBytes, state.MaxJobBytes},
		{"job record", "message between controllers", state.MaxJobBytes, rpc.MaxControllerMessage},
		{"frame", "message to an agent", api.MaxFrame, rpc.MaxControllerMessage},
	} {
		if c.size >= c.limit {
			t.Errorf("the largest %s (%d bytes) does not fit in a %s (%d bytes)", c.written, c.size, c.carrier, c.limit)
		}
	}
}

func TestSendChunk_CutsLongResponse(t *testing.T) {
	t.Parallel()
	want := &api.SubmitReply{Jobs: []job.ID{1}, Cluster: "test"}
	for _, fill := range []string{"a", "b", "c"} {
		want.Messages = append(want.Messages, strings.Repeat(fill, api.MaxFrame*2/5))
	}
	var stream replyBuffer
	if err := sendChunk(&stream, wire.Encode(nil, want)); err != nil {
		t.Fatal(err)
	}
	got := &api.SubmitReply{}
	for _, r := range stream.replies {
		if err := wire.Decode(r.Chunk, got); err != nil || len(r.Chunk) >= api.MaxFrame {
			t.Fatalf("chunk of %d bytes, error %v", len(r.Chunk), err)
		}
	}
	if !reflect.DeepEqual(got, want) {
		t.Error("the chunks do not decode to the response")
	}
}
