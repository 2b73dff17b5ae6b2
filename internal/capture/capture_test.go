package capture

import (
	"os/exec"
	"testing"
)

func TestHeadAndTail(t *testing.T) {
	head := Head{Max: 4}
	tail := Tail{Max: 7}
	cmd := exec.Command("sh", "-c", "seq 100000; seq 100000 >&2")
	cmd.Stdout = &head
	cmd.Stderr = &tail
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	if string(head.Bytes) != "1\n2\n" || !head.Truncated || string(tail.Bytes) != "100000\n" {
		t.Errorf("head %.20q (cut: %t), tail %.20q", head.Bytes, head.Truncated, tail.Bytes)
	}
}
