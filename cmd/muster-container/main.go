// Command muster-container builds containers and fills the node's cache. noded runs it as the job's
// user; see package noded/container.
package main

func main() {}
