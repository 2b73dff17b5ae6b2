package agent

import (
	"os"
	"slices"
	"strings"

	"muster/internal/atomicfile"
)

// KnownControllers returns the configured addresses and those of the other controllers that an agent
// has saved in file. A host thus finds the cluster even if all configured controllers are gone.
func KnownControllers(configured []string, file string) []string {
	return mergeControllers(configured, readControllers(file))
}

func readControllers(file string) []string {
	text, _ := os.ReadFile(file) // it does not exist before the first announcement
	return strings.Fields(string(text))
}

// mergeControllers returns configured, followed by the announced controllers that it lacks. An
// announced controller is a comma-separated list of addresses.
func mergeControllers(configured, announced []string) []string {
	merged := slices.Clone(configured)
	for _, target := range announced {
		isConfigured := func(addr string) bool { return addr == target || slices.Contains(strings.Split(target, ","), addr) }
		if !slices.ContainsFunc(configured, isConfigured) {
			merged = append(merged, target)
		}
	}
	return merged
}

// SetControllers replaces the addresses of the controllers, and saves them.
func (a *Agent) SetControllers(addrs []string) error {
	a.saveControllers(addrs)
	return a.upstream.setAddrs(addrs)
}

// discoverControllers adds announced controllers to the configured addresses, and saves them. The
// configured addresses remain, because a login host may be on a different network from the nodes.
func (a *Agent) discoverControllers(announced []string) {
	if len(announced) == 0 {
		return
	}
	a.saveControllers(announced)
	if err := a.upstream.setAddrs(mergeControllers(a.config.Controllers, announced)); err != nil {
		a.config.Log.Warn("failed to update controller addresses", "err", err)
	}
}

func (a *Agent) saveControllers(addrs []string) {
	file := a.config.ControllersFile
	if file == "" || slices.Equal(readControllers(file), addrs) {
		return
	}
	if err := atomicfile.WriteDurably(file, []byte(strings.Join(addrs, "\n")+"\n"), 0o644); err != nil {
		a.config.Log.Warn("failed to save controller addresses; after a restart, only --controllers is known", "err", err)
	}
}
