package agent

import (
	"context"
	"net"
	"os"
	"strings"
	"time"

	"muster/internal/atomicfile"
	"muster/internal/network"
	"muster/internal/retry"
)

// addressSaveInterval is the average time between two checks of the saved addresses.
const addressSaveInterval = 10 * time.Minute

// loadAddresses tells hosts about the addresses in file, so that a daemon that starts while the name servers are down
// finds the controllers. Each line has a name and its IP addresses.
func loadAddresses(hosts *network.Network, file string) {
	text, _ := os.ReadFile(file) // it does not exist before the first start
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 1 {
			hosts.Remember(fields[0], fields[1:])
		}
	}
}

// saveAddresses keeps Config.AddressesFile up to date, until ctx is canceled.
func (a *Agent) saveAddresses(ctx context.Context) {
	for {
		text := a.listAddresses(ctx)
		saved, _ := os.ReadFile(a.config.AddressesFile) // a missing file is like an empty one
		if ctx.Err() == nil && text != string(saved) {
			if err := atomicfile.WriteDurably(a.config.AddressesFile, []byte(text), 0o644); err != nil {
				a.config.Log.Warn("failed to save the controllers' IP addresses; the next start needs a name server", "err", err)
			}
		}
		if !retry.Wait(ctx, addressSaveInterval) {
			return
		}
	}
}

// listAddresses returns the text of the file for those of the controllers' names that have addresses.
func (a *Agent) listAddresses(ctx context.Context) string {
	var text strings.Builder
	for address := range strings.SplitSeq(strings.Join(a.upstream.addresses(), ","), ",") {
		name, _, _ := net.SplitHostPort(address)
		resolved, err := a.upstream.transport.Network.Resolve(ctx, address)
		if err != nil || resolved[0] == address {
			continue
		}
		text.WriteString(name)
		for _, r := range resolved {
			ip, _, _ := net.SplitHostPort(r)
			text.WriteString(" " + ip)
		}
		text.WriteString("\n")
	}
	return text.String()
}
