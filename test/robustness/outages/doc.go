// Package outages checks that ordinary outages harm no job, on real daemons with the default timers.
//
// Each host has its own network, mount, UTS and PID namespaces, so it can lose power, packets, its disk or its name servers.
// The tests need root and the build tag full, and each takes two to eleven minutes, mostly waiting.
package outages
