package pb

// HasOtherStart reports whether a and b, which have the same job and attempt numbers, are known to come from different
// starts. Numbers are reused only after the controllers have lost changes.
func (a *Attempt) HasOtherStart(b *Attempt) bool {
	return a.GetAllocatedMs() != 0 && b.GetAllocatedMs() != 0 && a.AllocatedMs != b.AllocatedMs
}
