// Package setof converts slices to sets for fast membership tests.
package setof

// List returns the set of the elements of list.
func List[T comparable](list []T) map[T]bool {
	set := make(map[T]bool, len(list))
	for _, x := range list {
		set[x] = true
	}
	return set
}

// EmptyOrContains reports whether set is empty or contains value. It suits filters, in which an
// empty list selects everything.
func EmptyOrContains[T comparable](set map[T]bool, value T) bool {
	return len(set) == 0 || set[value]
}
