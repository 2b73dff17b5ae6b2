// Package remote defines how muster ssh and muster port-forward reach a job. They run Program as a step, write a
// Setup to its standard input, and then speak SSH over its standard input and output. The step has authenticated the
// user, so SSH does not.
package remote

import (
	"bufio"
	"crypto/ed25519"
	"encoding/json"
	"fmt"
)

// The command line of the step. Nodes replace Program with the path of their SSH server, on the host or in the step's
// container.
const (
	Program = "muster-ssh"
	Command = "serve-ssh"
)

// Setup is the first line of the step's input, in JSON. It stays out of the step's arguments and environment, which
// other programs can read.
type Setup struct {
	HostKey ed25519.PrivateKey
	JobName string // for SLURM_JOB_NAME, which srun sets to the name of the step
}

// Line returns the encoding of s.
func (s *Setup) Line() []byte {
	line, _ := json.Marshal(s) // these types always have an encoding
	return append(line, '\n')
}

// ReadSetup reads the result of Setup.Line.
func ReadSetup(r *bufio.Reader) (*Setup, error) {
	s := new(Setup)
	line, err := r.ReadSlice('\n')
	if err == nil {
		err = json.Unmarshal(line, s)
	}
	if err == nil && len(s.HostKey) != ed25519.PrivateKeySize {
		err = fmt.Errorf("the host key has %d bytes, want %d", len(s.HostKey), ed25519.PrivateKeySize)
	}
	if err != nil {
		return nil, fmt.Errorf("read the settings of muster ssh: %w", err)
	}
	return s, nil
}

// TCPTarget holds the parameters of a "direct-tcpip" channel (RFC 4254, section 7.2).
type TCPTarget struct {
	Host       string
	Port       uint32
	Origin     string
	OriginPort uint32
}

// EndpointRequest is the global request (RFC 4254, section 4) whose reply is an Endpoint. It fails if the job has none on the node.
const EndpointRequest = "endpoint@muster"

// Endpoint holds the values of job.PortVariable, job.SocketVariable and job.SecretVariable.
type Endpoint struct {
	Port, Socket, Secret string
}
