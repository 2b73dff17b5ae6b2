// Package released tests that this build reads the files of every release: a controller's data directory, a node's
// journal and a backup. make freeze records them in test/testdata/released. It also tests that the backup of the build
// before release 0.1.0 is converted, and that its data directory is refused.
package released
