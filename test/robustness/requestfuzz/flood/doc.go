// Package flood checks that concurrent hostile requests cannot exhaust a daemon or keep other clients out.
//
// It starts a real cluster and limits the controller to 1 GB. In each round, one user and one client without
// credentials attack at once, over HTTP, RPC and raw connections. An attack multiplies sizes that are each
// valid: the length of a text, the number of its repetitions, and the number of requests. Meanwhile another
// user submits jobs, and a monitor asks for /readyz and the node's metrics. A round fails if one of those is
// not served, or if the daemons' peak memory, an error response or the growth of a log exceeds its bound.
//
//	go test ./test/robustness/requestfuzz/flood                          # each attack once, at its largest sizes
//	go test -v ./test/robustness/requestfuzz/flood -duration 5m -seed 7  # then random pairs and sizes
package flood
