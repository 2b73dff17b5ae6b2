package conf

import (
	"cmp"
	"fmt"
	"net/netip"

	"muster/conf/settings"
)

// fallbackHTTPPort replaces the default http_port of a controller that uses 6820 as its port, as
// Slurm sites with a range in SlurmctldPort often do.
const fallbackHTTPPort = 6822

// addHTTPEndpoint adds the HTTP endpoint of the controller at path, unless it is disabled.
func (b *builder) addHTTPEndpoint(path string, c *controllerTable) {
	if c.HTTPBind != "" {
		b.checkHosts(path, "http_bind", c.HTTPBind)
	}
	if c.HTTPPort == 0 {
		return
	}
	if c.HTTPPort == portAt(c.Port, 0) {
		if _, explicit := b.lines[path+".http_port"]; explicit {
			b.fail(path+".http_port", "http_port: %d is also the controller's port; choose another, or 0 to disable HTTP", c.HTTPPort)
		}
		c.HTTPPort = fallbackHTTPPort
	}
	http := &b.file.Cluster.HTTP
	http.Endpoints = append(http.Endpoints, settings.HTTPEndpoint{Controller: c.Name, Bind: cmp.Or(c.HTTPBind, c.Bind), Port: c.HTTPPort})
}

// parseNetwork returns a network or a single IP address in CIDR notation.
func parseNetwork(text string) (string, error) {
	if addr, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(addr, addr.BitLen()).String(), nil
	}
	network, err := netip.ParsePrefix(text)
	if err != nil {
		return "", fmt.Errorf("%q is not a network; want one such as 10.1.0.0/24, or an IP address", text)
	}
	return network.String(), nil
}
