// Package pb holds the gRPC services and messages that agents, node daemons and
// controllers exchange. Most of it is generated from muster.proto by make generate.
package pb
