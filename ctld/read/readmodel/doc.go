// Package readmodel derives what users see of jobs and nodes from a snapshot of the state.
//
// The commands, the REST APIs, the web UI and the metrics all read these records, so they agree.
// [Jobs], [Nodes] and [Loads] each serve one snapshot and are not safe for concurrent use. They do
// not apply private_data unless a method takes the caller's request or visibility.
package readmodel
