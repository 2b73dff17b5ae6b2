package v1

// CacheEntry is an entry of a node's cache.
type CacheEntry struct {
	Node        string `json:"node"`
	User        string `json:"user" doc:"The UID if the name is unknown."`
	UID         uint32 `json:"uid"`
	Kind        string `json:"kind" doc:"image, dataset or container."`
	Label       string `json:"label" doc:"Untrusted."`
	Size        Bytes  `json:"size_bytes" doc:"A layer that several images share counts under the first."`
	LastUseTime Time   `json:"last_use_time,omitzero"`
	InUse       bool   `json:"in_use" doc:"muster cache prune keeps such an entry, and has removed the others that it lists."`
}
