// Package hardware sets up imitations of real GPU servers with muster init, and checks what jobs can open and where they run.
package hardware
