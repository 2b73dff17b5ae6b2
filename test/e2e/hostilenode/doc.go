// Package hostilenode tests that commands treat what a node or job sends as data.
package hostilenode
