// Package setup tests muster up, muster init, muster join and muster doctor with real daemons in temporary
// directories. Child processes stand in for systemd.
package setup
