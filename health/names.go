package health

// String returns the severity's name in cluster.toml.
func (s Severity) String() string {
	return enumName(s, "info", "application", "degraded", "broken")
}

// String returns the action's name in cluster.toml.
func (a Action) String() string { return enumName(a, "record", "drain", "repair", "fail") }

// String returns the owner's name in `muster health`.
func (o Owner) String() string { return enumName(o, "probe", "event", "test") }

// String returns the reason's name, or "" if the action is not withheld.
func (w Withheld) String() string { return enumName(w, "dry-run", "breaker", "override") }

// String returns the kind's name in `muster health` and `muster events`.
func (k TransitionKind) String() string {
	return enumName(k, "raised", "cleared", "breaker-opened", "breaker-closed",
		"repair-started", "repair-failed", "test-passed", "test-failed", "updated",
		"test-inconclusive", "test-skipped", "repair-completed", "repair-exhausted", "straggler", "test-requested")
}

// enumName returns the name of a value that counts from 1, or "" if it is out of range.
func enumName[T ~uint8](value T, names ...string) string {
	if value == 0 || int(value) > len(names) {
		return ""
	}
	return names[value-1]
}
