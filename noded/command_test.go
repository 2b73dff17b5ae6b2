package noded

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"muster/api/pb"
)

// command sends cmd to the node and returns its result.
func (s *testNode) command(cmd *pb.NodeCommand) *pb.NodeCommandResult {
	s.t.Helper()
	s.mu.Lock()
	s.results = nil
	s.mu.Unlock()
	cmd.Id = 1
	s.send(&pb.ToNode{Command: cmd})
	var result *pb.NodeCommandResult
	s.waitFor("the result of a command", func() bool {
		if len(s.results) > 0 {
			result = s.results[0]
		}
		return result != nil
	})
	return result
}

func TestCommand_UnknownIsError(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	if result := s.command(&pb.NodeCommand{Command: &pb.NodeCommand_Ping{}}); result.Error != "" {
		t.Errorf("ping failed: %s", result.Error)
	}
	future := new(pb.NodeCommand)
	future.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 1000, protowire.VarintType), 1))
	if result := s.command(future); !strings.Contains(result.Error, "the command is unknown to Muster") {
		t.Errorf("a command of a later version returned %v, want an error", result)
	}
}
