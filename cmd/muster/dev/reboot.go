package dev

import (
	"fmt"
	"os"
	"path/filepath"

	"muster/internal/shellword"
)

// rebootProgram is the name of a script in the cluster's directory that reboots a simulated node.
// A cluster file can use it as [programs] reboot.
const rebootProgram = "reboot-node"

// rebootScript waits for its own shell to exit, because cutting the power kills all descendants of
// the node's daemon.
const rebootScript = `#!/bin/sh
# Reboots the development node $SLURM_NODE_NAME. Use it as [programs] reboot.
(
	while kill -0 $$ 2>/dev/null; do sleep 0.01; done
	%[1]s dev kill --dir %[2]s "node/$SLURM_NODE_NAME" && %[1]s dev start --dir %[2]s "node/$SLURM_NODE_NAME"
) &
`

// writeRebootProgram creates the script named by rebootProgram.
func (c *Cluster) writeRebootProgram() error {
	script := fmt.Sprintf(rebootScript, shellword.Quote(filepath.Join(c.programs, "muster")), shellword.Quote(c.Dir))
	return os.WriteFile(c.path(rebootProgram), []byte(script), 0o755)
}
