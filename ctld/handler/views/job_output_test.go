package views

import (
	"context"
	"testing"

	"muster/api/pb"
	"muster/api/viewrpc"
)

// largeFileCore is a controller whose nodes have a file of zeros.
type largeFileCore struct {
	*jobPageCore
	size  int64
	reads int
}

func (c *largeFileCore) SendCommand(_ context.Context, _ string, cmd *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	c.reads++
	request := cmd.GetReadOutput()
	chunk := &pb.OutputChunk{Offset: request.Offset, Size: c.size, Data: make([]byte, min(int64(request.Limit), c.size-request.Offset))}
	return &pb.NodeCommandResult{Result: &pb.NodeCommandResult_Output{Output: chunk}}, nil
}

func TestStreamJobOutput_ReadsNoFasterThanTheClient(t *testing.T) {
	for size, want := range map[int64]int{0: 1, 3 * streamedPartBytes: 3, 1 << 40: maxStreamedParts} {
		c := &largeFileCore{jobPageCore: newJobPageCore(t), size: size}
		id, err := c.Submit(t, 1000, nil)
		if err != nil {
			t.Fatal(err)
		}
		c.StartOn(t, id, "n1")
		sent := 0
		r := jobPageRequest(1000)
		r.Send = func([]byte) error {
			if sent++; c.reads != sent {
				t.Errorf("%d parts were read before part %d was sent", c.reads, sent)
			}
			return nil
		}
		file := viewrpc.JobOutputFileQuery{JobQuery: viewrpc.JobQuery{ID: id.String()}, File: "stdout"}
		err = streamJobOutput(t.Context(), c, r, &viewrpc.JobOutputQuery{JobOutputFileQuery: file, Limit: viewrpc.MaxJobOutputBytes, Raw: true})
		if err != nil || sent != want {
			t.Errorf("a file of %d bytes: got %d parts and error %v, want %d", size, sent, err, want)
		}
	}
}
