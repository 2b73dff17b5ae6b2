package conf

import (
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// Endpoints returns the daemon's host:port addresses in order of preference.
func (d Daemon) Endpoints() []string {
	var out []string
	for _, host := range d.Addresses {
		out = append(out, net.JoinHostPort(host, strconv.Itoa(int(d.Port))))
	}
	return out
}

// checkHosts reports the first of hosts that is neither a host name nor an IP address.
func (b *builder) checkHosts(path, key string, hosts ...string) {
	const digits = "0123456789."
	const nameChars = digits + "-_abcdefghijklmnopqrstuvwxyz"
	for _, host := range hosts {
		_, err := netip.ParseAddr(host)
		isName := strings.Trim(strings.ToLower(host), nameChars) == "" && strings.Trim(host, digits) != ""
		if err != nil && !isName {
			b.fail(path+"."+key, "%s: %s: want a host name or an IP address without port and brackets, such as c1, 10.0.0.1 or fd00::1", key, describe(host))
			return
		}
	}
}

// checkBind validates a listen address. An empty address means all interfaces.
func (b *builder) checkBind(path, bind string) {
	if bind != "" {
		b.checkHosts(path, "bind", bind)
	}
}
