// Package setof makes sets, for those who would else search a list once for each of thousands.
package setof

// List is the set of the members of a list.
func List[T comparable](list []T) map[T]bool {
	set := make(map[T]bool, len(list))
	for _, x := range list {
		set[x] = true
	}
	return set
}
