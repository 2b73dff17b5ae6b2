// Package version defines Muster's release number and the cluster versions that this build supports.
package version

import "fmt"

// Number is the version of all programs and packages. The Makefile reads it from this line.
const Number = "0.2.0"

// Cluster is a cluster version. It selects the formats that the members of a cluster may write, and the behavior of
// the state machine. It rises only with muster upgrade finalize.
type Cluster uint32

// The cluster versions that this build supports. Add a line here for each:
//
//	1  release 0.1.0
//	2  release 0.2.0
const (
	Oldest Cluster = 1
	Newest Cluster = 2
)

// Range formats a range of cluster versions, as in "1" or "1 to 2".
func Range(oldest, newest Cluster) string {
	if oldest == newest {
		return fmt.Sprint(newest)
	}
	return fmt.Sprintf("%d to %d", oldest, newest)
}

// String describes this build, as in "0.2.0 (cluster version 1 to 2)".
func String() string { return Number + " (cluster version " + Range(Oldest, Newest) + ")" }

// UnsupportedError reports data of a cluster version that this build does not support.
type UnsupportedError struct{ Version Cluster }

// Error implements error.
func (e *UnsupportedError) Error() string {
	remedy := "install a newer release"
	if e.Version < Oldest {
		remedy = "upgrade through the releases in between"
	}
	return fmt.Sprintf("it has cluster version %d, but Muster %s supports version %s; %s", e.Version, Number, Range(Oldest, Newest), remedy)
}

// Check returns an *UnsupportedError unless this build supports v.
func (v Cluster) Check() error {
	if v < Oldest || v > Newest {
		return &UnsupportedError{v}
	}
	return nil
}
