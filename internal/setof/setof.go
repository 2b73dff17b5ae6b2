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
