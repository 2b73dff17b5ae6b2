package api

import "muster/job"

// MaxCacheEntries is the number of entries that one node reports. It omits the smallest.
const MaxCacheEntries = 1000

// CacheRequest selects entries in the caches of nodes.
type CacheRequest struct {
	Nodes  []string    `wire:"1"` // individual names; empty for all nodes
	Filter CacheFilter `wire:"2"`
}

// CacheFilter selects the entries that meet all of its conditions.
type CacheFilter struct {
	// AllUsers selects the entries of all users instead of UID. Unless the caller is an operator, a list
	// still shows only the caller's entries, and a prune is denied.
	AllUsers bool     `wire:"1"`
	UID      uint32   `wire:"2"`
	Kinds    []string `wire:"3"` // values of CacheEntry.Kind; empty for all
	// Labels are complete labels, or labels without their final @VERSION; empty for all.
	Labels     []string `wire:"4"`
	MinIdleSec uint32   `wire:"5"` // minimum time since the last use
}

// CacheReply holds the responses of some nodes.
type CacheReply struct {
	Nodes []NodeCache `wire:"1"`
}

// NodeCache lists the selected entries of one node. After a prune, the entries that are not in use have
// been removed.
type NodeCache struct {
	Node    string       `wire:"1"` // "" if private_data hides the name of a node that failed
	Entries []CacheEntry `wire:"2"`
	Omitted uint32       `wire:"3"` // entries beyond MaxCacheEntries
	Error   string       `wire:"4"` // why the node's response is missing or incomplete
}

// CacheEntry is an image with its layers, a named container or a dataset.
type CacheEntry struct {
	UID     uint32   `wire:"1"`
	Kind    string   `wire:"2"` // "image", "container" or "dataset"
	Label   string   `wire:"3"` // untrusted text
	Bytes   uint64   `wire:"4"`
	LastUse job.Time `wire:"5"` // by the node's clock
	InUse   bool     `wire:"6"`
}
