//go:build full

package week

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/checkout"
)

// guideBlock returns the first code block in a language of the guide to multi-node training.
func guideBlock(t *testing.T, language string) string {
	t.Helper()
	guide, err := os.ReadFile(filepath.Join(checkout.Root(t), "docs/user/multi-node-training.md"))
	_, rest, isFound := strings.Cut(string(guide), "```"+language+"\n")
	if err != nil || !isFound {
		t.Fatalf("the guide has no %s block: %v", language, err)
	}
	block, _, _ := strings.Cut(rest, "```")
	return block
}

func (w *week) trainOnTwoNodes(t *testing.T) {
	w.writeFile(t, "carol", "ddp.sh", guideBlock(t, "bash"))
	w.writeFile(t, "carol", "allreduce.py", guideBlock(t, "python"))
	// The environment's own command names the interpreter by the path at which it was installed.
	w.writeFile(t, "carol", "env/torchrun", "#!/bin/sh\nexec "+pyTorchPrefix+`/bin/python -m torch.distributed.run "$@"`+"\n")
	out := w.gpu2.MustRun(t, "carol", "PATH=~/env:$PATH sbatch --wait ddp.sh || { cat ddp.out; exit 1; }; tail -n 1 ddp.out")
	wantText(t, out, "4 processes took part")
	for _, server := range w.lab.Servers {
		wantText(t, server.MustRun(t, "carol", "cat /etc/hosts"), "127.0.1.1 "+server.Name)
	}
}
