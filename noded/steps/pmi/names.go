package pmi

// serviceKey returns the key that holds the port of a published service name; unpublishing sets
// the value to "". The leading NUL cannot collide with a key from a C program.
func serviceKey(name string) string { return "\x00port " + name }

// publish announces the port of a service name, or withdraws it if port is "". The returned
// channel is closed once the change has taken effect. It returns false if the name or port is too
// long.
func (p *process) publish(name, port string) (<-chan struct{}, bool) {
	if name == "" || !p.chargeQuota(Pair{name, port}) {
		return nil, false
	}
	return p.server.broadcast(Pair{serviceKey(name), port}), true
}

// lookupPort returns the port published for name, as known on this node, or "".
func (s *Server) lookupPort(name string) string {
	if port := s.get(serviceKey(name)); port != nil {
		return *port
	}
	return ""
}
