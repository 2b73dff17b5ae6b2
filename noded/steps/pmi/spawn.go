package pmi

import (
	"fmt"
	"strconv"
	"strings"
)

// Keys of the pairs that describe a spawn request (MPI_Comm_spawn).
const (
	SpawnCount  = "count"  // number of processes
	SpawnArg    = "arg"    // the executable, then each argument
	SpawnPreput = "known " // key prefix: initial pairs for the new processes
	SpawnInfo   = "info "  // key prefix: MPI_Info launch options
)

// SpawnPrefix is the name prefix of a broadcast fence that carries a spawn request. The outcome is
// stored on all nodes under SpawnResultKey.
const SpawnPrefix = "spawn "

// SpawnResultKey returns the key that holds the outcome of a spawn fence: an error text, or "" on
// success. The leading NUL cannot collide with a key from a C program.
func SpawnResultKey(fence string) string { return "\x00" + fence }

// spawn handles a PMI 1.1 spawn command.
func (p *process) spawn(f map[string]string) (response string, err error) {
	const refused = "cmd=spawn_result rc=-1 errcodes=-1"
	if f["totspawns"] != "1" {
		p.server.warn("MPI_Comm_spawn_multiple is not supported: spawn the programs one at a time")
		return refused, nil
	}
	pairs := []Pair{{SpawnCount, f["nprocs"]}, {SpawnArg, f["execname"]}}
	for i := range parseCount(f["argcnt"]) {
		pairs = append(pairs, Pair{SpawnArg, f[fmt.Sprint("arg", i+1)]})
	}
	for i := range parseCount(f["preput_num"]) {
		pairs = append(pairs, Pair{SpawnPreput + f[fmt.Sprint("preput_key_", i)], f[fmt.Sprint("preput_val_", i)]})
	}
	for i := range parseCount(f["info_num"]) {
		pairs = append(pairs, Pair{SpawnInfo + f[fmt.Sprint("info_key_", i)], f[fmt.Sprint("info_val_", i)]})
	}
	name, ready := p.server.broadcastNamed(SpawnPrefix, pairs)
	if err := p.await(ready); err != nil {
		return "", err
	}
	if reason := p.server.get(SpawnResultKey(name)); reason != nil && *reason != "" {
		p.server.warn("MPI_Comm_spawn: " + *reason)
		return refused, nil
	}
	return "cmd=spawn_result rc=0", nil
}

// maxSpawnArgs bounds the number of arguments, initial pairs and options of a spawn request.
const maxSpawnArgs = 1 << 14

func parseCount(text string) int {
	n, err := strconv.Atoi(strings.TrimSpace(text))
	if err != nil || n < 0 {
		return 0
	}
	return min(n, maxSpawnArgs)
}
